//! A copy of the configuration that is safe to share. Valid settings name the files of secrets and
//! never hold the secrets. But a user may have pasted a secret into a setting by mistake.

use std::path::Path;

use anyhow::{Context, Result};
use keystead_files::redact::REDACTED;
use toml::{Table, Value};

use super::read::{apply_env_overrides, env_var, is_plausible_path, parse_toml};
use super::settings::{SETTINGS, Setting, full_name};

/// `scrub` leaves shorter secrets in place, because they would match too much unrelated text.
const MIN_SECRET_LEN: usize = 4;

/// The settings from a file and from environment variables. They are not validated.
#[derive(Default)]
pub struct RedactedConfig {
    /// The settings, with possible secrets redacted.
    pub settings: Table,
    secrets: Vec<String>,
}

impl RedactedConfig {
    pub fn load(path: &Path) -> Result<Self> {
        let read = || format!("read configuration {}", path.display());
        let text = keystead_files::text::read(path).with_context(read)?;
        let (mut settings, mut secrets) = (parse_toml(&text).with_context(read)?, Vec::new());
        apply_env_overrides(&mut settings, SETTINGS, env_var);
        settings.iter_mut().for_each(|(name, value)| redact(name, value, &mut secrets));
        // An error message may quote a secret verbatim or escaped, or just one line or item of it.
        let parts = secrets.iter().flat_map(|value| value.split(['\n', ',']).map(str::trim));
        let parts = parts.filter(|part| part.len() >= MIN_SECRET_LEN);
        let secrets = parts.flat_map(|part| [part.to_owned(), part.escape_debug().to_string()]);
        Ok(Self { settings, secrets: secrets.collect() })
    }

    /// Removes PEM blocks and the values of the redacted settings from a text, such as an error.
    pub fn scrub(&self, text: &str) -> String {
        self.secrets.iter().fold(keystead_files::redact::redact_text(text), |text, value| {
            text.replace(value, REDACTED)
        })
    }
}

fn redact(setting: &str, value: &mut Value, secrets: &mut Vec<String>) {
    match value {
        Value::Table(inner) => {
            inner
                .iter_mut()
                .for_each(|(name, value)| redact(&full_name(setting, name), value, secrets));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| redact(setting, item, secrets)),
        _ => {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if may_be_secret(setting, &text) {
                secrets.push(text);
                *value = REDACTED.into();
            }
        }
    }
}

fn may_be_secret(setting: &str, value: &str) -> bool {
    let Some(setting) = Setting::find(setting) else { return true };
    // A URL may have a password before `@` or a token after `?`.
    value.contains(['@', '?'])
        || keystead_files::redact::has_pem(value)
        || keystead_files::redact::looks_like_key(value)
        || (setting.names_secret_file() && !is_plausible_path(value))
}
