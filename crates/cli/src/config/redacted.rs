//! A configuration for others to read. Settings name the files of secrets and hold none, but a
//! configuration that does not work may have one pasted in.

use std::path::Path;

use anyhow::{Context, Result};
use toml::{Table, Value};

use super::read::{from_environment, from_home, full, overlay, table};
use super::settings::{KEYS, LISTS};

const REDACTED: &str = "(redacted)";

/// Settings that name files with secrets.
const SECRET_FILES: [&str; 7] = [
    "admin.key",
    "cluster.join_secret",
    "oidc.issuer.token_file",
    "otlp.headers_file",
    "seal.path",
    "seal.pkcs11_pin_file",
    "tls.key",
];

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

    /// A text, such as an error, without the values that were removed from the settings.
    pub fn scrub(&self, text: &str) -> String {
        self.removed.iter().fold(text.to_owned(), |text, value| text.replace(value, REDACTED))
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

/// Whether a text names a file, or a missing one in a directory that exists. Base64 may begin with a slash,
/// so the root directory does not count.
pub fn is_path(text: &str) -> bool {
    let is_folder = |folder: &Path| folder.file_name().is_some() && folder.exists();
    from_home(text).is_ok_and(|path| path.exists() || path.ancestors().any(is_folder))
}

fn may_be_secret(setting: &str, value: &str) -> bool {
    let is_known =
        KEYS.iter().chain(LISTS).any(|(section, name, _)| full(section, name) == setting);
    // URLs have passwords before the one and tokens after the other.
    !is_known || value.contains(['@', '?']) || (SECRET_FILES.contains(&setting) && !is_path(value))
}
