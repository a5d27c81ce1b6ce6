//! Certificates that the user brings. They are checked here as a client will check them.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use keystead_net::client_certificate::read_ca_certificates;
use keystead_net::{pem, tls};
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::authority::Identity;
use crate::prepared::certificates::{parse, verify};
use crate::prepared::encrypted::Secret;

#[derive(Serialize, Deserialize)]
pub struct OwnCertificates {
    pub ca: String,
    by_host: BTreeMap<String, Identity>,
}

impl OwnCertificates {
    pub fn read(directory: &Path, hosts: &[String]) -> Result<Self> {
        let ca = read_ca(&directory.join("ca.pem"))?;
        let mut by_host = BTreeMap::new();
        for host in hosts {
            let has_own = directory.join(format!("{host}.crt")).exists();
            let stem = if has_own { host } else { "tls" };
            let certificate = directory.join(format!("{stem}.crt"));
            let key = directory.join(format!("{stem}.key"));
            ensure!(
                certificate.exists(),
                "{} has neither {host}.crt nor tls.crt",
                directory.display()
            );
            let loaded = tls::load_certified_key(&certificate, &key, &tls::provider())?;
            let key = keystead_files::text::read_bytes(&key).map(Zeroizing::new)?;
            let key = Secret(String::from_utf8(pem::normalise(&key))?);
            by_host.insert(host.clone(), Identity { certificate: to_pem(&loaded.cert), key });
        }
        Ok(Self { ca, by_host })
    }

    /// Returns the certificate of `host`, if it is valid now for all of `names`.
    pub fn of_host(&self, host: &str, names: &[String]) -> Result<Identity> {
        let identity = self.by_host.get(host).context("the kit has none for this machine")?;
        verify(&identity.certificate, &self.ca, names)?;
        Ok(identity.clone())
    }
}

/// Returns only the certificates of a file, which may also hold a private key.
pub fn read_ca(file: &Path) -> Result<String> {
    read_ca_certificates(file)?;
    Ok(to_pem(&parse(&keystead_files::text::read_bytes(file)?)?))
}

fn to_pem(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|certificate| pem::encode("CERTIFICATE", certificate)).collect()
}
