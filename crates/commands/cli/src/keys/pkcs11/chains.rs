//! Reads files of certificates, and gives each key its chain.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use keystead_net::pem;
use keystead_pkcs11_file::{Key, MAX_CHAIN_LEN, parse_certificate};
use keystead_terminal::prompt::warn;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::prelude::X509Certificate;

/// The certificates of one file in DER: first that of a key, and then the issuer of each.
pub(super) struct Chain {
    path: PathBuf,
    certificates: Vec<Vec<u8>>,
}

pub(super) fn read(paths: &[PathBuf]) -> Result<Vec<Chain>> {
    let read_chain = |path: &PathBuf| {
        let certificates = read_certificates(path).and_then(|found| put_in_order(&found));
        let certificates = certificates.with_context(|| format!("read {}", path.display()))?;
        Ok(Chain { path: path.clone(), certificates })
    };
    paths.iter().map(read_chain).collect()
}

/// Skips everything else that the file has, such as a private key.
fn read_certificates(path: &Path) -> Result<Vec<Vec<u8>>> {
    let bytes = keystead_files::text::read_raw(path)?;
    if parse_certificate(&bytes).is_ok() {
        return Ok(vec![bytes]);
    }
    let text = pem::normalise(&keystead_files::text::decode(bytes)?);
    let mut found = Vec::new();
    for der in CertificateDer::pem_slice_iter(&text) {
        let der = der.map_err(|error| anyhow!(pem::describe_error(&error)))?.to_vec();
        if !found.contains(&der) {
            found.push(der);
        }
        ensure!(found.len() <= MAX_CHAIN_LEN, "a chain has at most {MAX_CHAIN_LEN} certificates");
    }
    ensure!(!found.is_empty(), "it has no certificate in PEM or DER");
    Ok(found)
}

/// This function matches issuers to subjects by name, and does not verify the certificates' signatures.
/// Unlike the chain of a node, this one may branch at a cross-signed issuer.
fn put_in_order(ders: &[Vec<u8>]) -> Result<Vec<Vec<u8>>> {
    let mut remaining = Vec::new();
    for (position, der) in ders.iter().enumerate() {
        let certificate = parse_certificate(der);
        remaining.push(certificate.with_context(|| format!("certificate {}", position + 1))?);
    }
    let is_leaf = |candidate: &X509Certificate<'_>| {
        let mut others = remaining.iter().filter(|other| other.as_raw() != candidate.as_raw());
        !others.any(|other| has_issued(candidate, other))
    };
    let leaf = remaining.iter().position(is_leaf).unwrap_or_default();
    let mut chain = vec![remaining.remove(leaf)];
    while let Some(stranger) = remaining.first() {
        let is_next = |issuer| chain.iter().any(|subject| has_issued(issuer, subject));
        let Some(next) = remaining.iter().position(is_next) else {
            bail!(
                "the certificate of {} is not in the chain of {}; give each chain a file of its own",
                stranger.subject(),
                chain[0].subject()
            );
        };
        chain.push(remaining.remove(next));
    }
    Ok(chain.iter().map(|certificate| certificate.as_raw().to_vec()).collect())
}

fn has_issued(issuer: &X509Certificate<'_>, subject: &X509Certificate<'_>) -> bool {
    issuer.subject().to_string() == subject.issuer().to_string()
}

/// Fails unless each chain begins with the certificate of one of the keys.
pub(super) fn assign(chains: Vec<Chain>, keys: &mut [Key]) -> Result<()> {
    for Chain { path, certificates } in chains {
        let path = path.display();
        let leaf = parse_certificate(&certificates[0])?;
        let owners = Vec::from_iter(keys.iter_mut().filter(|key| key.is_subject_of(&leaf)));
        let subject = leaf.subject();
        ensure!(!owners.is_empty(), "{path}: the certificate of {subject} is for none of the keys");
        for key in owners {
            ensure!(
                key.chain().is_empty(),
                "{path}: key {} has a certificate already",
                key.label()
            );
            key.set_chain(certificates.clone())?;
        }
        for der in &certificates {
            let certificate = parse_certificate(der)?;
            if !certificate.validity().is_valid() {
                let subject = certificate.subject();
                warn([format!(
                    "{path}: the certificate of {subject} has expired or is not valid yet"
                )]);
            }
        }
    }
    Ok(())
}
