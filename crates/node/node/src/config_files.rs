//! Reads the files that a configuration names, as a start does, and changes nothing.

use std::path::Path;

use anyhow::Result;
use keystead_config::Config;
use keystead_lifecycle::seals::AutomaticSeals;
use keystead_oidc::{IssuerConfig, Issuers};

use crate::setup::{load_kmip_tls, load_operator_tls, load_tls};

/// Leaves out the seals and the join secret, which a new node may still lack.
pub fn check_named_files(config: &Config) -> Result<()> {
    load_tls(config)?;
    load_operator_tls(config)?;
    load_kmip_tls(config)?;
    if !config.oidc_issuers.is_empty() {
        Issuers::new(&config.oidc_issuers)?;
    }
    config.otlp.check_files()?;
    config.external.key_store_backends(&config.region)?;
    config.external.load_attestation_cas()?;
    Ok(())
}

/// Checks the files without which a start succeeds, but `keystead config check` fails.
pub fn check_optional_files(config: &Config) -> Result<()> {
    // Check only seal files. Checking a PKCS#11 or KMS seal needs a cluster's wrapped root key.
    let files = config.seals.files.iter().filter(|path| path.exists()).cloned().collect();
    let files = AutomaticSeals { files, ..AutomaticSeals::default() };
    files.open_or_create(&[], false).try_for_each(|seal| seal.map(drop))?;
    Ok(config.oidc_issuers.iter().try_for_each(IssuerConfig::check_key_file)?)
}

/// Whether a path names a pipe or a device, which only the start could read.
pub(crate) fn is_stream(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| !file.is_file() && !file.is_dir())
}
