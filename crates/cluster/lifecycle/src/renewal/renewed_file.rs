//! The file with a node's renewed chain, in its data directory.
//!
//! A checksum follows the chain. It protects the issuer's certificate, which a sealed node may have no
//! means to verify. Release 0.6.0 writes no checksum, and ignores it.

use std::path::{Path, PathBuf};
use std::{fs, str};

use keystead_crypto::digest::sha256;
use keystead_net::certificate_facts::CertificateFacts;
use keystead_types::lower_hex;

use super::error::RenewalError;
use super::proof::{Flaw, check_issuer, check_signature};
use super::rules::save;
use super::signing::to_pem;

const CHECKSUM_LABEL: &str = "SHA-256 of the lines above: ";

pub(super) fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("tls-renewed.crt")
}

/// Returns an empty chain if the file cannot be read.
pub(super) fn read(
    data_dir: &Path,
    installed: &[CertificateFacts],
) -> Result<Vec<CertificateFacts>, Flaw> {
    let Ok(contents) = fs::read(path(data_dir)) else { return Ok(Vec::new()) };
    let text = str::from_utf8(&contents).map_err(|_| Flaw::Shape)?;
    let chain = CertificateFacts::from_pem(&contents);
    match text.split_once(CHECKSUM_LABEL) {
        Some((lines, checksum)) if checksum.trim_end() == checksum_of(lines) => {}
        Some(_) => return Err(Flaw::Checksum),
        None => check_issuer(&chain, installed)?,
    }
    check_signature(&chain)?;
    Ok(chain)
}

/// Writes the file unless it has this chain, and so also repairs it.
pub(super) async fn keep(data_dir: &Path, chain: &[CertificateFacts]) -> Result<(), RenewalError> {
    let lines = to_pem(chain);
    let wanted = format!("{lines}{CHECKSUM_LABEL}{}\n", checksum_of(&lines)).into_bytes();
    if tokio::fs::read(path(data_dir)).await.is_ok_and(|present| present == wanted) {
        return Ok(());
    }
    save(path(data_dir), wanted).await
}

fn checksum_of(lines: &str) -> String {
    lower_hex(&sha256(lines.as_bytes()))
}
