//! Reads AWS's shared files `config` and `credentials`, as the `aws` command does.
//!
//! `aws-config` is not in the quickstart's build, and would ask AWS or a metadata service by default.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use zeroize::Zeroizing;

use crate::warning::warn;

/// The settings of a section. A nested one is named `outer.inner`.
#[derive(Clone, Default)]
pub(crate) struct Section(BTreeMap<String, Zeroizing<String>>);

impl Section {
    /// An empty value counts as none.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.as_str()).filter(|value| !value.is_empty())
    }
}

pub(crate) struct SharedFiles {
    /// By the words of their headers.
    config: BTreeMap<Vec<String>, Section>,
    credentials: BTreeMap<String, Section>,
}

impl SharedFiles {
    pub(crate) fn read() -> Result<Self> {
        Ok(Self::parse(&read_if_present(config_path())?, &read_if_present(credentials_path())?))
    }

    /// Like [`Self::read`], but skips a file that cannot be read, with a warning.
    pub(crate) fn read_available() -> Self {
        let [config, credentials] = [config_path(), credentials_path()].map(|path| {
            read_if_present(path)
                .inspect_err(|error| warn(&format!("a file of profiles is not used: {error:#}")))
                .unwrap_or_default()
        });
        Self::parse(&config, &credentials)
    }

    fn parse(config: &str, credentials: &str) -> Self {
        let by_words = |(header, section): (String, Section)| match header.as_str() {
            "default" => Some((vec!["profile".to_owned(), header], section)),
            _ => Some((shlex::split(&header)?, section)),
        };
        Self {
            config: parse_sections(config).into_iter().filter_map(by_words).collect(),
            // Of two sections with one name, the first counts.
            credentials: parse_sections(credentials).into_iter().rev().collect(),
        }
    }

    /// Returns a profile's settings from both files. The credentials file has the last word.
    pub(crate) fn profile(&self, name: &str) -> Option<Section> {
        let parts = [self.in_config("profile", name), self.in_credentials(name)];
        parts.into_iter().flatten().cloned().reduce(|mut all, later| {
            all.0.extend(later.0);
            all
        })
    }

    pub(crate) fn in_config(&self, kind: &str, name: &str) -> Option<&Section> {
        self.config.get(&[kind.to_owned(), name.to_owned()][..])
    }

    pub(crate) fn in_credentials(&self, name: &str) -> Option<&Section> {
        self.credentials.get(name)
    }

    pub(crate) fn has_key_in_credentials(&self, name: &str) -> bool {
        self.in_credentials(name).is_some_and(|section| section.get("aws_access_key_id").is_some())
    }

    pub(crate) fn endpoint_in_services(&self, profile: &str, service: &str) -> Option<&str> {
        let services = self.in_config("services", self.profile(profile)?.get("services")?)?;
        services.get(&format!("{service}.endpoint_url"))
    }

    /// Returns the endpoint that a profile gives to a service, or to all services.
    pub(crate) fn endpoint(&self, profile: &str, service: &str) -> Option<String> {
        let own = self.endpoint_in_services(profile, service);
        let profile = self.profile(profile)?;
        let variable = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
        let ignores = variable.as_deref().or(profile.get("ignore_configured_endpoint_urls"));
        if ignores.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return None;
        }
        own.or(profile.get("endpoint_url")).map(str::to_owned)
    }
}

/// Skips lines that are no settings: the files belong to other programs too.
fn parse_sections(text: &str) -> Vec<(String, Section)> {
    let mut sections: Vec<(String, Section)> = Vec::new();
    // The indent and the name of the last setting, if it has no value and so can have nested ones.
    let mut outer: Option<(usize, String)> = None;
    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        if let Some(header) = section_name(line) {
            sections.push((header.to_owned(), Section::default()));
            outer = None;
        } else if let Some((name, value)) = line.split_once(['=', ':'])
            && let Some((_, section)) = sections.last_mut()
        {
            let indent = line.len() - line.trim_start().len();
            let (mut name, value) = (name.trim().to_lowercase(), value.trim());
            match &outer {
                Some((outer_indent, outer)) if indent > *outer_indent => {
                    name = format!("{outer}.{name}");
                }
                _ => outer = value.is_empty().then(|| (indent, name.clone())),
            }
            section.0.entry(name).or_insert_with(|| value.to_owned().into());
        }
    }
    sections
}

/// Returns what stands between the brackets, if the line is a section header.
pub(crate) fn section_name(line: &str) -> Option<&str> {
    line.trim().strip_prefix('[')?.split_once(']').map(|(name, _)| name.trim())
}

pub(crate) fn config_path() -> Result<PathBuf> {
    path_in("AWS_CONFIG_FILE", "~/.aws/config")
}

pub(crate) fn credentials_path() -> Result<PathBuf> {
    path_in("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")
}

fn path_in(variable: &str, default: &str) -> Result<PathBuf> {
    let path = PathBuf::from(std::env::var_os(variable).unwrap_or_else(|| default.into()));
    let Ok(below_home) = path.strip_prefix("~") else { return Ok(path) };
    Ok(Path::new(&std::env::var_os("HOME").context("HOME is not set")?).join(below_home))
}

/// Replaces bytes that are not UTF-8, so that a comment in Latin-1 does not hide the settings.
pub(crate) fn read_if_present(path: Result<PathBuf>) -> Result<Zeroizing<String>> {
    match path {
        Ok(path) if path.exists() => {
            let bytes = keystead_text_file::read_bytes(&path).map(Zeroizing::new);
            let bytes = bytes.with_context(|| format!("read {}", path.display()))?;
            Ok(String::from_utf8_lossy(&bytes).into_owned().into())
        }
        // A service may have no home, or one that it cannot enter.
        _ => Ok(Zeroizing::default()),
    }
}

pub(crate) fn read_or_empty(path: &Path) -> Result<Zeroizing<String>> {
    match keystead_text_file::read(path) {
        Ok(file) => Ok(Zeroizing::new(file)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Zeroizing::default()),
        Err(error) => Err(error).with_context(|| format!("read {}", path.display())),
    }
}

/// Returns an environment variable, unless it is empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_settings_do_not_replace_those_of_the_profile() {
        let config = "[profile a]\n s3 =\n   region = nested\n # region = x\n Region: own\n";
        let profile = SharedFiles::parse(config, "").profile("a").unwrap();
        assert_eq!(
            (profile.get("region"), profile.get("s3.region")),
            (Some("own"), Some("nested"))
        );
    }

    #[test]
    fn only_the_config_file_has_a_prefix_in_its_headers() {
        let files = SharedFiles::parse("[a]\n[profile 'b c']\n[default]", "[profile d]\n[e]");
        let found = ["a", "b c", "default", "d", "e"].map(|name| files.profile(name).is_some());
        assert_eq!(found, [false, true, true, false, true]);
    }
}
