//! Commands that exclude operators, and those of dual control.
//!
//! A member checks the shares, and marks the commands of an approved call. `apply` rejects the
//! unmarked ones. So a member whose View is behind, or whose program knows nothing of dual control,
//! offers no way around it.

use keystead_crypto::seal::WrappedRootKey;
use keystead_types::UnixMillis;

use super::{OpResult, Refusal, cluster, done};
use crate::model::StoredCa;
use crate::operators::is_in_shares;
use crate::properties::Approval;
use crate::proto::command::Operation;
use crate::proto::{self, ApprovalRequest, Command, OperatorsRecord, Reason};
use crate::transition::Transition;

const MAX_EXCLUDED: usize = 1000;
const MAX_NAME_BYTES: usize = 255;
const REQUEST_LIFETIME_MS: u64 = UnixMillis::DAY_MS;
const MAX_REQUESTS: usize = 64;
/// One operator cannot take the room of the others.
const MAX_REQUESTS_PER_OPERATOR: usize = 8;
const MAX_DESCRIPTION_BYTES: usize = 32 * 1024;

/// Rejects a command that needs the approval of the holders of shares, and lacks it.
pub(super) fn check_approval(
    next: &Transition<'_>,
    command: &Command,
    operation: &Operation,
) -> Result<(), Refusal> {
    let operators = &next.view.operators;
    let needs_approval = match operation.properties().approval {
        Approval::Always => true,
        Approval::Never => false,
        _ if !operators.has_dual_control() => false,
        Approval::UnderDualControl => true,
        Approval::IfByOperator => command.principal.starts_with("operator:"),
        Approval::UnlessByAccount => {
            !command.principal.starts_with("arn:") && command.access_key_id.is_empty()
        }
        Approval::UnlessTokenIsApproved => !matches!(
            operation,
            Operation::UseJoinToken(proto::UseJoinToken { token: Some(token), .. })
                if operators.allows_token(&token.id)
        ),
    };
    if needs_approval && !command.is_approved {
        return Err(Reason::NotApproved.into());
    }
    Ok(())
}

/// Dual control without shares could never be turned off.
pub(super) fn keep_shares(next: &Transition<'_>, roots: &[WrappedRootKey]) -> Result<(), Reason> {
    let lacks_shares = next.view.operators.has_dual_control() && !roots.iter().any(is_in_shares);
    if lacks_shares { Err(Reason::SharesNeeded) } else { Ok(()) }
}

/// A new incarnation may begin before the use of an approval, which must not count twice.
pub(super) fn end_requests(next: &mut Transition<'_>) {
    let record = current(next);
    next.put_operators(OperatorsRecord {
        requests: Vec::new(),
        approved_tokens: Vec::new(),
        ..record
    });
}

pub(super) fn set_excluded(next: &mut Transition<'_>, op: &proto::SetOperatorExcluded) -> OpResult {
    if !(1..=MAX_NAME_BYTES).contains(&op.name.len()) {
        return Err(Reason::Malformed.into());
    }
    let (mut record, name) = (current(next), op.name.to_ascii_lowercase());
    match (record.excluded.binary_search_by(|one| one.name.cmp(&name)), op.excluded) {
        (Ok(_), true) => {}
        (Ok(place), false) => drop(record.excluded.remove(place)),
        (Err(_), false) => return Err(Reason::OperatorNotExcluded.into()),
        (Err(_), true) if record.excluded.len() >= MAX_EXCLUDED => {
            return Err(Reason::ExclusionLimit.into());
        }
        (Err(place), true) => {
            remove_requests_and_approvals(&mut record, &name);
            let since_ms = next.view.clock.0;
            record.excluded.insert(place, proto::ExcludedOperator { name, since_ms });
        }
    }
    next.put_operators(record);
    Ok(done())
}

/// What a thief has asked for or approved in an operator's name must not count any longer.
pub(super) fn withdraw_all_of(next: &mut Transition<'_>, name: &str) {
    let mut record = current(next);
    remove_requests_and_approvals(&mut record, name);
    next.put_operators(record);
}

fn remove_requests_and_approvals(record: &mut OperatorsRecord, name: &str) {
    let principal = format!("operator:{name}");
    record.requests.retain(|request| !request.operator.eq_ignore_ascii_case(&principal));
    for request in &mut record.requests {
        request.approvals.retain(|one| !one.operator.eq_ignore_ascii_case(&principal));
    }
}

pub(super) fn set_dual_control(next: &mut Transition<'_>, op: &proto::SetDualControl) -> OpResult {
    if op.on && !next.view.wrapped_root_keys().iter().any(is_in_shares) {
        return Err(Reason::SharesNeeded.into());
    }
    if op.on == next.view.operators.has_dual_control() {
        return Ok(done());
    }
    if op.on {
        // A former member may know the next CA of a rotation that has begun earlier.
        if next.view.ca().is_some_and(StoredCa::is_rotating) {
            return Err(Reason::AuthorityRotating.into());
        }
        let rotation = proto::RotateAuthority {
            certificate: op.next_ca_certificate.clone(),
            sealed_key: op.next_ca_sealed_key.clone(),
        };
        cluster::start_ca_rotation(next, &rotation)?;
    }
    next.put_operators(OperatorsRecord {
        excluded: next.view.operators.excluded().to_vec(),
        dual_control_since_ms: op.on.then_some(next.view.clock.0),
        renewal: next.view.operators.record.renewal.clone(),
        ..OperatorsRecord::default()
    });
    Ok(done())
}

pub(super) fn request_approval(next: &mut Transition<'_>, op: &proto::RequestApproval) -> OpResult {
    let request = op.request.clone().ok_or(Reason::Malformed)?;
    let mut record = current(next);
    if record.requests.iter().any(|known| known.id == request.id) {
        return Err(Reason::Malformed.into());
    }
    if request.description.iter().map(|line| line.len() + 1).sum::<usize>() > MAX_DESCRIPTION_BYTES
    {
        return Err(Reason::RequestTooLong.into());
    }
    let own = record.requests.iter().filter(|known| known.operator == request.operator);
    if own.count() >= MAX_REQUESTS_PER_OPERATOR || record.requests.len() >= MAX_REQUESTS {
        return Err(Reason::RequestLimit.into());
    }
    let expires_ms = next.view.clock.plus(REQUEST_LIFETIME_MS).0;
    record.requests.push(ApprovalRequest { expires_ms, approvals: Vec::new(), ..request });
    next.put_operators(record);
    Ok(done())
}

pub(super) fn approve(next: &mut Transition<'_>, op: &proto::Approve) -> OpResult {
    let approval = op.approval.clone().ok_or(Reason::Malformed)?;
    let mut record = current(next);
    let request = record.requests.iter_mut().find(|request| request.id == op.id);
    let request = request.ok_or(Reason::RequestNotFound)?;
    if !request.seals.contains(&approval.seal) || u8::try_from(approval.share).is_err() {
        return Err(Reason::Malformed.into());
    }
    if !request.approvals.iter().any(|one| one.seal == approval.seal && one.share == approval.share)
    {
        request.approvals.push(approval);
    }
    next.put_operators(record);
    Ok(done())
}

pub(super) fn use_approval(next: &mut Transition<'_>, op: &proto::UseApproval) -> OpResult {
    let mut record = current(next);
    let shares = take_request(&mut record, &op.id)?.approving_shares(next.view.wrapped_root_keys());
    if shares.is_none_or(|shares| shares.missing() > 0) {
        return Err(Reason::NotApproved.into());
    }
    if op.token_expires_ms > 0 {
        let token = proto::ApprovedToken { id: op.id.clone(), expires_ms: op.token_expires_ms };
        record.approved_tokens.push(token);
    }
    next.put_operators(record);
    Ok(done())
}

pub(super) fn cancel_approval(next: &mut Transition<'_>, op: &proto::CancelApproval) -> OpResult {
    let mut record = current(next);
    take_request(&mut record, &op.id)?;
    next.put_operators(record);
    Ok(done())
}

fn take_request(record: &mut OperatorsRecord, id: &[u8]) -> Result<ApprovalRequest, Reason> {
    let place = record.requests.iter().position(|request| request.id == id);
    Ok(record.requests.remove(place.ok_or(Reason::RequestNotFound)?))
}

/// Returns the record without what has expired.
fn current(next: &Transition<'_>) -> OperatorsRecord {
    let (mut record, now) = (OperatorsRecord::clone(&next.view.operators.record), next.view.clock);
    record.requests.retain(|request| request.expires_ms > now.0);
    record.approved_tokens.retain(|token| token.expires_ms > now.0);
    record
}
