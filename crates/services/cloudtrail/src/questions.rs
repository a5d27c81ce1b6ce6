//! What members ask each other about their trails. It travels as JSON, also to release 0.3.0, which
//! knows `Search`, `Follow`, `Verify` and `Prove`.

use std::ops::Range;

use keystead_audit_store::{
    ChangeLines, Holdings, Page, Position, Progress, Query, Redaction, Report, Term, TrailFile,
};
use keystead_region::use_source::UsesOf;
use serde::{Deserialize, Serialize};

use crate::account_view::redact;
use crate::counter::Unreported;
use crate::unreported_uses::UnreportedUses;

pub(crate) const UNEXPECTED_ANSWER: &str = "it answered another question";
pub(crate) const NO_ANSWER: &str = "no answer; it may be down or sealed";
pub(crate) const NO_MEMBER: &str = "this node is no member of a cluster yet";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Question {
    Search(Query, Reader),
    Follow(Vec<Vec<Term>>, Option<Position>, Reader),
    Verify(Progress, Vec<String>),
    Prove(String),
    /// Like `Search`, but the member says what it holds instead of what it lacks.
    Find(Query, Reader),
    VerifyInherited(String, Progress),
    /// For a key, as `ACCOUNT/KEY_ID`.
    Counts(String),
    /// Release 0.4.0 refuses this question.
    LastUses(UsesOf),
    Changes(Range<u64>),
    HandOver(Handover),
}

/// `source` is the id of the member that leaves.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Handover {
    Room {
        source: u64,
    },
    /// The heir copies files for a while. With `is_last`, it inherits them once it has all.
    Pull {
        source: u64,
        is_last: bool,
    },
    ListFiles,
    ReadFile(TrailFile, u64),
    Close,
    Reopen,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Reader {
    Operator,
    Account,
}

impl Reader {
    pub fn redaction(self) -> Redaction {
        match self {
            Self::Operator => |line, _| Some(line),
            Self::Account => redact,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Page(Page),
    Lines(Lines),
    Report(Report),
    Proof(Option<String>),
    Found(Page, Holdings),
    Counts(Vec<Unreported>, Holdings),
    LastUses {
        uses: UnreportedUses,
        /// How far the member has read, if records of another process wait to be counted.
        batches: Vec<Unreported>,
        holdings: Holdings,
    },
    Changes(ChangeLines),
    Room {
        has_begun: bool,
        bytes: u64,
    },
    BytesLeft(u64),
    Files(Vec<TrailFile>),
    /// In base64.
    Part(Option<String>),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lines {
    pub lines: Vec<String>,
    pub position: Position,
    pub has_more: bool,
    pub has_skipped: bool,
}
