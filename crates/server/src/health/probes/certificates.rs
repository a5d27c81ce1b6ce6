//! The certificates that a node serves, and the CAs that it trusts.

use keystead_admin_api::proto::{Expiry, ExpiryKind};
use keystead_health::{Condition, Finding};
use keystead_types::UnixMillis;

use crate::readiness::Readiness;

pub(super) fn of_process(readiness: &Readiness, now: UnixMillis) -> Vec<Finding> {
    readiness.certificates.expiring().iter().map(|one| expires(one, now)).collect()
}

fn expires(expiry: &Expiry, now: UnixMillis) -> Finding {
    let (condition, next) = match expiry.kind() {
        ExpiryKind::Ca => (
            Condition::CaExpires,
            "Renew or replace the CA, and the certificates that it has signed.",
        ),
        _ => (
            Condition::CertificateExpires,
            "Replace the certificate and its key. The node loads them without a restart.",
        ),
    };
    let (subject, end) =
        (format!("{} in {}", expiry.subject, expiry.name), UnixMillis(expiry.expires_ms));
    let cause = format!("The certificate {subject} is valid until {end}.");
    Finding::new(condition, cause, next).with_subject(subject).with_deadline(end, now)
}
