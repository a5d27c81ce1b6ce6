//! Finds the root cause of an error.

use std::error::Error;
use std::io;

use rustls::{CertificateError, InvalidMessage};

/// Replaces rustls's "received corrupt message of type InvalidContentType".
pub const NO_TLS: &str =
    "this port does not use TLS; check the port, turn TLS on at the server, or write http://";

/// Replaces rustls's "Other(OtherError(CaUsedAsEndEntity))".
const CA_AS_SERVER: &str = "the server's certificate is marked as that of a CA, as `openssl req -x509` \
    marks a self-signed one. Issue a certificate with that CA, or create it again with \
    `-addext basicConstraints=CA:FALSE`";

/// Whether a TLS handshake failed because the server answered in another protocol.
pub fn is_answer_without_tls(error: &(dyn Error + 'static)) -> bool {
    matches!(
        find_tls_error(error),
        Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType))
    )
}

/// Returns a sentence for those failures of TLS whose own message does not help.
pub fn explain_tls_error(error: &(dyn Error + 'static)) -> Option<&'static str> {
    match find_tls_error(error)? {
        rustls::Error::InvalidCertificate(CertificateError::Other(other)) => {
            matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
                .then_some(CA_AS_SERVER)
        }
        _ => is_answer_without_tls(error).then_some(NO_TLS),
    }
}

fn find_tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    // `io::Error::source` skips the wrapped error, so use `get_ref`.
    error.downcast_ref().or_else(|| match error.downcast_ref().and_then(io::Error::get_ref) {
        Some(wrapped) => find_tls_error(wrapped),
        None => find_tls_error(error.source()?),
    })
}

/// Returns the message of the innermost source of `error`, or `None` if it has no source.
pub fn root_cause(error: &dyn Error) -> Option<String> {
    let mut cause = error.source()?;
    if let Some(sentence) = explain_tls_error(cause) {
        return Some(sentence.to_owned());
    }
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    Some(cause.to_string())
}

/// Returns the message of the innermost source of `error`, or of `error` if it has no source.
pub fn innermost_message(error: &dyn Error) -> String {
    root_cause(error).unwrap_or_else(|| error.to_string())
}
