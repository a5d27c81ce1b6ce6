//! The commands that revoke credentials and readmit persons.

use keystead_types::{CredentialKind, UnixMillis, UserId};

use super::{OpResult, Refusal, done, kmip_clients, operators};
use crate::cluster_versions::SPARING_VERSION;
use crate::credentials::{Credential, RevocationPlan};
use crate::limits::{REVOCATIONS_PER_ACCOUNT, SESSION_REVOCATION_RETENTION_MS};
use crate::model::User;
use crate::proto::command::Operation;
use crate::proto::{self, Command, CredentialLink, LinkKind, Reason, RevocationRecord};
use crate::rows::name_hash;
use crate::transition::Transition;
use crate::view::View;

const FORGOTTEN_PER_COMMAND: usize = 2000;

/// Refuses a command whose author was revoked after it was authorised, and one that would bring a
/// revoked credential back.
pub(super) fn check(view: &View, command: &Command, operation: &Operation) -> Result<(), Refusal> {
    for link in &command.author_links {
        let subject = (link.kind(), link.account, link.name.as_str());
        // Nothing authorises the command of an operator again.
        if link.account.is_none() && view.any_revocation(subject, |_| true) {
            return Err(Reason::CredentialRevoked.into());
        }
        let is_deleted = link.kind() == LinkKind::User && user_of(view, link).is_none();
        if is_deleted || view.any_revocation(subject, |record| record.index > command.authorised_at)
        {
            return Err(Refusal::Stale);
        }
    }
    if view.cluster_version() >= SPARING_VERSION && is_person_revoked_in_chain(view, command) {
        return Err(Refusal::Stale);
    }
    match operation.made_credential() {
        Some(made) if view.is_barred(&made) => Err(Reason::CredentialRevoked.into()),
        _ => Ok(()),
    }
}

/// A person's link has the account of the sign-in, but a chain of sessions may have led to others.
fn is_person_revoked_in_chain(view: &View, command: &Command) -> bool {
    let [person, sessions @ ..] = &command.author_links[..] else { return false };
    let is_revoked_in_account_of = |session: &CredentialLink| {
        let subject = (LinkKind::Person, session.account, person.name.as_str());
        view.any_revocation(subject, |record| record.index > command.authorised_at)
    };
    person.kind() == LinkKind::Person && sessions.iter().any(is_revoked_in_account_of)
}

pub(super) fn revoke(
    next: &mut Transition<'_>,
    command: &Command,
    op: &proto::RevokeCredentials,
) -> OpResult {
    let plan = next.view.plan_revocation(op)?;
    let has_share = !op.is_by_operator && next.view.cluster_version() >= SPARING_VERSION;
    let author = if has_share { author_of(next.view, command) } else { 0 };
    let lacks_room = |subject: &CredentialLink| {
        next.view.registry.revocation(subject).is_none()
            && !has_room(next.view, subject, author, REVOCATIONS_PER_ACCOUNT)
    };
    if !op.is_by_operator && plan.subjects.iter().any(lacks_room) {
        return Err(Reason::RevocationLimit.into());
    }
    // The plan has the stored descendants. Only sessions are judged by the record.
    carry_out(next, plan, op.with_descendants || op.with_sessions, author);
    Ok(done())
}

/// An author never holds more revocations than there is room left for all others.
fn has_room(view: &View, subject: &CredentialLink, author: u64, limit: usize) -> bool {
    let own = view.registry.revocation_count_of(author, subject);
    view.registry.revocation_count(subject) + own < limit
}

/// Returns a hash of the person, user, root or role with whom the author's chain of credentials began.
/// Callers can make sessions and access keys at will, so those have no shares of their own.
fn author_of(view: &View, command: &Command) -> u64 {
    let links = &command.author_links;
    let named = links.iter().find(|link| matches!(link.kind(), LinkKind::Person | LinkKind::User));
    let name = match (named, view.access_key_by_text(&command.access_key_id)) {
        (Some(link), _) => link.name.clone(),
        (None, Some(key)) => key.user.map_or(key.account.to_string(), |id| id.to_string()),
        (None, None) => {
            let public_key = links.iter().find(|link| link.kind() == LinkKind::PublicKey);
            public_key.map_or(&command.principal, |link| &link.name).clone()
        }
    };
    let hash = u128::from_be_bytes(name_hash(&name));
    u64::try_from(hash >> 64).unwrap_or_default().max(1)
}

fn carry_out(next: &mut Transition<'_>, plan: RevocationPlan, with_descendants: bool, author: u64) {
    // Add 1 ms, so that a session that was issued in this millisecond is revoked too.
    let (sessions_valid_after, index) = (next.view.session_clock().plus(1), next.index());
    let record_of = |view: &View, subject: CredentialLink, is_of_removed| RevocationRecord {
        with_descendants: with_descendants
            || view.registry.revocation(&subject).is_some_and(|earlier| earlier.with_descendants),
        subject: Some(subject),
        revoked_ms: view.clock.0,
        index,
        sessions_valid_after_ms: sessions_valid_after.0,
        is_readmitted: false,
        is_of_removed,
        author,
    };
    for credential in &plan.ended {
        let subject = credential.link();
        // Nothing works for want of such a record, so these leave half of the room to the others.
        let has_room = has_room(next.view, &subject, author, REVOCATIONS_PER_ACCOUNT / 2);
        if credential.kind == CredentialKind::Token {
            next.remove_token(credential.id.as_str());
        } else if credential.kind == CredentialKind::OperatorCertificate {
            operators::withdraw_all_of(next, &credential.owner);
        } else if remove(next, credential).is_some() && has_room {
            let record = record_of(next.view, subject, true);
            next.put_revocation(record);
        }
    }
    for subject in plan.subjects {
        if let Some(user) = user_of(next.view, &subject).cloned() {
            next.put_user(User { sessions_valid_after, rights_removed_at: index, ..user });
        }
        let record = record_of(next.view, subject, false);
        next.put_revocation(record);
    }
}

/// Removes an access key or an enrolment. Returns `None` for any other credential.
fn remove(next: &mut Transition<'_>, credential: &Credential) -> Option<()> {
    match credential.kind {
        CredentialKind::AccessKey => {
            let key = next.view.access_key_by_text(credential.id.as_str())?.clone();
            next.remove_access_key(&key);
        }
        CredentialKind::KmipCertificate => {
            let (account, fingerprint) =
                (credential.account?.number(), credential.id.fingerprint()?.to_vec());
            kmip_clients::remove(next, &proto::RemoveKmipClient { account, fingerprint }).ok()?;
        }
        _ => return None,
    }
    Some(())
}

fn user_of<'v>(view: &'v View, link: &CredentialLink) -> Option<&'v User> {
    let user: &User = view.user(&link.name.parse::<UserId>().ok()?)?;
    (link.kind() == LinkKind::User && link.account == Some(user.account.number())).then_some(user)
}

/// The record stays, because the person's earlier sessions must not return.
pub(super) fn readmit(next: &mut Transition<'_>, op: &proto::ReadmitPerson) -> OpResult {
    let person = op.person.as_ref().ok_or(Reason::Malformed)?.link(op.account)?;
    let record = next.view.registry.revocation(&person).filter(|record| !record.is_readmitted);
    let record = RevocationRecord::clone(record.ok_or(Reason::PersonNotRevoked)?);
    next.put_revocation(RevocationRecord { is_readmitted: true, ..record });
    Ok(done())
}

/// Forgets expired certificates, and the revocations of sessions that have certainly expired.
pub(super) fn forget_expired(next: &mut Transition<'_>, operation: &Operation) {
    // An idle cluster has the first of these, and a busy one has the second.
    if !matches!(operation, Operation::Tick(_) | Operation::RecordKeyUses(_)) {
        return;
    }
    let (before, now) = (next.view.registry.clone(), next.view.certain_clock());
    let sessions = before.revoked_sessions.range(..).take(FORGOTTEN_PER_COMMAND);
    let is_old = |time_ms: u64, age_ms: u64| time_ms.saturating_add(age_ms) < now.0;
    for (_, session) in
        sessions.take_while(|entry| is_old(entry.0, SESSION_REVOCATION_RETENTION_MS))
    {
        next.remove_revocation(session);
    }
    let certificates = before.certificates_by_expiry.range(..).take(FORGOTTEN_PER_COMMAND);
    for (_, fingerprint) in certificates.take_while(|entry| is_old(entry.0, UnixMillis::DAY_MS)) {
        next.remove_certificate(fingerprint);
    }
}
