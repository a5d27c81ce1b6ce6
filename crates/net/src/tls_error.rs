//! Why TLS cannot be set up.

use std::io;
use std::path::PathBuf;

use rustls::pki_types::pem;
use thiserror::Error;

use crate::pem::problem;

/// Why a certificate and key cannot be used.
#[derive(Debug, Error)]
pub enum TlsError {
    /// A file is not readable.
    #[error("cannot read {path}: {cause}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The file of certificates is not PEM.
    #[error("{path} holds no readable PEM certificates: {}", problem(cause))]
    Certificate {
        /// The file.
        path: PathBuf,
        /// What the PEM reader found.
        cause: pem::Error,
    },
    /// The file of certificates holds none.
    #[error("{path} holds no certificate: expected the server's first, then its issuers'")]
    NoCertificate {
        /// The file.
        path: PathBuf,
    },
    /// The file of the key is not PEM, or holds no private key.
    #[error("{path} holds no readable PEM private key: {}", problem(cause))]
    Key {
        /// The file.
        path: PathBuf,
        /// What the PEM reader found.
        cause: pem::Error,
    },
    /// The key is of an unsupported kind, or not the certificate's.
    #[error("the key in {key} cannot be used with the certificate in {cert}: {cause}")]
    Mismatch {
        /// The file of certificates.
        cert: PathBuf,
        /// The file of the key.
        key: PathBuf,
        /// What rustls found.
        cause: rustls::Error,
    },
    /// The file of an authority cannot be used.
    #[error("{path} holds no usable authority: {cause}")]
    Authority {
        /// The file.
        path: PathBuf,
        /// Why.
        cause: String,
    },
    /// One authority signs for operators and for callers.
    #[error(
        "{operators} and {callers} contain the same CA, which would make every caller an operator; \
        use a separate CA for operators"
    )]
    SharedAuthority {
        /// The file of the operators' authority.
        operators: PathBuf,
        /// The file of the callers'.
        callers: PathBuf,
    },
    /// rustls refuses the configuration.
    #[error("cannot set TLS up: {0}")]
    Config(rustls::Error),
}
