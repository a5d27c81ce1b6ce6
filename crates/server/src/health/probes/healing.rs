//! Members that heal, and disks that hang.

use std::path::Path;

use keystead_health::{Condition, Finding, Place};
use keystead_lifecycle::cluster::read_member_claim;
use keystead_lifecycle::recovery::damaged_data;
use keystead_raft::HUNG_DISK_AFTER;

use crate::health::facts::{Facts, privileged};
use crate::readiness::Readiness;

pub(super) fn waits(readiness: &Readiness) -> Option<Finding> {
    let why = readiness.healing_obstacle()?;
    Some(Finding::new(
        Condition::HealingWaits,
        format!("The database is damaged, and the node cannot join again by itself: {why}."),
        "Start the members that are down. If that does not help, stop this node, keep every data \
         directory, and run `keystead recover`.",
    ))
}

pub(super) fn disk_hangs(facts: &Facts<'_>) -> Option<Finding> {
    let waited = facts.served.server.node().pending_sync_time();
    (waited >= HUNG_DISK_AFTER).then(|| {
        Finding::new(
            Condition::DiskHangs,
            format!("A sync of the data disk has not ended for {} seconds.", waited.as_secs()),
            "Repair the disk, or restart the machine. The kernel's log may name the fault.",
        )
    })
}

pub(super) fn is_off(facts: &Facts<'_>) -> Option<Finding> {
    (facts.status.members.len() > 1 && !facts.served.server.node().is_healing_enabled()).then(|| {
        Finding::new(
            Condition::HealingOff,
            "Healing is off, so a dead voter, a damaged database or a leader's hung disk waits for a person.",
            "Once all members run 0.6.0 or later, set `cluster.heal = true` (with Helm, `heal`), and \
             restart one node at a time.",
        )
    })
}

pub(super) fn data_set_aside(facts: &Facts<'_>) -> Vec<Finding> {
    let Some(data_dir) = &facts.served.maintenance.data_dir else { return Vec::new() };
    let server = &facts.served.server;
    let has_healed = facts.served.enrolment.has_intended_role(server)
        && !server.node().lacks_quorum()
        && !server.node().is_out_of_service();
    let folders =
        std::path::absolute(data_dir).and_then(|it| damaged_data(&it)).unwrap_or_default();
    folders.iter().map(|folder| set_aside(facts, folder, has_healed)).collect()
}

/// Whether this timeline confirmed the last log entry of a database before it was set aside.
fn is_history_proven(facts: &Facts<'_>, folder: &Path) -> bool {
    read_member_claim("", folder).is_ok_and(|claim| {
        claim.cluster_identity == facts.status.cluster_identity && claim.names_last_entry()
    })
}

fn set_aside(facts: &Facts<'_>, path: &Path, has_healed: bool) -> Finding {
    let folder = path.display().to_string();
    let cause =
        format!("The node has set a damaged database aside, which takes space in {folder}.");
    let finding =
        |next: &str| Finding::new(Condition::DataSetAside, &cause, next).with_subject(&folder);
    if !has_healed {
        return finding("Keep the folder until this node serves again.");
    }
    if !is_history_proven(facts, path) {
        return finding(
            "Check the disk for faults. Move the folder to other storage, and keep it.",
        )
        .with_detail("Nothing proves that the cluster has all keys of that database.");
    }
    let command = format!("rm -r '{}'", folder.replace('\'', r"'\''"));
    finding("Check the disk for faults, and delete the folder.")
        .with_command(Place::Member, privileged(&command))
}
