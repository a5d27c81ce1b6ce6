//! Changes settings in the text of a configuration, and keeps its comments and its layout.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use toml::{Table, Value};

use super::values::{SharedSettings, read_report};
use crate::Config;
use crate::read::{apply_env_overrides, env_var, parse_toml};
use crate::settings::{Class, SETTINGS, Setting, Type};

/// Ends each line that [`adopt`] adds, so that an installation can tell it from a user's edit.
const MARK: &str = " # adopted from the cluster";

pub struct Adoption {
    pub text: String,
    /// The names of the settings that were added.
    pub added: Vec<String>,
    /// What a node with the new text reports to its cluster.
    pub settings: SharedSettings,
}

/// Returns what this node would report after an adoption and a restart; `None` if the adoption would fail.
pub fn preview_adoption(file: &Path, cluster: &SharedSettings) -> Option<SharedSettings> {
    if !file.symlink_metadata().ok()?.is_file() {
        return None;
    }
    let text = std::fs::read_to_string(file).ok()?;
    Some(adopt(&text, cluster, &env_var).ok()?.settings)
}

/// Adds the harmless settings of a cluster that neither the text nor a variable sets. It leaves a
/// section alone if the configuration would become invalid.
pub fn adopt(
    text: &str,
    cluster: &SharedSettings,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Adoption> {
    let settings = read_report(&Config::parse(text, variable)?);
    let mut local = parse_toml(text)?;
    apply_env_overrides(&mut local, SETTINGS, variable);
    let mut sections = BTreeMap::<&str, Vec<(&str, Value)>>::new();
    for (name, value) in cluster {
        if let (None, Some(value)) = (get(&local, name), to_toml(name, value)) {
            sections.entry(split(name).0).or_default().push((name.as_str(), value));
        }
    }
    let mut adoption = Adoption { text: text.to_owned(), added: Vec::new(), settings };
    for missing in sections.into_values() {
        let mut all = missing.iter();
        let text = all
            .try_fold(adoption.text.clone(), |text, (name, value)| set(&text, name, value, MARK));
        if let Some(text) = text
            && let Ok(config) = Config::parse(&text, variable)
        {
            adoption.added.extend(missing.iter().map(|(name, _)| name.to_string()));
            adoption.settings = read_report(&config);
            adoption.text = text;
        }
    }
    Ok(adoption)
}

/// Returns the text as it was before any adoption.
pub fn without_adopted(text: &str) -> String {
    let mut kept = String::new();
    for line in text.split_inclusive('\n') {
        if !line.trim_end().ends_with(MARK) {
            kept.push_str(line);
        } else if line.starts_with('[') && kept.ends_with("\n\n") {
            kept.pop();
        }
    }
    kept
}

/// Returns `new` with the adopted settings of `present` that it does not set itself. Returns `None`
/// if they do not fit into it.
pub fn keep_adopted(present: &str, new: &str) -> Option<String> {
    let original = without_adopted(present);
    if original == present {
        return Some(new.to_owned());
    }
    if original == new {
        return Some(present.to_owned());
    }
    let (original, own) = (parse_toml(&original).ok()?, parse_toml(new).ok()?);
    let mut text = new.to_owned();
    for (section, settings) in &parse_toml(present).ok()? {
        if original.get(section) == Some(settings) {
            continue;
        }
        for (key, value) in settings.as_table()? {
            let name = format!("{section}.{key}");
            if get(&original, &name).is_none() && get(&own, &name).is_none() {
                text = set(&text, &name, value, MARK)?;
            }
        }
    }
    Config::parse(&text, |_| None).is_ok().then_some(text)
}

/// Returns `text` with the name, the advertised address and the seeds of `source`.
pub fn copy_identity(source: &str, text: &str) -> Result<String> {
    let source = parse_toml(source)?;
    let mut text = text.to_owned();
    for name in ["name", "cluster.advertise", "cluster.seeds"] {
        let value = get(&source, name).with_context(|| format!("{name} is missing"))?;
        text = set(&text, name, value, "").with_context(|| {
            format!("cannot edit {name}; set it to {value} yourself, and repeat this command")
        })?;
    }
    Ok(text)
}

fn to_toml(name: &str, text: &str) -> Option<Value> {
    let setting = Setting::find(name).filter(|setting| setting.class == Class::Adopted)?;
    // The value comes from another machine. This also excludes those that are not recorded.
    if !text.chars().all(|one| one.is_ascii_alphanumeric() || "-_./:, ".contains(one)) {
        return None;
    }
    Some(match setting.value_type {
        Type::Flag => Value::Boolean(text.parse().ok()?),
        Type::Number => Value::Integer(text.parse().ok()?),
        Type::List => Value::Array(text.split(", ").map(Value::from).collect()),
        Type::Text | Type::Duration | Type::Size | Type::Address => Value::from(text),
        Type::Path | Type::SecretFile | Type::SecretFiles => return None,
    })
}

fn split(name: &str) -> (&str, &str) {
    name.split_once('.').unwrap_or(("", name))
}

fn get<'a>(table: &'a Table, name: &str) -> Option<&'a Value> {
    match split(name) {
        ("", key) => table.get(key),
        (section, key) => table.get(section)?.get(key),
    }
}

/// Sets one setting, and ends the new lines with `mark`. This tries the places where the setting can
/// stand, and takes the first at which the parser finds this change and no other.
fn set(text: &str, name: &str, value: &Value, mark: &str) -> Option<String> {
    let (section, key) = split(name);
    let mut wanted = parse_toml(text).ok()?;
    let mut table = &mut wanted;
    if !section.is_empty() {
        table =
            table.entry(section).or_insert_with(|| Value::Table(Table::new())).as_table_mut()?;
    }
    if table.insert(key.to_owned(), value.clone()).as_ref() == Some(value) {
        return Some(text.to_owned());
    }
    let lines = Vec::from_iter(text.split_inclusive('\n'));
    let replace = |start: usize, end: usize, new: &str| {
        let edited = format!("{}{new}{}", lines[..start].concat(), lines[end..].concat());
        parse_toml(&edited).is_ok_and(|found| found == wanted).then_some(edited)
    };
    let entry = format!("{key} = {value}{mark}\n");
    let in_place = lines.iter().enumerate().find_map(|(at, line)| {
        if line.split('=').next()?.trim() == key {
            (at + 1..=lines.len()).find_map(|end| replace(at, end, &entry))
        } else if line.trim_start().starts_with('[') && line.contains(section) {
            replace(at + 1, at + 1, &entry)
        } else {
            None
        }
    });
    in_place
        .or_else(|| replace(lines.len(), lines.len(), &format!("\n[{section}]{mark}\n{entry}")))
        .or_else(|| replace(0, 0, &format!("{name} = {value}{mark}\n")))
}
