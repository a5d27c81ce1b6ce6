//! Settings for custom key stores and attestation: `[[xks_proxy]]`, `[[hsm]]` and `[attestation]`.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::uri::Authority;
use keystead_hsm::Token;
use keystead_key_stores::{AllowedAccounts, Backends, Hsm, Proxy};
use keystead_net::client::PooledClient;
use keystead_net::trusted_cas;
use keystead_nitro::TrustedCas;
use keystead_types::Region;
use rustls::RootCertStore;
use rustls::pki_types::ServerName;
use toml::Table;

use super::read::{SettingsReader, env_var, expand_home, parse_duration, parse_string_list};
use super::settings::{self, Setting};

const SECTIONS: [&str; 3] = ["xks_proxy", "hsm", "attestation"];

/// The unparsed settings. The files that they name are read later, and only by a node.
#[derive(Debug, Clone, PartialEq)]
pub struct ExternalConfig {
    proxies: Vec<Table>,
    hsms: Vec<Table>,
    pub(crate) attestation_ca_file: Option<PathBuf>,
}

impl ExternalConfig {
    pub(super) fn read(read: &SettingsReader) -> Result<Self> {
        Ok(Self {
            proxies: read.tables("xks_proxy").cloned().collect(),
            hsms: read.tables("hsm").cloned().collect(),
            attestation_ca_file: read.path(settings::ATTESTATION_CA_FILE)?,
        })
    }

    /// Loads the settings from the environment and an optional file, which may only use `SECTIONS`.
    pub fn load(path: Option<&Path>) -> Result<Self> {
        let text = path.map(keystead_files::text::read).transpose()?.unwrap_or_default();
        Self::read(&SettingsReader::new(
            &text,
            &settings::in_sections(settings::SETTINGS, &SECTIONS),
            &settings::in_sections(settings::TABLE_ARRAY_SETTINGS, &SECTIONS),
            env_var,
        )?)
    }

    /// Builds the XKS proxies and HSMs for the key stores of a Region.
    pub fn key_store_backends(&self, region: &Region) -> Result<Backends> {
        let proxies = self
            .proxies
            .iter()
            .map(|table| parse_proxy(&TableArrayEntry("xks_proxy", table), region));
        let proxies: Vec<_> = proxies.collect::<Result<_>>()?;
        let hsms: Vec<_> = self
            .hsms
            .iter()
            .map(|table| parse_hsm(&TableArrayEntry("hsm", table)))
            .collect::<Result<_>>()?;
        ensure_unique("xks_proxy.endpoint", proxies.iter().map(|proxy| &proxy.host))?;
        ensure_unique(
            "xks_proxy.vpc_endpoint_service",
            proxies.iter().flat_map(|one| &one.vpc_service),
        )?;
        ensure_unique("hsm.cluster_id", hsms.iter().map(|hsm| &hsm.cluster_id))?;
        Ok(Backends { proxies, hsms })
    }

    /// Returns the files of CAs. Loading the key stores reports an invalid setting.
    pub(super) fn ca_files(&self) -> Vec<PathBuf> {
        let mut files = Vec::from_iter(self.attestation_ca_file.clone());
        for table in &self.proxies {
            files.extend(TableArrayEntry("xks_proxy", table).path("ca_file").unwrap_or_default());
        }
        files
    }

    /// Loads the root CAs against which attestation documents are verified.
    pub fn load_attestation_cas(&self) -> Result<Option<Arc<TrustedCas>>> {
        let Some(path) = &self.attestation_ca_file else { return Ok(None) };
        Ok(Some(Arc::new(TrustedCas(load_root_certs("attestation.ca_file", path)?.roots))))
    }
}

fn parse_proxy(entry: &TableArrayEntry<'_>, region: &Region) -> Result<Proxy> {
    let endpoint = entry.required_text("endpoint")?.to_ascii_lowercase();
    let host = endpoint.trim_end_matches('/').strip_prefix("https://").unwrap_or_default();
    // The error does not quote the endpoint, because a URL may contain a password.
    let name = ServerName::try_from(host.to_owned()).ok().context(
        "xks_proxy.endpoint must be https:// and a host name; a port goes into xks_proxy.address",
    )?;
    let address = entry.text("address")?.unwrap_or(host).parse().ok();
    let is_whole = |address: &Authority| {
        let text = address.as_str();
        !text.contains('@') && (address.port().is_some() || text == address.host())
    };
    let trusted = match entry.path("ca_file")? {
        Some(path) => load_root_certs("xks_proxy.ca_file", &path)?,
        None => trusted_cas::from_system(),
    };
    Ok(Proxy {
        host: host.to_owned(),
        address: address.filter(is_whole).context("xks_proxy.address must be HOST:PORT")?,
        vpc_service: entry.text("vpc_endpoint_service")?.map(str::to_owned),
        client: PooledClient::new(trusted_cas::client_config(trusted)?, Some(name)),
        region: region.clone(),
        timeout: entry.timeout(settings::XKS_PROXY_TIMEOUT)?,
        accounts: entry.accounts()?,
    })
}

fn parse_hsm(entry: &TableArrayEntry<'_>) -> Result<Hsm> {
    let cluster_id = entry.required_text("cluster_id")?;
    let name = cluster_id.strip_prefix("cluster-").unwrap_or_default();
    let allowed = |letter: char| letter.is_ascii_alphabetic() || ('2'..='7').contains(&letter);
    ensure!(
        (11..=16).contains(&name.len()) && name.chars().all(allowed),
        "hsm.cluster_id = {cluster_id:?} must be cluster- and 11 to 16 letters or digits from 2 to 7"
    );
    let trust_anchor = entry.path("trust_anchor_file")?.map(|path| {
        keystead_files::text::read(&path)
            .with_context(|| format!("read hsm.trust_anchor_file {}", path.display()))
    });
    let user = entry.text("user")?;
    // The error does not quote the value, because it may contain the password.
    ensure!(
        user.is_none_or(|user| !user.is_empty() && !user.contains(':')),
        "hsm.user must be a name without a colon; the password is the store's KeyStorePassword"
    );
    let module = expand_home(entry.required_text("module")?)?;
    Ok(Hsm {
        cluster_id: cluster_id.to_owned(),
        token: Token { module, label: entry.required_text("token")?.to_owned() },
        user: user.map(str::to_owned),
        trust_anchor: trust_anchor.transpose()?,
        timeout: entry.timeout(settings::HSM_TIMEOUT)?,
        accounts: entry.accounts()?,
    })
}

fn load_root_certs(setting: &str, path: &Path) -> Result<RootCertStore> {
    let failed = || format!("{setting}: cannot read PEM certificates from {}", path.display());
    trusted_cas::from_file(path).with_context(failed)
}

fn ensure_unique<'a>(setting: &str, values: impl Iterator<Item = &'a String>) -> Result<()> {
    let mut seen = HashSet::new();
    for value in values {
        ensure!(seen.insert(value), "{setting}: {value} is set twice");
    }
    Ok(())
}

/// One table of a TOML array of tables, with the array's name for error messages.
struct TableArrayEntry<'a>(&'static str, &'a Table);

impl TableArrayEntry<'_> {
    fn text(&self, name: &str) -> Result<Option<&str>> {
        let Some(value) = self.1.get(name) else { return Ok(None) };
        let text = value.as_str().with_context(|| format!("{}.{name} must be a text", self.0))?;
        Ok(Some(text.trim()))
    }

    fn required_text(&self, name: &str) -> Result<&str> {
        self.text(name)?.with_context(|| format!("{}.{name} is missing", self.0))
    }

    fn path(&self, name: &str) -> Result<Option<PathBuf>> {
        self.text(name)?.map(expand_home).transpose()
    }

    fn timeout(&self, setting: Setting) -> Result<Duration> {
        let text = self.text(setting.name)?.or(setting.default_value()).unwrap_or_default();
        let timeout = parse_duration(text).context(setting)?;
        ensure!(
            (10..=5000).contains(&timeout.as_millis()),
            "{setting} must be between 10ms and 5s"
        );
        Ok(timeout)
    }

    fn accounts(&self) -> Result<AllowedAccounts> {
        let name = format!("{}.accounts", self.0);
        let missing = || format!("{name} is missing: list account ids, or write \"*\" for all");
        let ids = parse_string_list(self.1.get("accounts").with_context(missing)?, &name)?;
        if ids == ["*"] {
            return Ok(AllowedAccounts::All);
        }
        let ids = ids.iter().map(|id| id.parse().with_context(|| format!("{name}: {id:?}")));
        ids.collect::<Result<_>>().map(AllowedAccounts::Only)
    }
}
