//! Why a certificate was not renewed.

use std::io;
use std::path::PathBuf;

use keystead_crypto::CryptoError;
use keystead_region::error::RegionError;

use super::proof::Flaw;

#[derive(Debug, thiserror::Error)]
pub enum RenewalError {
    #[error("the renewal of operators' certificates is off; see `keystead operator renewal`")]
    Off,
    #[error(
        "renewal waits since a restore; check the excluded operators, and run `keystead operator \
         renewal on`"
    )]
    Paused,
    #[error("a drill, or a restored copy in a split brain, renews no certificate")]
    Copy,
    #[error("the certificate is neither from the recovery kit nor a recorded renewal")]
    Foreign,
    #[error("the certificate needs no renewal yet")]
    NotDue,
    #[error("the certificate expires with its CA, so a CA rotation is needed")]
    CaEnds,
    #[error("the issuer was just replaced; try again")]
    NoIssuer,
    #[error("the issuer's certificate or key cannot be read")]
    DamagedIssuer,
    #[error("only a certificate with a key on the curve P-256 or P-384 can be renewed")]
    UnsupportedKey,
    #[error("the certificate could not be made: {0}")]
    Certificate(#[from] rcgen::Error),
    #[error("the new certificate fails its check, because {0}")]
    Unproved(#[from] Flaw),
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    #[error(transparent)]
    NotCommitted(Box<RegionError>),
    #[error("cannot use {path}: {cause}")]
    Io { path: PathBuf, cause: io::Error },
}

impl From<RegionError> for RenewalError {
    fn from(error: RegionError) -> Self {
        Self::NotCommitted(Box::new(error))
    }
}
