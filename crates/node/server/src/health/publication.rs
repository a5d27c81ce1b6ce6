//! Tells the findings of this node to its log and its metrics.

use std::time::Instant;

use keystead_health::{Change, Finding};

use crate::health_state::Notes;

pub(super) fn publish(notes: &mut Notes, findings: &[Finding]) {
    for (change, finding) in notes.journal.update(findings, Instant::now()) {
        log(change, &finding);
    }
    // A series cannot be removed, so that of a former finding stays at 0.
    notes.gauges.values_mut().for_each(|count| *count = 0);
    for one in findings {
        let labels = (one.condition.clone(), one.severity.label(), one.alert());
        *notes.gauges.entry(labels).or_default() += 1;
    }
    for ((condition, severity, alert), count) in &notes.gauges {
        let labels = [
            ("condition", condition.clone()),
            ("severity", (*severity).to_owned()),
            ("alert", (*alert).to_owned()),
        ];
        metrics::gauge!("keystead_health_condition", &labels).set(*count);
    }
}

/// Every restart of a member begins conditions, so only those that last are warnings.
fn log(change: Change, finding: &Finding) {
    let (condition, severity) = (finding.condition.as_str(), finding.severity.label());
    let (member, subject) = (finding.member.as_deref(), finding.subject.as_deref());
    let (cause, next) = (finding.cause.as_str(), finding.next.as_str());
    match change {
        Change::Began => {
            tracing::info!(condition, severity, member, subject, cause, "a health condition began");
        }
        Change::Lasts => {
            tracing::warn!(
                condition,
                severity,
                member,
                subject,
                cause,
                next,
                "a health condition lasts"
            );
        }
        Change::Ended => tracing::info!(condition, member, subject, "a health condition ended"),
    }
}
