//! Compares this member's settings with those that the cluster has recorded.

use keystead_health::{Condition, Finding, Place};
use keystead_lifecycle::renewal::is_copy;
use keystead_state_machine::proto::{MachineRecord, SetupRecord};

use crate::health::facts::{Facts, runs_in_chart};

const OR_ACCEPT: &str = "If the difference is intended, run `keystead cluster accept-settings`.";

pub(super) fn on_disk(facts: &Facts<'_>) -> Vec<Finding> {
    let Some(record) = facts.view.setup() else { return Vec::new() };
    let Some(own) = record.machine(facts.status.node_id) else { return Vec::new() };
    // The cluster has no settings before a majority has reported.
    if !facts.is_production() || 2 * record.machines.len() <= facts.status.members.len() {
        return Vec::new();
    }
    let names = record.differences(&own.settings).into_iter();
    let (lost, different): (Vec<String>, Vec<String>) =
        names.filter(|name| !own.accepted.contains(name)).partition(|name| record.is_lost(name));
    let mut found = Vec::new();
    if !different.is_empty() {
        let cause = "This member's settings differ from the cluster's";
        found.push(finding(facts, Condition::SettingsDiffer, cause, record, own, &different));
    }
    // A copy beside its original should not have the original's destinations.
    if !lost.is_empty() && !is_copy(facts.view) {
        let cause = "No member has these settings as the cluster's earlier machines had them";
        found.push(finding(facts, Condition::SettingsLost, cause, record, own, &lost));
    }
    found
}

fn finding(
    facts: &Facts<'_>,
    condition: Condition,
    cause: &str,
    record: &SetupRecord,
    own: &MachineRecord,
    names: &[String],
) -> Finding {
    let details = names.iter().map(|name| record.describe_difference(name, &own.settings));
    let cause = format!("{cause}: {}.", Vec::from_iter(details).join("; "));
    if runs_in_chart() {
        let next = format!("Set the chart's values, and let all pods restart. {OR_ACCEPT}");
        return Finding::new(condition, cause, next);
    }
    let adopted =
        facts.served.preview_adoption.as_ref().and_then(|preview| preview(&record.settings));
    let can_adopt = adopted.is_some_and(|adopted| {
        names.iter().any(|name| adopted.get(name) == record.settings.get(name))
    });
    if !can_adopt {
        let next = format!(
            "Give all members the same settings and CAs, and restart one node at a time. {OR_ACCEPT}"
        );
        return Finding::new(condition, cause, next);
    }
    let next = format!(
        "Adopt the cluster's settings, set the remaining ones by hand, and restart one node at a \
         time. {OR_ACCEPT}"
    );
    Finding::new(condition, cause, next)
        .with_command(Place::Member, "sudo keystead cluster adopt-settings")
        .with_command(Place::Member, "sudo systemctl restart keystead")
}
