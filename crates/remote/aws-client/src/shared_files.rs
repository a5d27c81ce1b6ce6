//! Reads AWS's shared files `config` and `credentials`, as the `aws` command does.
//!
//! `aws-config` is not in the quickstart's build, and would ask AWS or a metadata service by default.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use zeroize::Zeroizing;

use crate::profile_setting::Setting;
use crate::sections::{self, File, Mistake, Section};
use crate::warning::warn;
use crate::{guest, profile_folder};

pub(crate) struct SharedFiles {
    /// By the words of their headers.
    config: BTreeMap<Vec<String>, Section>,
    credentials: BTreeMap<String, Section>,
}

impl SharedFiles {
    pub(crate) fn read() -> Result<Self> {
        if let Some(folder) = profile_folder::selected() {
            return Self::read_available().with_folder(&folder);
        }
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

    /// Reads only the profile in a folder.
    pub(crate) fn of_folder(folder: &str) -> Result<Self> {
        Self::parse("", "").with_folder(folder)
    }

    /// Adds the profile in a folder, with the folder's path as its name.
    fn with_folder(mut self, folder: &str) -> Result<Self> {
        let path = Path::new(folder).join(profile_folder::CONFIG_FILE);
        let text = keystead_files::text::read(&path).map(Zeroizing::new);
        let text = text.with_context(|| format!("read the profile {}", path.display()))?;
        let wanted = profile_folder::SECTION;
        let found =
            sections::parse(&text, File::Config).into_iter().find(|(name, _)| name == wanted);
        let (_, section) = found.with_context(|| format!("{} lacks [{wanted}]", path.display()))?;
        self.credentials.remove(folder);
        self.config.insert(vec!["profile".to_owned(), folder.to_owned()], section);
        Ok(self)
    }

    fn parse(config: &str, credentials: &str) -> Self {
        let by_words = |(header, section): (String, Section)| match header.as_str() {
            "default" => Some((vec!["profile".to_owned(), header], section)),
            _ => Some((shlex::split(&header)?, section)),
        };
        Self {
            config: sections::parse(config, File::Config)
                .into_iter()
                .filter_map(by_words)
                .collect(),
            credentials: sections::parse(credentials, File::Credentials).into_iter().collect(),
        }
    }

    /// Returns a profile's settings from both files. The credentials file has the last word.
    pub(crate) fn profile(&self, name: &str) -> Option<Section> {
        let parts = [self.in_config("profile", name), self.in_credentials(name)];
        parts.into_iter().flatten().cloned().reduce(Section::overridden_by)
    }

    pub(crate) fn in_config(&self, kind: &str, name: &str) -> Option<&Section> {
        self.config.get(&[kind.to_owned(), name.to_owned()][..])
    }

    pub(crate) fn in_credentials(&self, name: &str) -> Option<&Section> {
        self.credentials.get(name)
    }

    pub(crate) fn has_key_in_credentials(&self, name: &str) -> bool {
        self.in_credentials(name).is_some_and(|section| section.has(Setting::AccessKeyId))
    }

    pub(crate) fn endpoint_in_services(&self, profile: &str, service: &str) -> Option<&str> {
        let services =
            self.in_config("services", self.profile(profile)?.get(Setting::Services)?)?;
        services.endpoint_of(service)
    }

    /// Returns a mistake in the settings that give a service its endpoint.
    pub(crate) fn mistake_in_endpoint(&self, profile: &str, service: &str) -> Option<Mistake> {
        let profile = self.profile(profile)?;
        if let Some(mistake) = profile.mistake_in(&Setting::OF_ENDPOINT) {
            return Some(mistake);
        }
        self.in_config("services", profile.get(Setting::Services)?)?.mistake_in_endpoint_of(service)
    }

    /// Whether the `services` of a profile names a section that does not exist.
    pub(crate) fn lacks_services(&self, profile: &str) -> bool {
        let profile = self.profile(profile).unwrap_or_default();
        profile
            .get(Setting::Services)
            .is_some_and(|name| self.in_config("services", name).is_none())
    }

    /// Returns the endpoint that a profile gives to a service, or to all services.
    pub(crate) fn endpoint(&self, profile: &str, service: &str) -> Option<String> {
        let own = self.endpoint_in_services(profile, service);
        let profile = self.profile(profile)?;
        let variable = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
        let ignores = variable.as_deref().or(profile.get(Setting::IgnoreEndpointUrls));
        if ignores.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return None;
        }
        own.or(profile.get(Setting::EndpointUrl)).map(str::to_owned)
    }

    /// Returns the file in which a profile has this endpoint.
    pub(crate) fn file_with_endpoint(&self, profile: &str, url: &str) -> Result<PathBuf> {
        match self.in_credentials(profile).and_then(|section| section.get(Setting::EndpointUrl)) {
            Some(given) if given == url => credentials_path(),
            _ => config_path(),
        }
    }
}

pub(crate) fn config_path() -> Result<PathBuf> {
    path_in("AWS_CONFIG_FILE", "~/.aws/config")
}

pub(crate) fn credentials_path() -> Result<PathBuf> {
    path_in("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")
}

fn path_in(variable: &str, default: &str) -> Result<PathBuf> {
    let path = PathBuf::from(guest::var_os(variable).unwrap_or_else(|| default.into()));
    match path.to_str() {
        Some(text) if !path.exists() => expand_home(expand_variables(text).into()),
        _ => expand_home(path),
    }
}

/// Replaces `$NAME` and `${NAME}` if that variable is set.
fn expand_variables(text: &str) -> String {
    let mut parts = text.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let in_braces = part.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        let end = part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, rest) = in_braces.unwrap_or(part.split_at(end.unwrap_or(part.len())));
        match guest::var(name) {
            Some(value) => expanded.extend([value.as_str(), rest]),
            None => expanded.extend(["$", part]),
        }
    }
    expanded
}

/// Replaces a leading `~` by the home directory.
pub(crate) fn expand_home(path: PathBuf) -> Result<PathBuf> {
    let Ok(below_home) = path.strip_prefix("~") else { return Ok(path) };
    Ok(Path::new(&guest::var_os("HOME").context("HOME is not set")?).join(below_home))
}

/// Replaces bytes that are not UTF-8, so that a comment in Latin-1 does not hide the settings.
pub(crate) fn read_if_present(path: Result<PathBuf>) -> Result<Zeroizing<String>> {
    match path {
        Ok(path) if path.exists() => {
            let bytes = keystead_files::text::read_bytes(&path).map(Zeroizing::new);
            let bytes = bytes.with_context(|| format!("read {}", path.display()))?;
            Ok(String::from_utf8_lossy(&bytes).into_owned().into())
        }
        // A service may have no home, or one that it cannot enter.
        _ => Ok(Zeroizing::default()),
    }
}

pub(crate) fn read_or_empty(path: &Path) -> Result<Zeroizing<String>> {
    match keystead_files::text::read(path) {
        Ok(file) => Ok(Zeroizing::new(file)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Zeroizing::default()),
        Err(error) => Err(error).with_context(|| format!("read {}", path.display())),
    }
}

/// Returns an environment variable, unless it is empty or the folder of a profile replaces it.
pub(crate) fn variable(name: &str) -> Option<String> {
    guest::var(name).filter(|value| !value.is_empty() && !profile_folder::replaces(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_config_file_has_a_prefix_in_its_headers() {
        let files = SharedFiles::parse("[a]\n[profile 'b c']\n[default]", "[profile d]\n[e]");
        let found = ["a", "b c", "default", "d", "e"].map(|name| files.profile(name).is_some());
        assert_eq!(found, [false, true, true, false, true]);
    }
}
