//! The parts of a plan that repeats the revocations of another history.

use std::collections::BTreeMap;

use crate::credentials::Credential;
use crate::proto::{CredentialLink, LinkKind, RevocationRecord};

#[derive(Debug, Clone)]
pub struct Repetition {
    pub subject: CredentialLink,
    pub cause: Cause,
    /// The access key, the token or the enrolment that is removed, if any.
    pub removed: Option<Credential>,
    /// A deletion leaves no record.
    pub(super) record: Option<RevocationRecord>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    Revoked,
    /// The person may sign in, but the earlier sessions must not return.
    RevokedAndReadmitted,
    Deleted,
    /// The other history never had the credential, but has revoked what it stems from.
    Descendant,
}

/// Records by the kind and the name of their subjects.
#[derive(Debug, Clone, Default)]
pub(super) struct Origins(BTreeMap<(LinkKind, String), Vec<RevocationRecord>>);

impl Origins {
    pub(super) fn add(&mut self, subject: &CredentialLink, record: &RevocationRecord) {
        let record = RevocationRecord { subject: Some(subject.clone()), ..record.clone() };
        self.0.entry((subject.kind(), subject.name.clone())).or_default().push(record);
    }

    pub(super) fn find(&self, link: &CredentialLink) -> Option<&RevocationRecord> {
        let records = self.0.get(&(link.kind(), link.name.clone()))?;
        let holds = |subject: &CredentialLink| subject.holds_in(link.account);
        records.iter().find(|record| record.subject.as_ref().is_some_and(holds))
    }

    pub(super) fn of_user(&self, account: Option<u64>, id: &str) -> Option<&RevocationRecord> {
        self.find(&CredentialLink::new(LinkKind::User, account, id))
    }
}
