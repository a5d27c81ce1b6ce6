//! What is declared about a setting. `table.rs` has all settings.

mod table;

pub use table::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setting {
    /// Empty at the top level.
    pub section: &'static str,
    pub name: &'static str,
    pub value_type: Type,
    pub default: Fallback,
    pub class: Class,
}

/// How a value is written in a configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    Flag,
    Number,
    Text,
    Duration,
    Size,
    List,
    /// A listen address. It suits another machine only if it stands for all addresses.
    Address,
    Path,
    /// The path of a file with a secret. A value that looks like the secret itself is redacted.
    SecretFile,
    /// A list of such paths.
    SecretFiles,
}

/// What holds if neither the file nor a variable has the setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fallback {
    Required,
    Unset,
    /// The node behaves as if the file had this value.
    Value(&'static str),
    /// The default depends on other settings or on the machine. The text is for the manual.
    Described(&'static str),
}

/// What the cluster does with a setting. `docs/operate/configuration.md#settings-that-members-share`
/// describes this for operators.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// `cluster install` and `cluster adopt-settings` copy the cluster's value to a machine that lacks
    /// it. Such a setting must not name a file, a module or a destination, or make a node trust anybody.
    Adopted,
    /// The cluster records the value, and only a person sets it.
    Compared,
    /// The cluster records only that it is set. Files and addresses may differ between machines, and
    /// a user may have pasted a secret in place of a name.
    ComparedByPresence,
    /// It belongs to one machine, or always comes with a recorded setting. The cluster does not record it.
    Local,
}

impl Setting {
    /// Finds a setting by its full name, such as `audit.keep_for`.
    pub fn find(full_name: &str) -> Option<Self> {
        let (section, name) = full_name.rsplit_once('.').unwrap_or(("", full_name));
        let mut all = SETTINGS.iter().chain(TABLE_ARRAY_SETTINGS).copied();
        all.find(|setting| setting.section == section && setting.name == name)
    }

    pub fn variable(self) -> String {
        format!("KEYSTEAD_{self}").replace('.', "_").to_uppercase()
    }

    pub fn names_secret_file(self) -> bool {
        matches!(self.value_type, Type::SecretFile | Type::SecretFiles)
    }

    pub fn default_value(self) -> Option<&'static str> {
        match self.default {
            Fallback::Value(text) => Some(text),
            Fallback::Required | Fallback::Unset | Fallback::Described(_) => None,
        }
    }
}

/// Writes the full name.
impl std::fmt::Display for Setting {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&full_name(self.section, self.name))
    }
}

pub fn full_name(section: &str, name: &str) -> String {
    if section.is_empty() { name.to_owned() } else { format!("{section}.{name}") }
}

/// Returns the settings of `list` that are in one of `sections`.
pub fn in_sections(list: &[Setting], sections: &[&str]) -> Vec<Setting> {
    list.iter().filter(|setting| sections.contains(&setting.section)).copied().collect()
}
