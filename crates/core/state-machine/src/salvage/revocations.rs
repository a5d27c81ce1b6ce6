//! Finds the revocations of credentials that another history has certainly made, and this one lacks.
//!
//! There are two proofs: the record of a revocation, or the absence of a credential that is older than
//! the last change which both histories share. Without a proof, a difference is only listed.

use std::collections::BTreeMap;

use keystead_types::{AccountId, CredentialId, CredentialKind};

use super::repetition::{Cause, Origins, Repetition};
use super::sparing::Sparing;
use crate::credentials::Credential;
use crate::proto::{CredentialLink, LinkKind, RevocationRecord, Tenure};
use crate::view::View;

/// What must end here, so that nothing works that the other history has revoked.
#[derive(Debug, Clone, Default)]
pub struct RepetitionPlan {
    /// In the order in which to repeat them.
    pub repetitions: Vec<Repetition>,
    /// The credentials that stay, although they stem from something that ends.
    pub kept: Vec<KeptCredential>,
    /// What would end, if the operator had not chosen to keep it or one of its ancestors.
    pub spared: Vec<Credential>,
    /// The ids that the operator has chosen to keep.
    chosen: Vec<CredentialId>,
    /// The revocations whose descendants end.
    origins: Origins,
}

impl RepetitionPlan {
    /// Returns the stored credentials that end, and the known certificates of users that do.
    pub fn ended_credentials(&self, ours: &View, theirs: &View) -> Vec<Credential> {
        let mut ended =
            Vec::from_iter(self.repetitions.iter().filter_map(|one| one.removed.clone()));
        let is_revoked_there = |credential: &Credential| {
            let record = ours.certificate(credential.id.as_str());
            record.is_some_and(|record| theirs.is_record_revoked(record))
        };
        for account in ours.accounts() {
            let kind = Some(CredentialKind::UserCertificate);
            let certificates = ours.credentials(Some(account.id), None, kind, None);
            ended.extend(certificates.filter(is_revoked_there));
        }
        ended
    }

    /// Returns the persons who cannot sign in afterwards.
    pub fn revoked_persons(&self) -> impl Iterator<Item = &CredentialLink> {
        let revoked = self.repetitions.iter().filter(|one| one.cause == Cause::Revoked);
        revoked.map(|one| &one.subject).filter(|subject| subject.kind() == LinkKind::Person)
    }
}

#[derive(Debug, Clone)]
pub struct KeptCredential {
    pub credential: Credential,
    /// Otherwise its maker ends without descendants, or was let in again before it was made.
    pub is_in_other_history: bool,
}

impl View {
    /// Plans how to repeat the revocations of credentials that `other` has and this state lacks.
    pub fn plan_repetition(&self, other: &Self) -> RepetitionPlan {
        self.plan_repetition_sparing(other, &[])
    }

    /// Like [`Self::plan_repetition`], but these access keys and enrolments stay with their descendants.
    pub fn plan_repetition_sparing(&self, other: &Self, chosen: &[CredentialId]) -> RepetitionPlan {
        Planner::new(self, other, Origins::default()).finish(chosen)
    }

    /// Returns what is left after `earlier` was carried out. That includes the credentials which were
    /// made between that plan and the end of their makers.
    pub fn plan_rest_of_repetition(
        &self,
        other: &Self,
        earlier: &RepetitionPlan,
    ) -> RepetitionPlan {
        Planner::new(self, other, earlier.origins.clone()).finish(&earlier.chosen)
    }
}

struct Planner<'v> {
    ours: &'v View,
    theirs: &'v View,
    /// The last change that both histories have, if their lineages show it.
    last_common: Option<Tenure>,
    origins: Origins,
    found: BTreeMap<CredentialLink, Repetition>,
}

impl<'v> Planner<'v> {
    fn new(ours: &'v View, theirs: &'v View, origins: Origins) -> Self {
        let last_common = ours.lineage().tenures().rev().find_map(|own| {
            let other = theirs.lineage().tenures().find(|other| other.id == own.id)?;
            Some(if own.last_change < other.last_change { *own } else { *other })
        });
        Self { ours, theirs, last_common, origins, found: BTreeMap::new() }
    }

    fn finish(mut self, chosen: &[CredentialId]) -> RepetitionPlan {
        self.add_records();
        let stored = self.access_keys_and_enrolments();
        for credential in &stored {
            self.add_if_ended_there(credential);
        }
        for credential in &stored {
            if !self.is_removed(credential) && self.stems_from_revoked(credential) {
                self.add_descendant(credential);
            }
        }
        let sparing =
            Sparing { ours: self.ours, theirs: self.theirs, origins: &self.origins, chosen };
        let spared = sparing.take_from(&mut self.found);
        let others =
            stored.iter().filter(|credential| spared.iter().all(|it| it.id != credential.id));
        let kept = others.filter_map(|credential| self.describe_if_kept(credential));
        let kept = kept.collect();
        let mut repetitions = Vec::from_iter(self.found.into_values());
        // After an interruption, a revocation that is here would hide its descendants from the next plan.
        repetitions.sort_by_key(|one| (one.cause != Cause::Descendant, one.subject.account));
        RepetitionPlan { repetitions, kept, spared, chosen: chosen.to_vec(), origins: self.origins }
    }

    fn add_records(&mut self) {
        for record in self.ours.revocations_only_in(self.theirs) {
            let Some(subject) = &record.subject else { continue };
            if record.with_descendants {
                self.origins.add(subject, &record);
            }
            let id = subject.credential_id();
            let account = subject.account.and_then(AccountId::from_number);
            let stored = id.iter().flat_map(|id| self.ours.find_credentials(account, id));
            // The record of a certificate says nothing about an enrolment with the same fingerprint.
            let removed =
                Vec::from_iter(stored).into_iter().find(|credential| match credential.kind {
                    CredentialKind::Token | CredentialKind::AccessKey => true,
                    CredentialKind::KmipCertificate => {
                        account.is_some() && !self.is_in_other_history(credential)
                    }
                    _ => false,
                });
            // Nobody can add an access key again, so the record of one that is not here is useless.
            let is_of_certificate = id.is_some_and(|id| id.fingerprint().is_some());
            if record.is_of_removed && removed.is_none() && !is_of_certificate {
                continue;
            }
            let cause =
                if record.is_readmitted { Cause::RevokedAndReadmitted } else { Cause::Revoked };
            let repetition = Repetition {
                subject: subject.clone(),
                cause,
                removed,
                record: Some(record.clone()),
            };
            self.found.insert(subject.clone(), repetition);
        }
    }

    /// Tokens are left out, because they stop working with what they stem from.
    fn access_keys_and_enrolments(&self) -> Vec<Credential> {
        let mut stored = Vec::new();
        for account in self.ours.accounts() {
            for kind in [CredentialKind::AccessKey, CredentialKind::KmipCertificate] {
                stored.extend(self.ours.credentials(Some(account.id), None, Some(kind), None));
            }
        }
        stored
    }

    fn is_in_other_history(&self, credential: &Credential) -> bool {
        let same_id = self.theirs.find_credentials(credential.account, &credential.id);
        same_id.iter().any(|other| other.kind == credential.kind)
    }

    fn is_removed(&self, credential: &Credential) -> bool {
        self.found.get(&credential.link()).is_some_and(|one| one.removed.is_some())
    }

    /// Adds a credential that has ended there without a record of its own.
    fn add_if_ended_there(&mut self, credential: &Credential) {
        if self.is_in_other_history(credential) {
            return;
        }
        let link = credential.link();
        // The revocation of a user means the access keys of that time, and not their replacements.
        let of_user = self.origins.of_user(link.account, &credential.owner);
        let of_user = of_user.filter(|record| credential.created.0 <= record.revoked_ms).cloned();
        if let Some(record) = &of_user {
            self.origins.add(&link, record);
        }
        if self.is_removed(credential) {
            return;
        }
        if self.was_in_both_histories(credential) {
            self.add_removal(credential, Cause::Deleted, None);
        } else if of_user.is_some() {
            self.add_descendant(credential);
        }
    }

    fn was_in_both_histories(&self, credential: &Credential) -> bool {
        let Some(last_common) = self.last_common else { return false };
        if let Some(key) = self.ours.access_key_by_text(credential.id.as_str()) {
            return key.version <= last_common.last_change;
        }
        // An enrolment has no log index, and the clock may have stood still or have been set back.
        let created_ms = credential.created.plus(self.ours.clock_set_back_ms()).0;
        let enrolment = credential.account.zip(credential.id.fingerprint());
        let was_removed_there = enrolment.is_some_and(|(account, fingerprint)| {
            self.theirs.had_kmip_client(account, fingerprint)
        });
        created_ms < last_common.last_change_ms
            || (created_ms == last_common.last_change_ms && was_removed_there)
    }

    /// Names a person once for each account on the way to the credential, because each can revoke.
    fn ancestors_of(&self, credential: &Credential) -> Vec<CredentialLink> {
        let link = credential.link();
        let mut ancestors = Vec::new();
        for ancestor in self.ours.registry.ancestors(&link) {
            if ancestor.kind() != LinkKind::Person {
                ancestors.push(ancestor.clone());
                continue;
            }
            for account in self.ours.registry.accounts_of_chain(&link) {
                ancestors.push(CredentialLink { account: Some(account), ..ancestor.clone() });
            }
        }
        ancestors
    }

    /// Whether the other history's revocations would have ended or prevented this credential.
    fn stems_from_revoked(&self, credential: &Credential) -> bool {
        if self.is_in_other_history(credential) {
            return false;
        }
        for ancestor in self.ancestors_of(credential).iter().rev() {
            // The other history has spared this access key, and so all that it makes.
            if self.theirs.access_key_by_text(&ancestor.name).is_some() {
                return false;
            }
            let is_revoked = match self.origins.find(ancestor) {
                Some(record) if record.is_readmitted || ancestor.kind() == LinkKind::User => {
                    credential.created.0 <= record.revoked_ms
                }
                Some(_) => true,
                None => self.is_certificate_of_revoked_user(ancestor),
            };
            if is_revoked {
                return true;
            }
        }
        false
    }

    /// A certificate that the other history has never seen has no record there.
    fn is_certificate_of_revoked_user(&self, link: &CredentialLink) -> bool {
        self.ours.certificate(&link.name).is_some_and(|certificate| {
            let of_user = self.origins.of_user(certificate.account, &certificate.owner);
            of_user.is_some_and(|record| certificate.begins_ms <= record.revoked_ms)
        })
    }

    fn add_descendant(&mut self, credential: &Credential) {
        let record = RevocationRecord {
            subject: Some(credential.link()),
            revoked_ms: self.ours.clock.0,
            with_descendants: true,
            is_of_removed: true,
            ..Default::default()
        };
        self.add_removal(credential, Cause::Descendant, Some(record));
    }

    fn add_removal(
        &mut self,
        credential: &Credential,
        cause: Cause,
        record: Option<RevocationRecord>,
    ) {
        let subject = credential.link();
        let repetition = Repetition { subject: subject.clone(), cause, removed: None, record };
        self.found.entry(subject).or_insert(repetition).removed = Some(credential.clone());
    }

    fn describe_if_kept(&self, credential: &Credential) -> Option<KeptCredential> {
        let ancestors = self.ancestors_of(credential);
        let ends = |link| self.found.contains_key(link) || self.origins.find(link).is_some();
        (!self.is_removed(credential) && ancestors.iter().any(ends)).then(|| KeptCredential {
            credential: credential.clone(),
            is_in_other_history: self.is_in_other_history(credential),
        })
    }
}
