//! What an answer may lack, and how that is said.

use std::collections::BTreeSet;

use keystead_audit_store::{Acknowledgement, Gap};
use serde_json::{Value, json};

#[derive(Debug, Clone, Default)]
pub struct Coverage {
    gaps: Vec<Gap>,
    /// The reasons that have no period, such as a member that is down.
    failures: BTreeSet<String>,
    /// Sentences that say whom a name in the question has selected.
    pub selections: BTreeSet<String>,
    /// The id of the person whom the question has selected.
    pub person: Option<String>,
    /// Whether the question named a start. Without one, it is about what the trail keeps.
    pub(crate) has_start: bool,
}

impl Coverage {
    pub fn add_failure(&mut self, sentence: String) {
        self.failures.insert(sentence);
    }

    pub(crate) fn add_gaps(&mut self, gaps: impl IntoIterator<Item = Gap>) {
        self.gaps.extend(gaps);
        Gap::merge_for_answer(&mut self.gaps);
    }

    /// Adds the coverage of a further question that the answer needed.
    pub fn add(&mut self, other: Self) {
        self.add_gaps(other.gaps);
        self.failures.extend(other.failures);
        self.selections.extend(other.selections);
        self.person = self.person.take().or(other.person);
    }

    /// Whether nothing at all is missing. Only then may an answer say that something did not happen.
    pub fn is_whole(&self) -> bool {
        self.gaps.is_empty() && self.failures.is_empty()
    }

    /// Whether the answer has all that the question can expect. Nobody expects the records of an
    /// acknowledged gap.
    pub fn is_complete(&self) -> bool {
        self.failures.is_empty() && self.gaps.iter().all(|gap| self.is_expected(gap))
    }

    fn is_expected(&self, gap: &Gap) -> bool {
        gap.acknowledgement.is_some() || (gap.is_expired && !self.has_start)
    }

    pub fn sentences(&self) -> Vec<String> {
        self.failures.iter().cloned().chain(self.gaps.iter().map(Gap::to_string)).collect()
    }

    /// Adds the field `Gaps` to an answer in JSON, unless there is none. `null` is an open end.
    pub fn add_to(&self, answer: &mut Value) {
        let failures = self
            .failures
            .iter()
            .map(|cause| json!({ "Since": null, "Until": null, "Cause": cause, "Expired": false }));
        let gaps = self.gaps.iter().map(gap_to_json);
        if !self.is_whole() {
            answer["Gaps"] = failures.chain(gaps).collect();
        }
    }
}

/// Returns a gap as the field `Gaps` of an answer has it.
pub fn gap_to_json(gap: &Gap) -> Value {
    let [since, until] = gap.times();
    let mut object = json!({
        "Since": since,
        "Until": until,
        "Cause": gap.cause,
        "Expired": gap.is_expired,
        "Member": Some(&gap.member).filter(|name| !name.is_empty()),
        "Log": gap.log,
    });
    if let Some(Acknowledgement { time, operator, reason }) = &gap.acknowledgement {
        object["Acknowledged"] = json!({ "By": operator, "Time": time, "Reason": reason });
    }
    object
}
