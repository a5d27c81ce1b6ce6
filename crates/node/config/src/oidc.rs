//! Reads the `[[oidc.issuer]]` tables, which say where to get each OIDC issuer's public keys.

use std::path::Path;

use anyhow::{Context, Result, bail};
use keystead_oidc::{IssuerConfig, KeySource};
use keystead_types::Issuer;
use toml::Table;

use super::read::{SettingsReader, expand_home_unless_present};

const ISSUER_TABLE_NAME: &str = "oidc.issuer";

/// The default issuer URLs of the Kubernetes API server.
const KUBERNETES_ISSUERS: [&str; 2] =
    ["https://kubernetes.default.svc.cluster.local", "https://kubernetes.default.svc"];
/// The API server's in-cluster JWKS URL. Pods may be unable to reach the URL that it advertises.
const KUBERNETES_JWKS_URL: &str = "https://kubernetes.default.svc/openid/v1/jwks";
/// The directory with a pod's `token` and `ca.crt`.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Reads the issuers and rejects duplicates.
pub fn read_issuers(read: &SettingsReader) -> Result<Vec<IssuerConfig>> {
    let issuers = read.tables(ISSUER_TABLE_NAME).map(read_issuer).collect::<Result<Vec<_>>>()?;
    for (at, one) in issuers.iter().enumerate() {
        if issuers[..at].iter().any(|other| other.issuer == one.issuer) {
            bail!("{ISSUER_TABLE_NAME}.url = {:?} is set twice", one.issuer.url());
        }
    }
    Ok(issuers)
}

fn read_issuer(table: &Table) -> Result<IssuerConfig> {
    let text = |name: &str| match table.get(name) {
        None => Ok(None),
        Some(value) => {
            let text = value
                .as_str()
                .with_context(|| format!("{ISSUER_TABLE_NAME}.{name} must be a text"));
            text.map(Some)
        }
    };
    let url = text("url")?.with_context(|| format!("{ISSUER_TABLE_NAME}.url is missing"))?;
    let issuer =
        Issuer::from_url(url).with_context(|| format!("{ISSUER_TABLE_NAME}.url = {url:?}"))?;
    let key_source = match (text("jwks_file")?, text("jwks_url")?) {
        (None, None) => KeySource::Discovery,
        (Some(path), None) => KeySource::File(expand_home_unless_present(path)?),
        (None, Some(url)) => KeySource::Url(url.to_owned()),
        (Some(_), Some(_)) => {
            bail!("{ISSUER_TABLE_NAME}: set either jwks_file or jwks_url, not both")
        }
    };
    let (ca_file, token_file) = (text("ca_file")?, text("token_file")?);
    let own = Path::new(SERVICE_ACCOUNT_DIR);
    let is_usual = key_source == KeySource::Discovery && ca_file.is_none() && token_file.is_none();
    if is_usual && KUBERNETES_ISSUERS.contains(&url) && own.exists() {
        let key_source = KeySource::Url(KUBERNETES_JWKS_URL.to_owned());
        let (ca_file, token_file) = (Some(own.join("ca.crt")), Some(own.join("token")));
        return Ok(IssuerConfig { issuer, key_source, ca_file, token_file });
    }
    let ca_file = ca_file.map(expand_home_unless_present).transpose()?;
    let token_file = token_file.map(expand_home_unless_present).transpose()?;
    Ok(IssuerConfig { issuer, key_source, ca_file, token_file })
}
