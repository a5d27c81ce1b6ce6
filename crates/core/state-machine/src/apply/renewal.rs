//! The commands that renew the certificates of nodes and operators. Design decision 17 has the reasons.

use super::{OpResult, done};
use crate::proto::change_renewal::Change;
use crate::proto::{
    ChangeRenewal, OperatorExpiry, OperatorRenewal, OperatorsRecord, Reason, RenewOperator,
    RenewalRecord, RenewedCertificate,
};
use crate::transition::Transition;
use crate::view::View;

const MAX_MACHINES: usize = 128;
const MAX_EXPIRIES: usize = 1000;
const MAX_RENEWED: usize = 2048;
/// One operator cannot take the room of the others.
const MAX_RENEWED_PER_NAME: usize = 64;

pub(super) fn change(next: &mut Transition<'_>, op: &ChangeRenewal) -> OpResult {
    let mut record = next.view.operators.renewal().clone();
    match op.change.as_ref().ok_or(Reason::Malformed)? {
        Change::AddNodeIssuer(new) => {
            record.node_issuers.retain(|old| old.root != new.root || old.names != new.names);
            push_within(&mut record.node_issuers, new.clone(), MAX_MACHINES);
        }
        Change::DropNodeIssuers(dropped) => {
            let is_dropped = |host: &String| dropped.hosts.contains(host);
            record.node_issuers.retain(|old| !old.names.first().is_some_and(is_dropped));
        }
        Change::RecordNodeCertificate(new) => {
            record.node_certificates.retain(|old| old.host != new.host);
            push_within(&mut record.node_certificates, new.clone(), MAX_MACHINES);
        }
        Change::SetOperatorRenewal(true) => record.set_operator_renewal(OperatorRenewal::On),
        Change::SetOperatorRenewal(false) => {
            record.set_operator_renewal(OperatorRenewal::Off);
            record.operator_issuer = None;
        }
        Change::CreateOperatorIssuer(_) if record.operator_renewal() != OperatorRenewal::On => {
            return Err(Reason::RenewalRefused.into());
        }
        Change::CreateOperatorIssuer(new) => {
            record.operator_issuer.get_or_insert_with(|| new.clone());
        }
        Change::RenewOperator(renewal) => renew_operator(next.view, &mut record, renewal)?,
        Change::NoteExpiry(expiry) => note_expiry(&mut record, expiry),
        Change::ShortenRenewalsToMs(end_ms) => shorten_renewals(&mut record, *end_ms),
    }
    put(next, record);
    Ok(done())
}

/// The disk of a former member has the issuer's key. Only its recorded certificates stay valid.
pub(super) fn retire_operator_issuer(next: &mut Transition<'_>) {
    let record = RenewalRecord { operator_issuer: None, ..next.view.operators.renewal().clone() };
    put(next, record);
}

/// A new incarnation may have lost exclusions, and the retirement of the issuer.
pub(super) fn pause(next: &mut Transition<'_>) {
    let mut record = next.view.operators.renewal().clone();
    if record.operator_renewal() == OperatorRenewal::On {
        record.set_operator_renewal(OperatorRenewal::Paused);
    }
    put(next, RenewalRecord { operator_issuer: None, ..record });
}

fn renew_operator(
    view: &View,
    record: &mut RenewalRecord,
    op: &RenewOperator,
) -> Result<(), Reason> {
    let operator = op.operator.as_ref().ok_or(Reason::Malformed)?;
    // There is an issuer only while renewal is on.
    let issuer = record.operator_issuer.as_ref();
    if issuer.is_none_or(|issuer| issuer.certificate != op.issuer_certificate)
        || view.operators.is_excluded(&operator.name)
        // The clock of the member that has accepted the certificate may be behind.
        || op.previous_expires_ms < view.clock.0
    {
        return Err(Reason::RenewalRefused);
    }
    // The clock may yet be set back over a leap.
    record.renewed.retain(|one| one.expires_ms >= view.certain_clock().0);
    record.renewed.retain(|one| one.certificate != op.certificate);
    let is_own = |one: &RenewedCertificate| one.name == operator.name;
    if record.renewed.iter().filter(|one| is_own(one)).count() >= MAX_RENEWED_PER_NAME
        && let Some(oldest) = record.renewed.iter().position(is_own)
    {
        record.renewed.remove(oldest);
    }
    let renewed = RenewedCertificate {
        name: operator.name.clone(),
        certificate: op.certificate.clone(),
        expires_ms: operator.expires_ms,
    };
    push_within(&mut record.renewed, renewed, MAX_RENEWED);
    note_expiry(record, operator);
    Ok(())
}

/// Takes back the time that certificates have gained from a clock that was ahead.
fn shorten_renewals(record: &mut RenewalRecord, end_ms: u64) {
    for renewed in record.renewed.iter_mut().filter(|one| one.expires_ms > end_ms) {
        for known in &mut record.expiries {
            if known.name == renewed.name && known.expires_ms == renewed.expires_ms {
                known.expires_ms = end_ms;
            }
        }
        renewed.expires_ms = end_ms;
        // A sealed node would accept this issuer's signature until the date in the certificate.
        record.operator_issuer = None;
    }
}

fn note_expiry(record: &mut RenewalRecord, new: &OperatorExpiry) {
    if !record.knows_expiry(new) {
        record.expiries.retain(|old| old.name != new.name);
        push_within(&mut record.expiries, new.clone(), MAX_EXPIRIES);
    }
}

fn push_within<T>(list: &mut Vec<T>, new: T, limit: usize) {
    list.push(new);
    list.drain(..list.len().saturating_sub(limit));
}

/// Writes nothing without a change, so that a state before cluster version 13 stays as it is.
fn put(next: &mut Transition<'_>, renewal: RenewalRecord) {
    if renewal != *next.view.operators.renewal() {
        let record = OperatorsRecord::clone(&next.view.operators.record);
        next.put_operators(OperatorsRecord { renewal: Some(renewal), ..record });
    }
}
