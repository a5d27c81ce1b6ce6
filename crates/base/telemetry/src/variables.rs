//! Reads `OTEL_` environment variables. As OpenTelemetry specifies, an empty variable counts as not
//! set, and an invalid one is ignored with a warning.

use std::time::Duration;

/// Reads variables, and collects the warnings about them.
#[derive(Default)]
pub(crate) struct Variables {
    pub(crate) warnings: Vec<String>,
}

impl Variables {
    /// Parses a variable. `expected` describes the valid values, for the warning.
    pub(crate) fn parse<T>(
        &mut self,
        name: &str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        let parsed = parse(&text(name)?);
        if parsed.is_none() {
            // The warning omits the value, which may be a secret.
            self.warn(format!("{name} is ignored: it must be {expected}"));
        }
        parsed
    }

    /// Returns the choice that a variable names, in upper or lower case.
    pub(crate) fn choice(&mut self, name: &str, choices: &[&'static str]) -> Option<&'static str> {
        let find = |text: &str| choices.iter().copied().find(|one| one.eq_ignore_ascii_case(text));
        self.parse(name, &choices.join(" or "), find)
    }

    /// Returns a duration of up to 49 days that is greater than zero.
    pub(crate) fn milliseconds(&mut self, name: &str) -> Option<Duration> {
        let parse = |text: &str| text.parse().ok().filter(|number: &u32| *number > 0);
        let number = self.parse(name, "a positive number of milliseconds", parse)?;
        Some(Duration::from_millis(number.into()))
    }

    pub(crate) fn warn(&mut self, warning: String) {
        // Both signals read the same variables.
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }
}

pub(crate) fn text(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Returns the name of the variable for an option of an exporter: the signal's own, if that is set.
pub(crate) fn exporter_variable(signal: &str, option: &str) -> String {
    let own = format!("OTEL_EXPORTER_OTLP_{}_{option}", signal.to_uppercase());
    if text(&own).is_some() { own } else { format!("OTEL_EXPORTER_OTLP_{option}") }
}
