//! Notices that a few bytes of a certificate in a file have changed, or that a kit's chain is broken.
//!
//! Such a file still loads, and its issuer is often not at hand to verify it. But two certificates
//! that were really issued differ at least in their signatures, and so in dozens of bytes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::certificate_facts::{CertificateFacts, NODE_ISSUER};
use crate::tls_files::read_pem;

const MAX_DAMAGED_BYTES: usize = 16;

/// The certificates that each file had when it was last intact.
#[derive(Debug, Default)]
pub struct KnownCertificates(BTreeMap<PathBuf, Vec<CertificateDer<'static>>>);

impl KnownCertificates {
    /// Reads a PEM file, and returns whether it has a broken chain of a kit, or a damaged copy of a
    /// certificate that it had before. Otherwise remembers its certificates. The loader of the file
    /// reports all other faults.
    pub fn finds_damage_in(&mut self, file: &Path) -> bool {
        let Ok(text) = read_pem(file) else { return false };
        let Ok(found) = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>() else {
            return false;
        };
        if is_broken_kit_chain(&found) {
            return true;
        }
        let known = self.0.entry(file.to_owned()).or_default();
        let mut new = found.iter().filter(|certificate| !known.contains(certificate));
        if new.any(|certificate| known.iter().any(|earlier| is_almost_equal(certificate, earlier)))
        {
            return true;
        }
        // A file that is being written may be empty for a moment.
        if !found.is_empty() {
            *known = found;
        }
        false
    }
}

/// Whether a certificate names a machine's issuer, and the chain has none that has signed it.
pub(crate) fn is_broken_kit_chain(chain: &[CertificateDer<'_>]) -> bool {
    let mut parsed = chain.iter().filter_map(|der| CertificateFacts::parse(der));
    let Some(own) = parsed.find(|certificate| certificate.issuer.starts_with(NODE_ISSUER)) else {
        return false;
    };
    !chain.iter().any(|issuer| own.is_server_of(issuer, own.expires))
}

fn is_almost_equal(one: &[u8], other: &[u8]) -> bool {
    let differing = one.iter().zip(other).filter(|(left, right)| left != right);
    one.len() == other.len() && differing.count() <= MAX_DAMAGED_BYTES
}
