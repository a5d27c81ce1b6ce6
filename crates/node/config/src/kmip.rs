//! The section `[kmip]`.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use keystead_types::AccountId;

use crate::listen;
use crate::read::SettingsReader;
use crate::settings;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KmipConfig {
    pub listen: SocketAddr,
    /// The account whose enrolled certificates the listener serves.
    pub account: AccountId,
    /// The listener's certificate chain and private key.
    pub tls: (PathBuf, PathBuf),
}

/// `own_tls` is the certificate of this section, and `tls` that of the port for clients.
pub(crate) fn read(
    read: &SettingsReader,
    own_tls: Option<(PathBuf, PathBuf)>,
    tls: Option<&(PathBuf, PathBuf)>,
) -> Result<Option<KmipConfig>> {
    let account = read.parse_with(settings::KMIP_ACCOUNT, |id| Ok(id.parse()?))?;
    let Some(listen) = listen::read_address(read, settings::KMIP_LISTEN)? else {
        let text = "[kmip] requires kmip.listen, such as listen = \"0.0.0.0:5696\"";
        ensure!(account.is_none() && own_tls.is_none(), text);
        return Ok(None);
    };
    let account = account
        .context("kmip.listen requires kmip.account: the account that enrols the clients")?;
    let tls = own_tls.or_else(|| tls.cloned());
    let tls = tls.context(
        "kmip.listen requires a certificate: set kmip.certificate and kmip.key, or [tls]",
    )?;
    Ok(Some(KmipConfig { listen, account, tls }))
}
