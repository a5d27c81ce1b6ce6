//! Takes the credentials that the operator wants to keep out of the plan of a repetition.
//!
//! A descendant stays only if it would end for the same reason as its spared ancestor. Otherwise,
//! sparing the root's access key would spare every leaked access key that the root has once made.

use std::collections::BTreeMap;

use keystead_types::CredentialId;

use super::repetition::{Cause, Origins, Repetition};
use crate::credentials::Credential;
use crate::proto::{CredentialLink, RevocationRecord};
use crate::view::View;

/// How many ids an operator can name.
pub const MAX_SPARED: usize = 100;

pub(super) struct Sparing<'p> {
    pub ours: &'p View,
    pub theirs: &'p View,
    pub origins: &'p Origins,
    pub chosen: &'p [CredentialId],
}

impl Sparing<'_> {
    /// Removes the repetitions that would end a spared credential, and returns those credentials.
    pub fn take_from(&self, found: &mut BTreeMap<CredentialLink, Repetition>) -> Vec<Credential> {
        let mut spared = Vec::new();
        found.retain(|_, repetition| {
            if !self.spares(repetition) {
                return true;
            }
            spared.extend(repetition.removed.take());
            // The revocation of a user's certificate with the same fingerprint does not end an enrolment.
            repetition.record.as_ref().is_some_and(|record| !record.is_of_removed)
        });
        spared
    }

    fn is_chosen(&self, link: &CredentialLink) -> bool {
        self.chosen.iter().any(|id| id.as_str() == link.name)
    }

    fn spares(&self, repetition: &Repetition) -> bool {
        let own = &repetition.subject;
        if !repetition.removed.as_ref().is_some_and(Credential::can_be_kept) {
            return false;
        }
        if self.is_chosen(own) {
            return true;
        }
        let ancestors = self.ours.registry.ancestors(own);
        let is_spared_maker = |link: &CredentialLink| link.is_access_key() && self.is_chosen(link);
        let Some(position) = ancestors.iter().rposition(is_spared_maker) else { return false };
        let of_maker = self.theirs.registry.revocation(&ancestors[position]);
        let of_maker = of_maker.map(|record| self.theirs.at_possible_time(record));
        let is_of_maker = |record: &RevocationRecord| {
            of_maker
                .as_ref()
                .is_some_and(|it| (it.index, it.revoked_ms) == (record.index, record.revoked_ms))
        };
        let has_own_reason = match repetition.cause {
            Cause::Descendant => false,
            _ => !repetition.record.as_ref().is_some_and(is_of_maker),
        };
        let ends_descendants = |link: &CredentialLink| {
            self.is_key_of_revoked_user(link)
                || self.origins.find(link).is_some_and(|record| !is_of_maker(record))
        };
        !has_own_reason
            && !self.is_key_of_revoked_user(own)
            && !ancestors[position + 1..].iter().any(ends_descendants)
    }

    fn is_key_of_revoked_user(&self, link: &CredentialLink) -> bool {
        let user = self.ours.access_key_by_text(&link.name).and_then(|key| key.user);
        user.is_some_and(|id| self.origins.of_user(link.account, &id.to_string()).is_some())
    }
}
