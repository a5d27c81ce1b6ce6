//! Caches the public keys of OIDC issuers in the data directory, so that a node that starts during
//! an issuer's outage can verify tokens. The files are encrypted and authenticated, because an
//! attacker who could modify a key set could forge tokens.

use std::io;
use std::path::{Path, PathBuf};

use keystead_crypto::digest;
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_oidc::JwksStore;
use keystead_types::{Issuer, lower_hex};

const ISSUERS_DIR: &str = "issuers";

pub struct FileJwksStore<'a> {
    pub keyring: &'a Keyring,
    /// Without a data directory, nothing is stored.
    pub data_dir: Option<&'a Path>,
}

impl FileJwksStore<'_> {
    fn path(&self, issuer: &Issuer) -> Option<PathBuf> {
        let name = lower_hex(&digest::sha256(issuer.to_string().as_bytes()));
        Some(self.data_dir?.join(ISSUERS_DIR).join(name))
    }

    fn try_write(&self, issuer: &Issuer, document: &[u8]) -> io::Result<()> {
        let Some(path) = self.path(issuer) else { return Ok(()) };
        let sealed =
            self.keyring.encrypt_value(Purpose::StateValue, &associated_data(issuer), document);
        let sealed = sealed.map_err(io::Error::other)?;
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        keystead_files::atomic::replace(&path, &sealed)
    }
}

fn associated_data(issuer: &Issuer) -> Vec<u8> {
    format!("issuer keys {issuer}").into_bytes()
}

impl JwksStore for FileJwksStore<'_> {
    fn read(&self, issuer: &Issuer) -> Option<Vec<u8>> {
        let sealed = std::fs::read(self.path(issuer)?).ok()?;
        let opened =
            self.keyring.decrypt_value(Purpose::StateValue, &associated_data(issuer), &sealed);
        opened.ok().map(|document| document.to_vec())
    }

    fn write(&self, issuer: &Issuer, document: &[u8]) {
        if let Err(error) = self.try_write(issuer, document) {
            tracing::warn!(%error, %issuer, "cannot save the issuer's keys");
        }
    }

    fn remove(&self, issuer: &Issuer) {
        // A missing file is not an error.
        let _ = self.path(issuer).map(std::fs::remove_file);
    }
}
