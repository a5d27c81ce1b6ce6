//! The commands that repeat the revocations of another history, and that advise an operator to do so.

use keystead_types::{AccountId, CredentialId, CredentialKind, UnixMillis, UserId};

use super::{OpResult, done, kmip_clients, operators, people};
use crate::cluster_versions::REPEATED_REVOCATIONS_VERSION;
use crate::limits::ROLES_PER_PERSON;
use crate::model::User;
use crate::proto::{self, CredentialLink, LinkKind, PersonRecord, Reason, RevocationRecord};
use crate::salvage::MAX_SPARED;
use crate::transition::Transition;
use crate::view::View;

/// The longest name is that of a person: an issuer and a subject.
const MAX_NAME_BYTES: usize = 2048;
const MAX_SOURCE_BYTES: usize = 4096;
const MAX_ADVISED_SOURCES: usize = 16;

pub(super) fn repeat(next: &mut Transition<'_>, op: &proto::RepeatRevocations) -> OpResult {
    check_version(next.view)?;
    let is_valid = |record: &RevocationRecord| is_well_formed(next.view, record);
    if !op.records.iter().all(is_valid) || !op.people.iter().all(|person| may_copy(op, person)) {
        return Err(Reason::Malformed.into());
    }
    for link in &op.removed {
        remove(next, link);
    }
    for record in &op.records {
        let Some(subject) = &record.subject else { continue };
        let merged = merge(next, subject, record);
        end_sessions_of_user(next, subject, UnixMillis(merged.sessions_valid_after_ms));
        withdraw_approvals(next, subject);
        next.put_revocation(merged);
    }
    for person in &op.people {
        copy_person(next, person);
    }
    Ok(done())
}

fn may_copy(op: &proto::RepeatRevocations, person: &PersonRecord) -> bool {
    let subject = Some(person.link());
    op.records.iter().any(|record| record.subject == subject)
        && person.role_ids.len() <= ROLES_PER_PERSON
        && person.role_ids.iter().all(|id| id.len() <= MAX_NAME_BYTES)
}

/// Records the other history's sign-ins, so that the person can be readmitted by name.
fn copy_person(next: &mut Transition<'_>, person: &PersonRecord) {
    let time = UnixMillis(person.signed_in_ms).min(next.view.clock);
    let mut sign_in = PersonRecord { role_ids: Vec::new(), ..person.clone() };
    people::record_sign_in(next, &sign_in, time);
    for role_id in &person.role_ids {
        sign_in.role_ids = vec![role_id.clone()];
        people::record_sign_in(next, &sign_in, time);
    }
}

fn check_version(view: &View) -> Result<(), Reason> {
    if view.cluster_version() < REPEATED_REVOCATIONS_VERSION {
        return Err(Reason::Malformed);
    }
    Ok(())
}

fn is_well_formed(view: &View, record: &RevocationRecord) -> bool {
    let Some(subject) = &record.subject else { return false };
    let has_valid_scope = match subject.account {
        Some(number) => AccountId::from_number(number).and_then(|id| view.account(id)).is_some(),
        None => matches!(subject.kind(), LinkKind::Credential | LinkKind::PublicKey),
    };
    has_valid_scope
        && LinkKind::try_from(subject.kind).is_ok()
        && (1..=MAX_NAME_BYTES).contains(&subject.name.len())
        && (!record.is_readmitted || subject.kind() == LinkKind::Person)
        && (!record.is_of_removed || subject.kind() == LinkKind::Credential)
}

/// A credential that is gone already is no error, so that the command can be repeated.
fn remove(next: &mut Transition<'_>, link: &CredentialLink) {
    let account = link.account.and_then(AccountId::from_number);
    let Some((account, id)) = account.zip(link.credential_id()) else { return };
    for credential in next.view.find_credentials(Some(account), &id) {
        match credential.kind {
            CredentialKind::Token => next.remove_token(id.as_str()),
            CredentialKind::AccessKey => {
                if let Some(key) = next.view.access_key_by_text(id.as_str()).cloned() {
                    next.remove_access_key(&key);
                }
            }
            CredentialKind::KmipCertificate => {
                let fingerprint = id.fingerprint().map(Vec::from).unwrap_or_default();
                let removal = proto::RemoveKmipClient { account: account.number(), fingerprint };
                let _ = kmip_clients::remove(next, &removal);
            }
            CredentialKind::Session
            | CredentialKind::UserCertificate
            | CredentialKind::OperatorCertificate => {}
        }
    }
}

/// Returns a record that ends all that either history has ended.
fn merge(
    next: &Transition<'_>,
    subject: &CredentialLink,
    theirs: &RevocationRecord,
) -> RevocationRecord {
    let now_ms = next.view.clock.0;
    // Add 1 ms, so that a session that was issued in this millisecond is revoked too.
    let end_of_all_sessions_ms = next.view.session_clock().plus(1).0;
    let mut merged = RevocationRecord { index: next.index(), ..theirs.clone() };
    if subject.kind() == LinkKind::Person && !theirs.is_readmitted {
        // The person may have signed in here meanwhile. A readmission must not bring that back.
        merged.revoked_ms = now_ms;
        merged.sessions_valid_after_ms = end_of_all_sessions_ms;
    } else {
        // New sessions would get a time in the future, and so outlast the next revocation.
        merged.revoked_ms = theirs.revoked_ms.min(now_ms);
        merged.sessions_valid_after_ms = theirs.sessions_valid_after_ms.min(end_of_all_sessions_ms);
    }
    if let Some(ours) = next.view.registry.revocation(subject) {
        merged.revoked_ms = merged.revoked_ms.max(ours.revoked_ms);
        merged.sessions_valid_after_ms =
            merged.sessions_valid_after_ms.max(ours.sessions_valid_after_ms);
        merged.with_descendants |= ours.with_descendants;
        merged.is_readmitted &= ours.is_readmitted;
        merged.is_of_removed &= ours.is_of_removed;
    }
    merged
}

fn end_sessions_of_user(next: &mut Transition<'_>, subject: &CredentialLink, before: UnixMillis) {
    let id = subject.name.parse::<UserId>().ok().filter(|_| subject.kind() == LinkKind::User);
    let Some(user) = id.and_then(|id| next.view.user(&id)) else { return };
    if subject.holds_in(Some(user.account.number())) {
        let user = User {
            sessions_valid_after: user.sessions_valid_after.max(before),
            rights_removed_at: next.index(),
            ..User::clone(user)
        };
        next.put_user(user);
    }
}

/// What an operator has requested or approved does not outlast the operator's certificate.
fn withdraw_approvals(next: &mut Transition<'_>, subject: &CredentialLink) {
    if subject.account.is_some() {
        return;
    }
    let certificates = match subject.kind() {
        LinkKind::PublicKey => next.view.registry.certificates_with_key(&subject.name),
        _ => Vec::from_iter(next.view.certificate(&subject.name)),
    };
    let of_operators = certificates.into_iter().filter(|record| record.account.is_none());
    let names = Vec::from_iter(of_operators.map(|record| record.owner.clone()));
    for name in names {
        operators::withdraw_all_of(next, &name);
    }
}

pub(super) fn change_advice(
    next: &mut Transition<'_>,
    op: &proto::ChangeRevocationAdvice,
) -> OpResult {
    check_version(next.view)?;
    let mut sources = next.view.left_revocations().to_vec();
    sources.retain(|known| !op.removed.contains(known));
    if let Some(added) = &op.added {
        let has_valid_ids = added.spared.len() <= MAX_SPARED
            && added.spared.iter().all(|id| id.parse::<CredentialId>().is_ok());
        if added.source.len() > MAX_SOURCE_BYTES
            || added.member.len() > MAX_NAME_BYTES
            || !has_valid_ids
        {
            return Err(Reason::Malformed.into());
        }
        sources.retain(|known| {
            (known.incarnation, known.last_tenure) != (added.incarnation, added.last_tenure)
        });
        sources.push(added.clone());
        sources.drain(..sources.len().saturating_sub(MAX_ADVISED_SOURCES));
    }
    next.put_revocation_advice(proto::RevocationAdviceRecord { sources });
    Ok(done())
}
