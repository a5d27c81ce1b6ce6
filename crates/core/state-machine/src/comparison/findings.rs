//! Collects what a comparison of two histories finds.

use keystead_types::UnixMillis;

use crate::differences::Difference;
use crate::record_id::RecordId;
use crate::view::View;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revocation {
    /// Such as "key" or "grant".
    pub kind: &'static str,
    pub name: String,
    /// What the other history says of it.
    pub there: &'static str,
    /// Code decides by this. The fields above are for display, and give lists their order.
    pub subject: RecordId,
    is_of_sessions: bool,
}

impl Revocation {
    fn new(kind: &'static str, subject: RecordId, there: &'static str) -> Self {
        Self { kind, name: subject.to_string(), there, subject, is_of_sessions: false }
    }

    /// Whether a new incarnation makes up for it, because that ends all sessions.
    pub fn ends_only_sessions(&self) -> bool {
        self.is_of_sessions
    }
}

pub(super) struct Comparison<'v> {
    pub(super) ours: &'v View,
    pub(super) theirs: &'v View,
    pub(super) revocations: Vec<Revocation>,
    pub(super) changes: Vec<Difference>,
}

/// How the two versions of a record compare.
pub(super) struct Likeness {
    /// Whether the fields that decide about access are equal.
    pub(super) same_access: bool,
    /// Whether the other fields that people set are equal.
    pub(super) same_details: bool,
}

impl Comparison<'_> {
    pub(super) fn revoked(&mut self, kind: &'static str, subject: RecordId, there: &'static str) {
        self.revocations.push(Revocation::new(kind, subject, there));
    }

    pub(super) fn sessions_revoked(&mut self, owner: RecordId) {
        let revocation = Revocation::new("sessions", owner, "revoked");
        self.revocations.push(Revocation { is_of_sessions: true, ..revocation });
    }

    /// Notes a record that the other state lacks, unless it is too new to have been there.
    pub(super) fn only_here(&mut self, kind: &'static str, subject: RecordId, created: UnixMillis) {
        // Their replicated clock may have been set back to before the creation.
        if created <= self.theirs.session_clock() {
            self.revoked(kind, subject, "missing");
        }
    }

    pub(super) fn only_there(&mut self, kind: &'static str, subject: RecordId) {
        let name = subject.to_string();
        self.changes.push(Difference { subject, kind, name, in_first: false, in_second: true });
    }

    pub(super) fn changed(&mut self, kind: &'static str, subject: RecordId) {
        let name = subject.to_string();
        self.changes.push(Difference { subject, kind, name, in_first: true, in_second: true });
    }

    pub(super) fn in_both(&mut self, kind: &'static str, subject: RecordId, likeness: Likeness) {
        if !likeness.same_access {
            self.revoked(kind, subject.clone(), "different");
        }
        if !likeness.same_access || !likeness.same_details {
            self.changed(kind, subject);
        }
    }
}
