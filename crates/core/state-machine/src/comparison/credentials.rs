//! Compares the revocations of sessions, certificates, users and persons.

use super::findings::Comparison;
use crate::limits::SESSION_REVOCATION_RETENTION_MS;
use crate::proto::{LinkKind, RevocationRecord};
use crate::record_id::RecordId;
use crate::view::View;

impl Comparison<'_> {
    /// The comparisons of access keys and of enrolments report those that a revocation has removed.
    pub(super) fn revoked_credentials(&mut self) {
        let (ours, theirs) = (self.ours, self.theirs);
        for record in ours.revocations_only_in(theirs) {
            let Some(subject) = &record.subject else { continue };
            let id = RecordId::Credential(subject.description());
            if subject.is_temporary() {
                self.sessions_revoked(id);
            } else if record.is_readmitted {
                // The record still refuses the person's earlier sign-ins at the provider.
                self.revoked("credentials", id, "revoked and readmitted");
            } else if !record.is_of_removed {
                let there =
                    if record.with_descendants { "revoked with descendants" } else { "revoked" };
                self.revoked("credentials", id, there);
            }
        }
    }
}

impl View {
    /// Returns the revocations of another history that end more than the revocations of this state.
    pub(crate) fn revocations_only_in<'v>(
        &'v self,
        other: &'v Self,
    ) -> impl Iterator<Item = RevocationRecord> + 'v {
        let records = other.registry.revocations().map(|record| other.at_possible_time(record));
        records.filter(|record| self.lacks_revocation(record))
    }

    /// After a reset of the clock, a revocation can have a time that has not come yet. In another
    /// history, that time would end the replacements of the revoked credentials too.
    pub(crate) fn at_possible_time(&self, record: &RevocationRecord) -> RevocationRecord {
        RevocationRecord { revoked_ms: record.revoked_ms.min(self.clock.0), ..record.clone() }
    }

    fn lacks_revocation(&self, theirs: &RevocationRecord) -> bool {
        let RevocationRecord {
            subject,
            revoked_ms,
            with_descendants,
            is_of_removed,
            // The caller decides what this means.
            is_readmitted: _,
            // These say the same as `revoked_ms`.
            index: _,
            sessions_valid_after_ms: _,
            // It ends nothing.
            author: _,
        } = theirs;
        let Some(subject) = subject else { return false };
        let forgotten_ms = revoked_ms.saturating_add(SESSION_REVOCATION_RETENTION_MS);
        if subject.is_temporary() && forgotten_ms < self.clock.0 {
            return false;
        }
        !self.any_revocation((subject.kind(), subject.account, &subject.name), |ours| {
            let is_as_late = ours.revoked_ms >= *revoked_ms;
            match subject.kind() {
                LinkKind::User | LinkKind::UserName => is_as_late,
                LinkKind::Person => is_as_late || !ours.is_readmitted,
                // The end of an enrolment leaves a user's certificate with the same fingerprint.
                LinkKind::Credential if ours.is_of_removed && !is_of_removed => false,
                LinkKind::Credential | LinkKind::PublicKey => {
                    ours.with_descendants || !with_descendants
                }
            }
        })
    }
}
