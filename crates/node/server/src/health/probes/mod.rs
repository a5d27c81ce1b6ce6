//! The probes. Each returns the conditions of one feature that hold now.
//!
//! They run every few seconds and for each question, so they must be cheap, and ask no other member.
//! The caller adds this member's name, and drops the advice of development nodes and drills.

mod certificates;
mod disaster;
mod expiry;
mod healing;
mod renewal;
mod salvage;
mod service;
mod setup;
mod space;
mod tasks;

use keystead_health::Finding;
use keystead_types::UnixMillis;

pub use self::disaster::{overdue_drill, too_few_seals};
use super::facts::Facts;
use crate::readiness::Readiness;

/// Runs the probes that also work while the node is sealed or starts. They must not block.
pub(super) fn of_process(readiness: &Readiness, now: UnixMillis) -> Vec<Finding> {
    let mut found = certificates::of_process(readiness, now);
    found.extend(healing::waits(readiness));
    found.extend(tasks::find());
    found
}

/// Runs the probes that read only memory. They must not block, not even while a disk hangs.
pub(super) fn in_memory(facts: &Facts<'_>) -> Vec<Finding> {
    let mut found = Vec::new();
    // Whether the node serves, and what a disaster would lose.
    found.extend(service::find(facts));
    found.extend(expiry::find(facts));
    found.extend(disaster::find(facts));
    found.extend(salvage::find(facts));

    // Members that heal, and disks that hang.
    found.extend(healing::disk_hangs(facts));
    found.extend(healing::is_off(facts));
    found.extend(healing::disks_with_keys(facts));

    // Certificates.
    found.extend(renewal::in_memory(facts));

    // The audit trail.
    found.extend_from_slice(&facts.readiness.health.notes().audit_gaps);

    found
}

/// Runs the probes that read a disk, on a thread that may block. Meanwhile their last result counts.
pub(super) fn on_disk(facts: &Facts<'_>) -> Vec<Finding> {
    let mut found = Vec::new();
    expiry::keep_kmip_dates(facts);

    // The setup that members share.
    found.extend(setup::on_disk(facts));

    // Data that was set aside.
    found.extend(healing::data_set_aside(facts));

    // The space of the audit trail.
    found.extend(space::on_disk(facts));

    found
}
