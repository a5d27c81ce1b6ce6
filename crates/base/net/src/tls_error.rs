//! Errors in the TLS configuration.

use std::io;
use std::path::PathBuf;

use rustls::pki_types::pem;
use thiserror::Error;

use crate::pem::describe_error;

#[derive(Debug, Error)]
pub enum TlsError {
    #[error("cannot read {path}: {cause}")]
    Read { path: PathBuf, cause: io::Error },
    #[error("{path} holds no readable PEM certificates: {}", describe_error(cause))]
    InvalidCertificate { path: PathBuf, cause: pem::Error },
    #[error("{path} holds no certificate: expected the server's first, then its issuers'")]
    NoCertificate { path: PathBuf },
    #[error(
        "{path} is damaged: it lacks the issuer that has signed its certificate, so clients would \
        refuse it; put the file back, or install the machine's folder again"
    )]
    BrokenKitChain { path: PathBuf },
    /// The key file is not PEM, or contains no private key.
    #[error("{path} holds no readable PEM private key: {}", describe_error(cause))]
    InvalidKey { path: PathBuf, cause: pem::Error },
    #[error(
        "the private key in {path} is encrypted, and Keystead asks for no password; decrypt it with \
        `openssl pkey -in FILE -out NEW_FILE`"
    )]
    EncryptedKey { path: PathBuf },
    #[error("{path} holds a certificate, but no private key; name the file of the key")]
    CertificateAsKey { path: PathBuf },
    #[error(
        "{path} is in a binary format, but is neither one certificate nor an unencrypted key in DER; \
        convert it with `openssl pkcs12 -nodes`, `openssl pkcs7 -print_certs` or `openssl pkey`"
    )]
    BinaryFormat { path: PathBuf },
    /// The key has an unsupported type, or does not match the certificate.
    #[error("the key in {key} cannot be used with the certificate in {cert}: {cause}")]
    KeyMismatch { cert: PathBuf, key: PathBuf, cause: rustls::Error },
    #[error("{path} holds no usable authority: {cause}")]
    InvalidCa { path: PathBuf, cause: String },
    /// The same CA is configured for operators and for clients.
    #[error(
        "{operator_ca_file} and {client_ca_file} contain the same CA, which would make every caller an operator; \
        use a separate CA for operators"
    )]
    SharedCa { operator_ca_file: PathBuf, client_ca_file: PathBuf },
    #[error("cannot set TLS up: {0}")]
    Config(rustls::Error),
}
