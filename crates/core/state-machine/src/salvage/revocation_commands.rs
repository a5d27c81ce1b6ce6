//! Turns the plan of a repetition into commands that the cluster's version allows.

use std::collections::BTreeSet;

use keystead_types::{AccountId, CredentialId, CredentialKind, UserId};

use super::repetition::{Cause, Repetition};
use super::revocations::RepetitionPlan;
use crate::cluster_versions::{CREDENTIALS_VERSION, REPEATED_REVOCATIONS_VERSION};
use crate::credentials::Credential;
use crate::proto::command::Operation;
use crate::proto::revoke_credentials::Target;
use crate::proto::{
    CredentialLink, LinkKind, Person, RemoveKmipClient, RepeatRevocations, RevokeCredentials,
};
use crate::view::View;

/// The audit record of a command names all that it ends.
pub const REPETITIONS_PER_COMMAND: usize = 100;

impl Repetition {
    /// Whether this state lacks the account, and so cannot have a revocation in it.
    pub fn lacks_account(&self, ours: &View) -> bool {
        let find = |number| ours.account(AccountId::from_number(number)?);
        self.subject.account.is_some_and(|number| find(number).is_none())
    }
}

impl RepetitionPlan {
    /// Returns the commands for all that `ours` can repeat. Each concerns at most one account.
    pub fn commands(&self, ours: &View, theirs: &View) -> Vec<Operation> {
        let possible = Vec::from_iter(self.repetitions.iter().filter(|it| !it.lacks_account(ours)));
        if ours.cluster_version() >= REPEATED_REVOCATIONS_VERSION {
            let by_account =
                possible.chunk_by(|one, next| one.subject.account == next.subject.account);
            let batches = by_account.flat_map(|all| all.chunks(REPETITIONS_PER_COMMAND));
            return batches.map(|batch| exact_command(batch, theirs)).collect();
        }
        if ours.cluster_version() < CREDENTIALS_VERSION {
            return Vec::new();
        }
        let removals = possible.iter().filter(|one| one.removed.is_some());
        let removed = removals.map(|one| &one.subject).collect();
        let earlier_version = EarlierVersion { ours, theirs, removed };
        possible.iter().filter_map(|one| earlier_version.command(one)).collect()
    }
}

fn exact_command(repetitions: &[&Repetition], theirs: &View) -> Operation {
    let persons = repetitions.iter().filter(|one| one.subject.kind() == LinkKind::Person);
    let removed = repetitions.iter().filter_map(|one| one.removed.as_ref());
    Operation::RepeatRevocations(RepeatRevocations {
        records: repetitions.iter().filter_map(|one| one.record.clone()).collect(),
        removed: removed.map(Credential::link).collect(),
        people: persons.filter_map(|one| theirs.people.get(&one.subject).cloned()).collect(),
    })
}

/// Cluster version 13 has only ordinary revocations, which take effect as of now.
struct EarlierVersion<'p> {
    ours: &'p View,
    theirs: &'p View,
    removed: BTreeSet<&'p CredentialLink>,
}

impl EarlierVersion<'_> {
    /// Returns nothing if the command would end a credential that must stay.
    fn command(&self, repetition: &Repetition) -> Option<Operation> {
        let Repetition { subject, cause, removed, record } = repetition;
        let is_enrolment =
            removed.as_ref().is_some_and(|it| it.kind == CredentialKind::KmipCertificate);
        let fingerprint =
            || subject.name.parse::<CredentialId>().ok()?.fingerprint().map(Vec::from);
        if is_enrolment && *cause == Cause::Deleted {
            let removal =
                RemoveKmipClient { account: subject.account?, fingerprint: fingerprint()? };
            return Some(Operation::RemoveKmipClient(removal));
        }
        let is_of_removed = record.as_ref().is_some_and(|record| record.is_of_removed);
        let mut command = RevokeCredentials {
            account: subject.account,
            // An operator's command would revoke the certificate of an enrolment too.
            is_by_operator: !(is_enrolment && is_of_removed),
            with_sessions: record.as_ref().is_some_and(|record| record.with_descendants),
            ..Default::default()
        };
        command.target = Some(match subject.kind() {
            LinkKind::Credential => Target::CredentialId(subject.name.clone()),
            LinkKind::PublicKey => {
                command.public_key_sha256 = fingerprint()?;
                Target::CredentialId(subject.name.clone())
            }
            LinkKind::User => {
                command.spared = self.access_keys_that_stay(subject)?;
                Target::User(subject.name.clone())
            }
            LinkKind::Person if *cause == Cause::Revoked => {
                let (issuer, subject) = subject.name.split_once(' ')?;
                Target::Person(Person { issuer: issuer.to_owned(), subject: subject.to_owned() })
            }
            // A name is revoked with its user.
            LinkKind::Person | LinkKind::UserName => return None,
        });
        let ended = self.ours.plan_revocation(&command).ok()?.ended;
        let is_exact = ended.iter().all(|credential| self.may_end(credential));
        is_exact.then_some(Operation::RevokeCredentials(command))
    }

    fn access_keys_that_stay(&self, user: &CredentialLink) -> Option<Vec<String>> {
        let account = AccountId::from_number(user.account?)?;
        let id: UserId = user.name.parse().ok()?;
        let ids = self.ours.access_keys_of(account, Some(&id)).map(|key| key.id.to_string());
        let stays = |id: &String| {
            !self.removed.contains(&CredentialLink::credential(user.account, id.as_str()))
        };
        Some(ids.filter(stays).collect())
    }

    fn may_end(&self, credential: &Credential) -> bool {
        match credential.kind {
            CredentialKind::AccessKey | CredentialKind::KmipCertificate => {
                self.removed.contains(&credential.link())
            }
            CredentialKind::Session | CredentialKind::Token => {
                self.theirs.tokens.live(credential.id.as_str(), self.theirs.clock).is_none()
            }
            CredentialKind::UserCertificate | CredentialKind::OperatorCertificate => {
                self.ours.certificate(credential.id.as_str()).is_some_and(|record| {
                    self.theirs.is_record_revoked(record) || self.ours.is_record_revoked(record)
                })
            }
        }
    }
}
