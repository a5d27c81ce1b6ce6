//! Records the members' machines, and derives the cluster's settings from theirs.
//!
//! The cluster gains a setting when a majority has it. It changes or loses one only when a member has
//! changed its own, or an operator accepts that. So new machines cannot make it forget a setting.

use std::collections::BTreeSet;

use keystead_types::NodeId;

use super::{OpResult, done, renewal};
use crate::cluster_versions::{FORMER_MEMBERS_VERSION, SETUP_VERSION};
use crate::proto::{ChangeRemovedDisks, MachineRecord, Reason, RecordMachine, SetupRecord};
use crate::transition::Transition;

/// Beyond this many, the oldest former ids and removed disks are forgotten.
const MAX_FORMER_MEMBERS: usize = 256;

pub(super) fn record_machine(next: &mut Transition<'_>, op: &RecordMachine) -> OpResult {
    let mut record = current(next)?;
    let mut machine = op.machine.clone().ok_or(Reason::Malformed)?;
    let mut edited = BTreeSet::new();
    machine.accepted.clear();
    if let Some(earlier) = record.machine(NodeId(machine.node_id)) {
        edited.extend(earlier.settings.keys().chain(machine.settings.keys()).cloned());
        edited.retain(|name: &String| earlier.settings.get(name) != machine.settings.get(name));
        machine.accepted.clone_from(&earlier.accepted);
        machine.accepted.retain(|name| !edited.contains(name));
    }
    if next.view.cluster_version() >= FORMER_MEMBERS_VERSION {
        if record.machine(NodeId(machine.node_id)).is_none() {
            machine.accepted = inherited_differences(&record, &machine);
        }
        note_former_ids(&mut record, &op.members);
    }
    if record.machines.iter().any(|other| !op.members.contains(&other.node_id)) {
        renewal::retire_operator_issuer(next);
    }
    record
        .machines
        .retain(|other| other.node_id != machine.node_id && op.members.contains(&other.node_id));
    record.machines.push(machine);
    record.machines.sort_by_key(|machine| machine.node_id);
    for name in disputed_settings(&record) {
        // A restore may replace a stolen CA, and nothing must then ask for the old one.
        let is_ca = name.ends_with(SetupRecord::CA_SUFFIX);
        if is_ca || edited.contains(&name) || !record.settings.contains_key(&name) {
            follow_majority(&mut record, &name, op.members.len());
        }
    }
    store(next, record)
}

pub(super) fn accept_settings(next: &mut Transition<'_>) -> OpResult {
    let mut record = current(next)?;
    let members = record.machines.len();
    for name in disputed_settings(&record) {
        follow_majority(&mut record, &name, members);
    }
    let mut machines = std::mem::take(&mut record.machines);
    for machine in &mut machines {
        machine.accepted = Vec::from_iter(record.differences(&machine.settings));
    }
    store(next, SetupRecord { machines, ..record })
}

pub(super) fn change_removed_disks(next: &mut Transition<'_>, op: &ChangeRemovedDisks) -> OpResult {
    if next.view.cluster_version() < FORMER_MEMBERS_VERSION {
        return Err(Reason::Malformed.into());
    }
    let mut record = current(next)?;
    let disks = &mut record.removed_disks;
    if let Some(added) = &op.added {
        disks.retain(|disk| disk.node_id != added.node_id);
        disks.push(added.clone());
    }
    disks.retain(|disk| !op.acknowledged.contains(&disk.node_id));
    forget_oldest(disks);
    store(next, record)
}

/// Returns the differences that an operator has accepted for an earlier id of the same machine, as far
/// as their values have stayed the same.
fn inherited_differences(record: &SetupRecord, machine: &MachineRecord) -> Vec<String> {
    let mut inherited = BTreeSet::new();
    for earlier in record.machines.iter().filter(|earlier| earlier.name == machine.name) {
        let is_unchanged =
            |name: &&String| earlier.settings.get(*name) == machine.settings.get(*name);
        inherited.extend(earlier.accepted.iter().filter(is_unchanged).cloned());
    }
    inherited.into_iter().collect()
}

fn note_former_ids(record: &mut SetupRecord, members: &[u64]) {
    record.former_ids.extend(record.machines.iter().map(|machine| machine.node_id));
    // A report that was made just before a member joined may have named that member as a former one.
    record.former_ids.retain(|id| !members.contains(id));
    forget_oldest(&mut record.former_ids);
}

fn forget_oldest<T>(list: &mut Vec<T>) {
    list.drain(..list.len().saturating_sub(MAX_FORMER_MEMBERS));
}

fn current(next: &Transition<'_>) -> Result<SetupRecord, Reason> {
    if next.view.cluster_version() < SETUP_VERSION {
        return Err(Reason::Malformed);
    }
    Ok(next.view.setup().cloned().unwrap_or_default())
}

fn store(next: &mut Transition<'_>, mut record: SetupRecord) -> OpResult {
    record.changed_at = next.index();
    next.put_setup(record);
    Ok(done())
}

fn disputed_settings(record: &SetupRecord) -> BTreeSet<String> {
    record.machines.iter().flat_map(|machine| record.differences(&machine.settings)).collect()
}

/// Gives the cluster the value, or the lack of one, that more than half of its members have.
fn follow_majority(record: &mut SetupRecord, name: &str, members: usize) {
    let values = Vec::from_iter(record.machines.iter().map(|one| one.settings.get(name).cloned()));
    let usual = values
        .iter()
        .find(|value| 2 * values.iter().filter(|other| other == value).count() > members);
    let Some(usual) = usual else { return };
    let earlier = match usual {
        Some(value) => record.settings.insert(name.to_owned(), value.clone()),
        None => record.settings.remove(name),
    };
    if earlier != *usual {
        for machine in &mut record.machines {
            machine.accepted.retain(|accepted| accepted != name);
        }
    }
}
