//! Advises to repeat the revocations that a salvage has left.

use keystead_health::{Condition, Finding, Place};
use keystead_state_machine::proto::LeftRevocations;
use keystead_state_machine::salvage::{note_on_source, repeating_command, spare_options};
use keystead_types::Incarnation;

use crate::health::facts::{Facts, privileged};

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    facts.view.left_revocations().iter().map(finding).collect()
}

fn finding(left: &LeftRevocations) -> Finding {
    let LeftRevocations { source, member, count, incarnation, last_tenure, spared } = left;
    let cause = format!(
        "A salvage from {source:?} has left revocations of credentials, so what was revoked there \
         may work here. Revocations left: {count}."
    );
    let next = format!(
        "Repeat them from the same source, or from a later one; the command shows its plan first.{} \
         If they were not meant for this cluster, run `keystead cluster dismiss-revocations`.",
        note_on_source(source)
    );
    // Two sources can have the same name, such as /dev/stdin.
    let last_change = last_tenure.map_or(0, |tenure| tenure.last_change);
    let subject =
        format!("{source} (timeline {}, change {last_change})", Incarnation(*incarnation));
    Finding::new(Condition::RevocationsNotRepeated, cause, next)
        .with_subject(subject)
        .with_member(member)
        .with_command(Place::Member, privileged(&repeating_command(source, &spare_options(spared))))
}
