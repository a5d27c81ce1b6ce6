//! Reads the files that a configuration names, as a start does, and changes nothing.

use std::path::Path;

use anyhow::Result;
use keystead_config::Config;
use keystead_oidc::Issuers;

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

/// Whether a path names a pipe or a device, which only the start could read.
pub(crate) fn is_stream(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| !file.is_file() && !file.is_dir())
}
