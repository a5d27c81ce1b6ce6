//! A configuration for others to read. Settings name the files of secrets and hold none, but a
//! configuration that does not work may have one pasted in.

use std::path::Path;

use anyhow::{Context, Result};
use toml::{Table, Value};

use super::read::{SECRET_FILES, from_environment, full, is_path, overlay, table};
use super::settings::{KEYS, LISTS};
use crate::redact::{self, REDACTED};

/// Shorter values are part of too many other texts to be removed from those.
const SHORTEST_SECRET: usize = 4;

/// The settings of a file and of variables, whether they are valid or not.
#[derive(Default)]
pub struct Redacted {
    /// Without the values that may be secrets.
    pub settings: Table,
    removed: Vec<String>,
}

impl Redacted {
    /// Reads a file.
    pub fn load(path: &Path) -> Result<Self> {
        let read = || format!("read configuration {}", path.display());
        let text = std::fs::read_to_string(path).with_context(read)?;
        let (mut settings, mut removed) = (table(&text).with_context(read)?, Vec::new());
        overlay(&mut settings, KEYS, from_environment);
        settings.iter_mut().for_each(|(name, value)| redact(name, value, &mut removed));
        // Errors quote values in both ways, and one line or one item of a list alone.
        let parts = removed.iter().flat_map(|value| value.split(['\n', ',']).map(str::trim));
        let parts = parts.filter(|part| part.len() >= SHORTEST_SECRET);
        let removed = parts.flat_map(|part| [part.to_owned(), part.escape_debug().to_string()]);
        Ok(Self { settings, removed: removed.collect() })
    }

    /// A text, such as an error, without PEM and the values that were removed from the settings.
    pub fn scrub(&self, text: &str) -> String {
        self.removed.iter().fold(redact::text(text), |text, value| text.replace(value, REDACTED))
    }
}

fn redact(setting: &str, value: &mut Value, removed: &mut Vec<String>) {
    match value {
        Value::Table(inner) => {
            inner.iter_mut().for_each(|(name, value)| redact(&full(setting, name), value, removed));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| redact(setting, item, removed)),
        _ => {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if may_be_secret(setting, &text) {
                removed.push(text);
                *value = REDACTED.into();
            }
        }
    }
}

fn may_be_secret(setting: &str, value: &str) -> bool {
    let is_known =
        KEYS.iter().chain(LISTS).any(|(section, name, _)| full(section, name) == setting);
    // URLs have passwords before the one and tokens after the other.
    !is_known
        || value.contains(['@', '?'])
        || redact::has_pem(value)
        || redact::has_key(value)
        || (SECRET_FILES.contains(&setting) && !is_path(value))
}
