//! Names an expired certificate as the cause of a failed connection, with the way back.

use std::io;

use keystead_net::certificate_facts::{CertificateFacts, OPERATOR_ISSUER, machine_time};
use rustls::CertificateError;

use super::{AdminClientError, RemoteNode};

pub(super) fn explain(node: &RemoteNode, error: AdminClientError) -> AdminClientError {
    let mut causes = Vec::new();
    match &error {
        AdminClientError::Unreachable { cause, .. } if is_expiry(cause) => causes.push(format!(
            "the certificate of {} has expired, unless this machine's clock is wrong. Run `sudo \
             keystead health` on that node, where commands need no certificate",
            node.address
        )),
        AdminClientError::CertificateRejected { .. } | AdminClientError::Connection { .. } => {}
        _ => return error,
    }
    let has_node_expired = !causes.is_empty();
    let chain = CertificateFacts::from_file(&node.certificate_file);
    if let Some(own) = chain.first().filter(|own| own.expires < machine_time()) {
        causes.push(format!(
            "your certificate {} expired at {}. Get a new one from its CA. With a recovery kit, \
             `keystead cluster prepare NEW-DIR --kit FILE` writes the administrator's profile, and \
             --operator NAME or --reader NAME another one",
            node.certificate_file.display(),
            own.expires
        ));
    } else if let AdminClientError::CertificateRejected { cause, .. } = &error
        && cause.kind() == io::ErrorKind::InvalidData
        && chain.first().is_some_and(|own| own.issuer.starts_with(OPERATOR_ISSUER))
    {
        causes.push(format!(
            "{} does not accept your renewed certificate. A restore may have lost the renewal, \
             a wrong clock may have dated it, or the CA for operators was replaced. Write a new \
             profile from the recovery kit; see docs/operate/certificates.md#if-a-profile-has-expired",
            node.address
        ));
    }
    let text = causes.join(". Also, ");
    if has_node_expired {
        AdminClientError::NodeExpired(text)
    } else if causes.is_empty() {
        error
    } else {
        AdminClientError::Expired(text)
    }
}

fn is_expiry(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()),
        Some(rustls::Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. }
        ))
    )
}
