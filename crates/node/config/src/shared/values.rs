//! Turns a configuration into the values that the cluster records. They hold no secrets, and are the
//! same whether a file or a variable has set them.

use std::collections::{BTreeMap, BTreeSet};

use keystead_crypto::digest::sha256;
use keystead_files::redact::{REDACTED, looks_like_key};
use keystead_net::trusted_cas;
use keystead_state_machine::proto::SetupRecord;
use keystead_types::lower_hex;
use toml::{Table, Value};

use crate::Config;
use crate::listen::parse_address;
use crate::read::parse_duration;
use crate::settings::{Class, SETTINGS, Setting, TABLE_ARRAY_SETTINGS, Type, full_name};

/// Values by the full names of their settings. All tables of an array, such as `hsm`, are one value.
/// A text in brackets stands for a value that is not recorded.
pub type SharedSettings = BTreeMap<String, String>;

const IS_SET: &str = "(set)";
/// The record has only the digest of a longer value.
const MAX_VALUE_BYTES: usize = 4096;

/// Returns what a node reports if it starts now: its settings, and digests of the CAs that vouch for its
/// callers. The CAs of other services are left out, because they often come with the operating system.
pub fn read_report(config: &Config) -> SharedSettings {
    let mut settings = config.shared.clone();
    for (name, files) in [
        ("admin.client_ca", Vec::from_iter(config.admin.iter().map(|admin| &admin.client_ca))),
        ("client_ca", Vec::from_iter(config.client_cas.iter().map(|ca| &ca.file))),
        ("attestation.ca_file", Vec::from_iter(&config.external.attestation_ca_file)),
    ] {
        let stores = files.into_iter().filter_map(|file| trusted_cas::from_file(file));
        let cas = stores.flat_map(|store| store.roots);
        let keys = BTreeSet::from_iter(cas.map(|ca| sha256(&ca.subject_public_key_info)));
        if !keys.is_empty() {
            let digest = sha256(&Vec::from_iter(keys.into_iter().flatten()));
            settings.insert(format!("{name}{}", SetupRecord::CA_SUFFIX), lower_hex(&digest[..16]));
        }
    }
    settings
}

pub(crate) fn of_table(table: &Table) -> SharedSettings {
    let mut settings = of_section("", table);
    for value in settings.values_mut().filter(|value| value.len() > MAX_VALUE_BYTES) {
        *value = format!("(SHA-256 {})", lower_hex(&sha256(value.as_bytes())));
    }
    settings
}

fn of_section(section: &str, table: &Table) -> SharedSettings {
    let mut settings = SharedSettings::new();
    for (key, value) in table {
        let name = full_name(section, key);
        let is_table_array = TABLE_ARRAY_SETTINGS.iter().any(|setting| setting.section == name);
        let text = match (Setting::find(&name), value) {
            (Some(setting), _) if is_default(setting, value) => continue,
            (Some(setting), _) => of_setting(setting, value),
            (None, Value::Array(items)) if is_table_array => {
                join(items.iter().filter_map(Value::as_table).map(|one| of_entry(&name, one)))
            }
            (None, Value::Table(inner)) => {
                settings.extend(of_section(&name, inner));
                continue;
            }
            (None, _) => continue,
        };
        if !text.is_empty() {
            settings.insert(name, text);
        }
    }
    settings
}

/// A default counts as not set. A table of an array is recorded as it is written.
fn is_default(setting: Setting, value: &Value) -> bool {
    let default = setting.default_value().filter(|_| SETTINGS.contains(&setting));
    default.is_some_and(|text| of_setting(setting, &text.into()) == of_setting(setting, value))
}

/// Describes one table of the array `list`.
fn of_entry(list: &str, table: &Table) -> String {
    let fields = of_section(list, table)
        .into_iter()
        .map(|(name, value)| format!("{} = {value}", name.rsplit('.').next().unwrap_or_default()));
    format!("{{{}}}", join(fields))
}

/// Returns an empty text if nothing is to be recorded.
fn of_setting(setting: Setting, value: &Value) -> String {
    let text = describe(&setting.to_string(), value);
    // All flags are off by default.
    if text.is_empty() || text == "false" {
        return String::new();
    }
    match (setting.class, setting.value_type) {
        (Class::Local, _) => String::new(),
        (Class::ComparedByPresence, _) => IS_SET.to_owned(),
        (Class::Adopted, Type::Address) => match parse_address(&text) {
            Ok(address) if address.ip().is_unspecified() => format!(":{}", address.port()),
            _ => IS_SET.to_owned(),
        },
        (Class::Adopted, Type::Duration) => in_largest_unit(&text).unwrap_or(text),
        (Class::Adopted | Class::Compared, _) => text,
    }
}

fn describe(name: &str, value: &Value) -> String {
    match value {
        Value::String(text) => without_secrets(name, text),
        Value::Array(items) => join(items.iter().map(|item| describe(name, item))),
        Value::Table(table) => {
            let fields = table.iter().map(|(key, inner)| {
                format!("{} = {}", without_secrets(name, key), describe(name, inner))
            });
            format!("{{{}}}", join(fields))
        }
        other => other.to_string(),
    }
}

fn without_secrets(name: &str, text: &str) -> String {
    // A password may contain any delimiter, so no part of such a URL is known to be harmless.
    if text.contains(['@', '?', '#']) || looks_like_key(text) {
        return REDACTED.to_owned();
    }
    // Some services take a token in the path. An issuer's URL is public, because each token has it.
    if let Some((scheme, rest)) = text.split_once("://")
        && scheme.trim().to_ascii_lowercase().starts_with("http")
        && name != "oidc.issuer.url"
    {
        return match rest.split_once('/').unwrap_or((rest, "")) {
            (host, "") => format!("{scheme}://{host}"),
            (host, _) => format!("{scheme}://{host}/{REDACTED}"),
        };
    }
    join(text.split(',').map(|item| item.trim().to_owned()))
}

fn in_largest_unit(text: &str) -> Option<String> {
    let millis = parse_duration(text).ok()?.as_millis();
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1_u128)];
    let (unit, length) = units.into_iter().find(|(_, length)| millis.is_multiple_of(*length))?;
    Some(format!("{}{unit}", millis / length))
}

/// The order of a list makes no difference.
fn join(items: impl Iterator<Item = String>) -> String {
    let mut items = Vec::from_iter(items.filter(|item| !item.is_empty()));
    items.sort();
    items.join(", ")
}
