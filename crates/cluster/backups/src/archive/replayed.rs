//! The result of reading one history of an archive.

use std::fmt;

use keystead_state_machine::View;
use keystead_state_machine::proto::Tenure;
use keystead_types::UnixMillis;

#[derive(Default)]
pub struct Replayed {
    /// The state at the end of the history; `None` if it has no base that can be read.
    pub end: Option<View>,
    /// Whether `end` is the exact state at the last file of the history. Findings about files that it
    /// does not need leave this true.
    pub is_complete: bool,
    /// The tenure of the history's last change, if that is proven. The last file may prove it even if
    /// earlier ones are lost.
    pub last_tenure: Option<Tenure>,
    /// The state at the time that was asked for, if the history goes on.
    pub stop: Option<Stop>,
    /// If later files are under a root key from after `root-key rotate`: the ids of the seals that open them.
    pub needed_seals: Vec<String>,
    pub begins_at: UnixMillis,
    pub term: u64,
    pub findings: Vec<Finding>,
    /// Periods of which the archive has the result, but not the single changes and their audit records.
    pub gaps: Vec<(UnixMillis, UnixMillis)>,
}

pub struct Stop {
    pub view: View,
    /// Whether no file that this state needs is missing or unreadable.
    pub is_complete: bool,
}

/// A fault of the archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// A path, or a range of log entries.
    pub subject: String,
    pub problem: String,
}

impl Replayed {
    /// Whether this history has all changes of `other`, or an operator has decided against them.
    pub(super) fn supersedes(&self, other: &Self) -> bool {
        let Some(own) = self.end.as_ref().map(View::lineage) else { return false };
        let Some(last) = &other.last_tenure else { return false };
        // An incomplete state may lack changes that its lineage names.
        own.has_abandoned(last) || (self.is_complete && own.includes(last))
    }

    pub(super) fn report(&mut self, subject: impl ToString, problem: impl ToString) {
        let finding = Finding { subject: subject.to_string(), problem: problem.to_string() };
        if self.findings.last() != Some(&finding) {
            self.findings.push(finding);
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.subject, self.problem)
    }
}
