//! Collects what a comparison of two histories finds.

use std::fmt::Display;

use keystead_types::UnixMillis;

use crate::differences::Difference;
use crate::view::View;

const SESSIONS: &str = "sessions";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revocation {
    /// Such as "key" or "grant".
    pub kind: &'static str,
    pub name: String,
    /// What the other history says of it.
    pub there: &'static str,
}

impl Revocation {
    /// Whether a new incarnation makes up for it, because that ends all sessions.
    pub fn ends_only_sessions(&self) -> bool {
        self.kind == SESSIONS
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
    pub(super) fn revoked(&mut self, kind: &'static str, name: impl Display, there: &'static str) {
        self.revocations.push(Revocation { kind, name: name.to_string(), there });
    }

    pub(super) fn sessions_revoked(&mut self, owner: impl Display) {
        self.revoked(SESSIONS, owner, "revoked");
    }

    /// Notes a record that the other state lacks, unless it is too new to have been there.
    pub(super) fn only_here(
        &mut self,
        kind: &'static str,
        name: impl Display,
        created: UnixMillis,
    ) {
        // Their replicated clock may have been set back to before the creation.
        if created <= self.theirs.session_clock() {
            self.revoked(kind, name, "missing");
        }
    }

    pub(super) fn only_there(&mut self, kind: &'static str, name: impl Display) {
        let name = name.to_string();
        self.changes.push(Difference { kind, name, in_first: false, in_second: true });
    }

    pub(super) fn changed(&mut self, kind: &'static str, name: impl Display) {
        let name = name.to_string();
        self.changes.push(Difference { kind, name, in_first: true, in_second: true });
    }

    pub(super) fn in_both(&mut self, kind: &'static str, name: impl Display, likeness: Likeness) {
        if !likeness.same_access {
            self.revoked(kind, &name, "different");
        }
        if !likeness.same_access || !likeness.same_details {
            self.changed(kind, name);
        }
    }
}
