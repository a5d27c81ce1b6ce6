//! Vault's durations: a number of seconds, or numbers with units, such as `90d` or `1h30m0s`.

const UNITS: [(&str, f64); 8] = [
    ("", 1.0),
    ("ns", 1e-9),
    ("us", 1e-6),
    ("ms", 1e-3),
    ("s", 1.0),
    ("m", 60.0),
    ("h", 3600.0),
    ("d", 86_400.0),
];
/// Go, in which Vault is written, has no longer duration.
const MAX_SECONDS: f64 = 9.2e9;

/// Rounds a fraction of a second up, because 0 would mean "no limit".
pub(crate) fn parse_seconds(text: &str) -> Option<u64> {
    let (mut rest, mut seconds) = (text, 0.0);
    while !rest.is_empty() {
        let after_number = rest.trim_start_matches(|one: char| one.is_ascii_digit() || one == '.');
        let after_unit = after_number.trim_start_matches(char::is_alphabetic);
        let number: f64 = rest[..rest.len() - after_number.len()].parse().ok()?;
        let unit = &after_number[..after_number.len() - after_unit.len()];
        seconds += number * UNITS.iter().find(|(name, _)| *name == unit)?.1;
        rest = after_unit;
    }
    (seconds <= MAX_SECONDS).then(|| seconds.ceil() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_vault_are_read() {
        for (text, seconds) in [("0", 0), ("90", 90), ("2160h0m0s", 7_776_000), ("1.5h", 5400)] {
            assert_eq!(parse_seconds(text), Some(seconds), "{text}");
        }
        assert_eq!(parse_seconds("1ms"), Some(1));
        for text in ["-1", "h", "1 h", "1w", "1e3", "1..2s", "9999999999999999999999d", "ä"] {
            assert_eq!(parse_seconds(text), None, "{text}");
        }
    }
}
