//! Members that heal, and disks that hang.

use std::path::Path;

use keystead_health::{Condition, Finding, Place};
use keystead_lifecycle::cluster::{read_member_claim, removed_disks};
use keystead_lifecycle::recovery::damaged_data;
use keystead_raft::HUNG_DISK_AFTER;
use keystead_raft::peer::HealingObstacle;
use keystead_state_machine::proto::RemovedDisk;
use keystead_types::NodeId;

use crate::health::facts::{Facts, privileged};
use crate::readiness::Readiness;

pub(super) fn waits(readiness: &Readiness) -> Option<Finding> {
    let (obstacle, why) = readiness.healing_obstacle()?;
    Some(Finding::new(
        Condition::HealingWaits,
        format!("The database is damaged, and the node cannot join again by itself: {why}."),
        next_step(obstacle),
    ))
}

fn next_step(obstacle: HealingObstacle) -> &'static str {
    match obstacle {
        HealingObstacle::NoAnswer | HealingObstacle::Unnamed | HealingObstacle::NoQuorum => {
            "Start the members that are down. If they run, compare the clocks, and check the network \
             and cluster.seeds. If that does not help, stop this node, keep every data directory, \
             and run `keystead recover`."
        }
        HealingObstacle::WrongJoinSecret => {
            "Copy the join secret from a member to this machine, and restart this node."
        }
        HealingObstacle::HealingOff => {
            "Finish the upgrade, and set `cluster.heal = true` on the other members. Or stop this \
             node, and run `keystead recover`."
        }
        HealingObstacle::NotRecorded => {
            "The other members take no change, for example because a disk is full. Run `keystead \
             health` on one of them, and follow its advice."
        }
        HealingObstacle::Elsewhere => {
            "If this machine is a copy, stop this node. If it has moved, wait, or let the member's \
             address in `keystead cluster status` lead to it."
        }
        HealingObstacle::FailingDisk => {
            "Replace the disk, and keep the folders `before-recovery-…` on other storage. The node \
             goes on by itself once they have been moved away."
        }
        HealingObstacle::Clone => {
            "Stop this node. If this machine shall replace the original, stop that too, and run \
             `keystead recover` here."
        }
        HealingObstacle::OtherHistory | HealingObstacle::Other => {
            "Stop this node, keep every data directory, and run `keystead recover`."
        }
    }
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

pub(super) fn disks_with_keys(facts: &Facts<'_>) -> Vec<Finding> {
    removed_disks(&facts.served.server, facts.view).iter().map(disk_with_keys).collect()
}

fn disk_with_keys(disk: &RemovedDisk) -> Finding {
    let RemovedDisk { node_id, name, address } = disk;
    let id = NodeId(*node_id);
    Finding::new(
        Condition::RemovedDiskHasKeys,
        format!(
            "Healing has replaced the member {name} at {address}. Its disk still has the cluster's \
             keys and CAs, and may have the issuer of its certificates."
        ),
        "Save the audit records that only this disk has, and erase it, unless a member uses it. If \
         the disk may get into other hands, replace the secrets. Then acknowledge it.",
    )
    .with_subject(id.to_string())
    .with_command(Place::Member, privileged(&format!("keystead cluster acknowledge-disk {id}")))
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

fn is_history_proven(facts: &Facts<'_>, folder: &Path) -> bool {
    let node = facts.served.server.node();
    read_member_claim("", folder).is_ok_and(|claim| node.has_all_commands_of(&claim))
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
        .with_detail("Nothing proves that the cluster has all keys of that database. Only a node that has stopped cleanly knows its last change for sure, and only the log can show that the cluster has that change.");
    }
    let command = format!("rm -r '{}'", folder.replace('\'', r"'\''"));
    finding("Check the disk for faults, and delete the folder.")
        .with_command(Place::Member, privileged(&command))
}
