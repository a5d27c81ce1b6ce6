//! The certificates that a node serves, and the CAs that it trusts.

use keystead_health::{Condition, Finding, NOTICE_MS};
use keystead_net::certificate_facts::KIT_OPERATOR_CA;
use keystead_net::validity::Validity;
use keystead_types::UnixMillis;

use super::renewal::{CA_NOTICE_MS, with_installation};
use crate::readiness::Readiness;

/// A shorter certificate is usually renewed by a program, which waits until a third is left.
const LONG_LIFETIME_MS: u64 = 100 * UnixMillis::DAY_MS;

/// The CAs of a recovery kit are left to the probe of renewal, which knows the machines.
pub(super) fn of_process(readiness: &Readiness, now: UnixMillis) -> Vec<Finding> {
    let certificates = &readiness.certificates;
    let mut found = Vec::new();
    for one in certificates.all() {
        let lifetime = one.expires.0.saturating_sub(one.begins.0);
        let notice = match certificates.trusted.contains(&one) {
            true => CA_NOTICE_MS.min(lifetime / 2),
            false if lifetime >= LONG_LIFETIME_MS => NOTICE_MS,
            false => lifetime / 4,
        };
        if one.expires > now.plus(notice) {
            continue;
        }
        let renewal = certificates.renewal.as_ref().filter(|it| it.file() == Some(&*one.file));
        let host = renewal.and_then(|renewal| renewal.prepared_host());
        if !one.is_ca {
            found.push(certificate_expires(&certificates.with_actual_file(one), host, now));
        } else if host.is_none() && !one.subject.contains(KIT_OPERATOR_CA) {
            let next = "Renew or replace the CA, and the certificates that it has signed.";
            found.push(expires(Condition::CaExpires, &one, next, now));
        }
    }
    found
}

fn certificate_expires(one: &Validity, prepared_host: Option<String>, now: UnixMillis) -> Finding {
    let Some(host) = prepared_host else {
        let next = "Replace the certificate and its key. The node loads them without a restart.";
        return expires(Condition::CertificateExpires, one, next, now);
    };
    let next = "With tls.renew, the node renews by itself once it is unsealed and has a majority \
                and free disk space, unless its CA expires or the cluster is a restored copy that \
                has not replaced its original. Otherwise install a new folder from the recovery \
                kit.";
    with_installation(expires(Condition::CertificateExpires, one, next, now), &host, now)
}

fn expires(condition: Condition, one: &Validity, next: &str, now: UnixMillis) -> Finding {
    let subject = format!("{} in {}", one.subject, one.file.display());
    let tense = if one.expires < now { "expired at" } else { "is valid until" };
    // The subject is empty if the certificate has only subject alternative names.
    let cause = format!("The certificate {} {tense} {}.", subject.trim_start(), one.expires);
    let finding =
        Finding::new(condition, cause, next).with_subject(subject).with_deadline(one.expires, now);
    if one.expires >= now {
        return finding;
    }
    // If this clock is far ahead, TLS to the other members fails, so health cannot compare the clocks.
    finding.with_detail(format!(
        "The node's clock says {now}. If that is wrong, correct the clock, and replace nothing."
    ))
}
