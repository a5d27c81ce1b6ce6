//! Reads settings from TOML and environment variables, parses units and detects misspelt names.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use keystead_files::text::remark_on_lookalike;
use toml::{Table, Value};

use crate::settings::{Setting, Type, full_name};

/// Where a setting names a file with a secret, a shorter value counts as a file name, not as a
/// secret pasted by mistake. Redacting a short string could garble unrelated messages.
const MIN_PASTED_SECRET_LEN: usize = 16;
const MAX_EXTENSION_LEN: usize = 8;

/// A configuration that contains no unknown settings.
pub struct SettingsReader(Table);

impl SettingsReader {
    /// Parses a file's text and applies the environment variables, which override only `keys`.
    /// `lists` are the known settings inside arrays of tables (`[[name]]`).
    pub fn new(
        text: &str,
        keys: &[Setting],
        lists: &[Setting],
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let mut table = parse_toml(text)?;
        reject_unknown_settings(&table, keys, lists)?;
        apply_env_overrides(&mut table, keys, variable);
        table.iter().try_for_each(|(name, value)| check_pasted_secrets(name, value))?;
        Ok(Self(table))
    }

    /// Returns all settings, with the variables applied.
    pub fn table(&self) -> &Table {
        &self.0
    }

    /// `types` are those that the caller can read.
    fn get(&self, setting: Setting, types: &[Type]) -> Option<&Value> {
        debug_assert!(types.contains(&setting.value_type), "{setting} has another type");
        self.find(setting.section, setting.name)
    }

    fn find(&self, section: &str, name: &str) -> Option<&Value> {
        if section.is_empty() { self.0.get(name) } else { self.0.get(section)?.get(name) }
    }

    pub fn is_set(&self, setting: Setting) -> bool {
        self.find(setting.section, setting.name).is_some()
    }

    /// Returns the text that is set, or else the declared default.
    pub fn text(&self, setting: Setting) -> Result<Option<String>> {
        use Type::{Address, Duration, Path, SecretFile, Size, Text};
        match self.get(setting, &[Text, Duration, Size, Address, Path, SecretFile]) {
            None => Ok(setting.default_value().map(str::to_owned)),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(other) => bail!("{setting} must be a text, not {}", other.type_str()),
        }
    }

    pub fn required_text(&self, setting: Setting) -> Result<String> {
        self.text(setting)?.with_context(|| format!("{setting} is missing"))
    }

    /// Returns an optional path, with `~` expanded.
    pub fn path(&self, setting: Setting) -> Result<Option<PathBuf>> {
        self.text(setting)?.map(|text| expand_home(&text)).transpose()
    }

    /// Parses an optional string with `read`.
    pub fn parse_with<T>(
        &self,
        setting: Setting,
        read: impl FnOnce(&str) -> Result<T>,
    ) -> Result<Option<T>> {
        let Some(text) = self.text(setting)? else { return Ok(None) };
        read(&text).with_context(|| format!("{setting} = {text:?}")).map(Some)
    }

    /// Like [`Self::parse_with`], for a setting that has a default.
    pub fn parse_or_default<T>(
        &self,
        setting: Setting,
        read: impl FnOnce(&str) -> Result<T>,
    ) -> Result<T> {
        self.parse_with(setting, read)?.with_context(|| format!("{setting} is missing"))
    }

    pub fn duration(&self, setting: Setting) -> Result<Duration> {
        self.parse_or_default(setting, parse_duration)
    }

    pub fn flag(&self, setting: Setting) -> Result<bool> {
        match self.get(setting, &[Type::Flag]) {
            None => Ok(setting.default_value() == Some("true")),
            Some(Value::Boolean(flag)) => Ok(*flag),
            Some(Value::String(text)) if text == "true" || text == "false" => Ok(text == "true"),
            Some(_) => bail!("{setting} must be true or false"),
        }
    }

    /// Returns the number that is set, or else the declared default.
    pub fn number(&self, setting: Setting) -> Result<Option<usize>> {
        let wrong = || format!("{setting} must be a whole number");
        match self.get(setting, &[Type::Number]) {
            None => setting.default_value().map(str::parse).transpose().with_context(wrong),
            Some(Value::Integer(number)) => usize::try_from(*number).with_context(wrong).map(Some),
            Some(Value::String(text)) => text.parse().with_context(wrong).map(Some),
            Some(_) => bail!(wrong()),
        }
    }

    pub fn number_or_default(&self, setting: Setting) -> Result<usize> {
        self.number(setting)?.with_context(|| format!("{setting} is missing"))
    }

    /// Returns the list that is set, as an array or comma-separated, or else the declared default.
    pub fn string_list(&self, setting: Setting) -> Result<Vec<String>> {
        let default = setting.default_value().map(Value::from);
        match self.get(setting, &[Type::List, Type::SecretFiles]).or(default.as_ref()) {
            None => Ok(Vec::new()),
            Some(value) => parse_string_list(value, &setting.to_string()),
        }
    }

    /// Returns the tables of an array of tables. `name` may include a section: `section.list`.
    pub fn tables(&self, name: &str) -> impl Iterator<Item = &Table> {
        let (section, name) = name.split_once('.').unwrap_or(("", name));
        let list = self.find(section, name).and_then(Value::as_array);
        list.into_iter().flatten().filter_map(Value::as_table)
    }
}

pub fn parse_toml(text: &str) -> Result<Table> {
    text.parse().map_err(|error: toml::de::Error| {
        // Report only the position. The full error quotes the line, which may contain a secret.
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.split('\n').count();
        let column = before.chars().rev().take_while(|letter| *letter != '\n').count() + 1;
        let remark = remark_on_lookalike(text, before.len());
        anyhow!("TOML parse error at line {line}, column {column}: {}{remark}", error.message())
    })
}

/// Rejects PEM in place of a file name, and keeps other pasted secrets out of errors and logs.
fn check_pasted_secrets(setting: &str, value: &Value) -> Result<()> {
    match value {
        Value::Table(inner) => inner
            .iter()
            .try_for_each(|(name, value)| check_pasted_secrets(&full_name(setting, name), value)),
        Value::Array(items) => {
            items.iter().try_for_each(|item| check_pasted_secrets(setting, item))
        }
        Value::String(text) if keystead_files::redact::has_pem(text) => {
            bail!("{setting} contains PEM text: save that to a file, and set the name of the file")
        }
        Value::String(text) => {
            if looks_secret(setting, text) {
                keystead_files::redact::register_secret(text);
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Whether a value looks like a key, a URL with credentials, or a secret in place of a file name.
fn looks_secret(setting: &str, text: &str) -> bool {
    let after_scheme = text.split_once("://").map(|(_, rest)| rest);
    let is_file_name = || {
        let extension = Path::new(text).extension();
        extension.is_some_and(|extension| extension.len() <= MAX_EXTENSION_LEN)
            || (text.starts_with(['/', '.', '~']) && !text.ends_with('='))
            || is_plausible_path(text)
    };
    let names_secret_file = Setting::find(setting).is_some_and(Setting::names_secret_file);
    keystead_files::redact::looks_like_key(text)
        || after_scheme.is_some_and(|rest| rest.contains(['@', '?']))
        || (names_secret_file && text.len() >= MIN_PASTED_SECRET_LEN && !is_file_name())
}

/// Whether `text` is a path that exists, or that lies below an existing directory.
pub fn is_plausible_path(text: &str) -> bool {
    expand_home(text)
        .is_ok_and(|path| keystead_files::redact::exists_or_has_existing_ancestor(&path))
}

/// Converts a string to a path, and expands `~/` to the home directory.
pub fn expand_home(text: &str) -> Result<PathBuf> {
    let Some(rest) = text.strip_prefix("~/") else { return Ok(text.into()) };
    let home = std::env::var_os("HOME").filter(|home| !home.is_empty());
    let home = home.with_context(|| format!("{text} begins with ~, but HOME is not set"))?;
    Ok(PathBuf::from(home).join(rest))
}

/// Like [`expand_home`], for the settings that releases up to 0.6.0 took literally. A file in a
/// directory with the name `~` stays in use, because it may be the only seal.
pub fn expand_home_unless_present(text: &str) -> Result<PathBuf> {
    if Path::new(text).exists() { Ok(text.into()) } else { expand_home(text) }
}

/// Returns an environment variable, or `None` if it is empty. Strips the surrounding quotes that
/// some tools leave on the value.
pub fn env_var(name: &str) -> Option<String> {
    let value = std::env::var(name).ok()?;
    let value = value.trim();
    let inner = ['"', '\'']
        .into_iter()
        .find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote))
        .unwrap_or(value);
    (!inner.is_empty()).then(|| inner.to_owned())
}

/// Returns the environment variables that look misspelt, each with the correct name.
pub fn misspelt_env_vars(
    keys: &[Setting],
    names: impl Iterator<Item = String>,
) -> Vec<(String, String)> {
    let known: Vec<_> = keys.iter().map(|setting| setting.variable()).collect();
    let nearest = |name: &String| {
        // Each command does this for each variable, so it compares the lengths first.
        let length = name.chars().count();
        let similar = known.iter().filter(|known| known.len().abs_diff(length) <= 2);
        let mut known = similar.map(|known| (strsim::levenshtein(known, name), known));
        known.find(|(edits, _)| (1..=2).contains(edits)).map(|(_, known)| known.clone())
    };
    let own = names.filter(|name| name.starts_with("KEYSTEAD_") && !known.contains(name));
    own.filter_map(|name| nearest(&name).map(|known| (name, known))).collect()
}

/// Parses an array of strings, or one comma-separated string.
pub fn parse_string_list(value: &Value, name: &str) -> Result<Vec<String>> {
    let wrong = || format!("{name} must be an array of texts");
    match value {
        Value::String(text) => Ok(text.split(',').map(|item| item.trim().to_owned()).collect()),
        Value::Array(items) => {
            items.iter().map(|item| item.as_str().map(str::to_owned).with_context(wrong)).collect()
        }
        _ => bail!(wrong()),
    }
}

fn reject_unknown_settings(table: &Table, keys: &[Setting], lists: &[Setting]) -> Result<()> {
    let known: Vec<String> = keys.iter().chain(lists).map(Setting::to_string).collect();
    check_section("", table, lists, &known)
}

/// Checks the names in a section. `section` is empty at the top level.
fn check_section(section: &str, table: &Table, lists: &[Setting], known: &[String]) -> Result<()> {
    for (name, value) in table {
        let path = full_name(section, name);
        if !value.is_array() && lists.iter().any(|setting| setting.section == path) {
            bail!("{path} is a list of tables: write [[{path}]]");
        }
        match value {
            Value::Table(inner) => check_section(&path, inner, lists, known)?,
            // Tables inside a known setting are validated by the code that reads the setting.
            Value::Array(items) if items.iter().all(Value::is_table) && !known.contains(&path) => {
                let mut tables = items.iter().filter_map(Value::as_table);
                tables.try_for_each(|inner| check_section(&path, inner, lists, known))?;
            }
            _ => check_setting_is_known(&path, known)?,
        }
    }
    Ok(())
}

fn check_setting_is_known(name: &str, known: &[String]) -> Result<()> {
    if known.iter().any(|known| known == name) {
        return Ok(());
    }
    match known.iter().min_by_key(|known| strsim::levenshtein(known, name)) {
        Some(nearest) => bail!("{name:?} is not a setting; did you mean {nearest:?}?"),
        None => bail!("{name:?} is not a setting"),
    }
}

pub fn apply_env_overrides(
    table: &mut Table,
    keys: &[Setting],
    value: impl Fn(&str) -> Option<String>,
) {
    for setting @ Setting { section, name, .. } in keys {
        let Some(value) = value(&setting.variable()) else { continue };
        let target = if section.is_empty() {
            Some(&mut *table)
        } else {
            let entry = table.entry(*section).or_insert_with(|| Value::Table(Table::new()));
            entry.as_table_mut()
        };
        if let Some(target) = target {
            target.insert((*name).to_owned(), Value::String(value));
        }
    }
}

pub fn parse_duration(text: &str) -> Result<Duration> {
    let units = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
    parse_with_unit(text, &units).map(Duration::from_millis)
}

/// Parses a size with a unit, and returns bytes.
pub fn parse_size(text: &str) -> Result<u64> {
    let units = [("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("TiB", 1 << 40), ("B", 1)];
    parse_with_unit(text, &units)
}

fn parse_with_unit(text: &str, units: &[(&str, u64)]) -> Result<u64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &text[digits.len()..];
    let Some((_, factor)) = units.iter().find(|(name, _)| *name == unit) else {
        let names: Vec<&str> = units.iter().map(|(name, _)| *name).collect();
        bail!("expected a number and a unit, one of: {}", names.join(", "));
    };
    let number: u64 = digits.trim().parse().context("expected a whole number")?;
    number.checked_mul(*factor).context("the value is too large")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_a_whole_number_and_a_unit() {
        assert_eq!(parse_duration("250ms").unwrap(), Duration::from_millis(250));
        for text in ["10", "s", "1.5s", "-1s", "99999999999999999999h", "5 fortnights"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
