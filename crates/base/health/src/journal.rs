//! Decides when the log speaks of a finding.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::condition::Severity;
use crate::finding::{Finding, Identity};

/// A restart or an election is over by then.
const FIRST_REMINDER: Duration = Duration::from_secs(5 * 60);
const CRITICAL_REMINDER: Duration = Duration::from_secs(60 * 60);
const WARNING_REMINDER: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Began,
    Lasts,
    Ended,
}

/// The findings of a node, each with the time of its next reminder.
#[derive(Default)]
pub struct Journal(BTreeMap<Identity, (Finding, Instant)>);

impl Journal {
    /// Takes the current findings, and returns what the log should say.
    pub fn update(&mut self, current: &[Finding], now: Instant) -> Vec<(Change, Finding)> {
        let mut former = std::mem::take(&mut self.0);
        let mut changes = Vec::new();
        let distinct = BTreeMap::from_iter(current.iter().map(|one| (one.identity(), one)));
        for (identity, finding) in distinct {
            let (change, due) = match former.remove(&identity) {
                None => (Some(Change::Began), now + FIRST_REMINDER),
                Some((old, due)) if now < due && finding.severity <= old.severity => (None, due),
                Some((_, due)) => match finding.severity {
                    Severity::Advice => (None, due),
                    Severity::Warning => (Some(Change::Lasts), now + WARNING_REMINDER),
                    Severity::Critical => (Some(Change::Lasts), now + CRITICAL_REMINDER),
                },
            };
            changes.extend(change.map(|change| (change, finding.clone())));
            self.0.insert(identity, (finding.clone(), due));
        }
        changes.extend(former.into_values().map(|(finding, _)| (Change::Ended, finding)));
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::list::Condition;

    #[test]
    fn a_finding_begins_is_recalled_by_its_severity_and_ends() {
        let (mut journal, start) = (Journal::default(), Instant::now());
        for (minute, severity, expected) in [
            (0, Some(Severity::Warning), Some(Change::Began)),
            (4, Some(Severity::Warning), None),
            (5, Some(Severity::Warning), Some(Change::Lasts)),
            (100, Some(Severity::Warning), None),
            (101, Some(Severity::Critical), Some(Change::Lasts)),
            (160, Some(Severity::Critical), None),
            (161, Some(Severity::Critical), Some(Change::Lasts)),
            (9000, Some(Severity::Advice), None),
            (9001, None, Some(Change::Ended)),
            (9002, None, None),
        ] {
            let found = severity.map(|it| Finding::of(Condition::DiskLow).with_severity(it));
            let said = journal.update(found.as_slice(), start + Duration::from_secs(minute * 60));
            assert_eq!(said.first().map(|(change, _)| *change), expected, "minute {minute}");
        }
    }
}
