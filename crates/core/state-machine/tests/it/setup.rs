//! The cluster's settings follow the edits of its members, and outlast its machines.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{
    AcceptSettings, ChangeRemovedDisks, MachineRecord, RecordMachine, RemovedDisk, SetupRecord,
};

use crate::common::*;

const NAME: &str = "backup.keep";
const ALL: &[u64] = &[1, 2, 3];

fn report(node: &mut TestNode, node_id: u64, value: Option<&str>, members: &[u64]) {
    let settings = value.iter().map(|value| (NAME.to_owned(), value.to_string())).collect();
    let machine = Some(MachineRecord { node_id, settings, ..MachineRecord::default() });
    let report = RecordMachine { machine, members: members.to_vec() };
    assert_eq!(node.run(Operation::RecordMachine(report)), done());
    node.reload();
}

fn cluster_with(value: Option<&str>) -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    ALL.iter().for_each(|id| report(&mut node, *id, value, ALL));
    node
}

fn record(node: &TestNode) -> &SetupRecord {
    node.view.setup().unwrap()
}

fn value(node: &TestNode) -> Option<&str> {
    record(node).settings.get(NAME).map(String::as_str)
}

#[test]
fn a_report_is_a_change_that_the_archive_must_get() {
    let mut node = cluster_with(None);
    let before = node.view.last_change_index();
    let settings = [(NAME.to_owned(), "9".to_owned())].into();
    let machine = Some(MachineRecord { node_id: 1, settings, ..MachineRecord::default() });
    node.run(Operation::RecordMachine(RecordMachine { machine, members: ALL.to_vec() }));
    assert!(node.view.last_change_index() > before);
}

#[test]
fn a_setting_comes_changes_and_goes_with_a_majority() {
    let mut node = cluster_with(None);
    for (old, new) in [(None, Some("9")), (Some("9"), Some("5")), (Some("5"), None)] {
        report(&mut node, 1, new, ALL);
        assert_eq!(value(&node), old);
        report(&mut node, 2, new, ALL);
        assert_eq!(value(&node), new);
        report(&mut node, 3, new, ALL);
    }
}

#[test]
fn new_machines_change_a_setting_only_if_an_operator_accepts_it() {
    for new in [None, Some("5")] {
        let mut node = cluster_with(Some("9"));
        assert!(!record(&node).is_lost(NAME));
        report(&mut node, 4, new, &[4]);
        report(&mut node, 5, new, &[4, 5]);
        report(&mut node, 4, new, &[4, 5]);
        assert_eq!(Vec::from_iter(record(&node).machines.iter().map(|one| one.node_id)), [4, 5]);
        assert!(record(&node).is_lost(NAME));
        node.run(Operation::AcceptSettings(AcceptSettings {}));
        assert_eq!(value(&node), new);
    }
}

#[test]
fn a_difference_is_accepted_until_either_side_changes() {
    for editors in [&[1][..], &[2, 3]] {
        let mut node = cluster_with(Some("9"));
        report(&mut node, 1, Some("5"), ALL);
        node.run(Operation::AcceptSettings(AcceptSettings {}));
        report(&mut node, 1, Some("5"), ALL);
        assert_eq!(record(&node).machines[0].accepted, [NAME]);
        editors.iter().for_each(|id| report(&mut node, *id, Some("7"), ALL));
        assert!(record(&node).machines[0].accepted.is_empty());
    }
}

#[test]
fn new_machines_may_replace_a_ca() {
    let mut node = cluster_with(None);
    let name = format!("admin.client_ca{}", SetupRecord::CA_SUFFIX);
    for (node_id, digest) in [(4, "stolen"), (5, "new")] {
        let settings = [(name.clone(), digest.to_owned())].into();
        let machine = Some(MachineRecord { node_id, settings, ..MachineRecord::default() });
        node.run(Operation::RecordMachine(RecordMachine { machine, members: vec![node_id] }));
        assert_eq!(record(&node).settings[&name], digest);
    }
}

#[test]
fn a_new_id_keeps_an_accepted_difference_of_its_machine() {
    for (healed_value, stays_accepted) in [("5", true), ("7", false)] {
        let mut node = cluster_with(Some("9"));
        report(&mut node, 1, Some("5"), ALL);
        node.run(Operation::AcceptSettings(AcceptSettings {}));
        report(&mut node, 4, Some(healed_value), &[1, 2, 3, 4]);
        report(&mut node, 2, Some("9"), &[2, 3, 4]);
        assert_eq!(record(&node).machines[2].accepted == [NAME], stays_accepted);
        assert_eq!(record(&node).former_ids, [1]);
    }
}

#[test]
fn a_removed_disk_is_listed_once_until_it_is_acknowledged() {
    let mut node = cluster_with(None);
    let mut change = |added: Option<u64>, acknowledged: &[u64]| -> Vec<u64> {
        let added = added.map(|node_id| RemovedDisk { node_id, ..RemovedDisk::default() });
        let change = ChangeRemovedDisks { added, acknowledged: acknowledged.to_vec() };
        assert_eq!(node.run(Operation::ChangeRemovedDisks(change)), done());
        node.reload();
        record(&node).removed_disks.iter().map(|disk| disk.node_id).collect()
    };
    assert_eq!(change(Some(1), &[]), [1]);
    assert_eq!(change(Some(1), &[]), [1]);
    assert_eq!(change(Some(2), &[]), [1, 2]);
    assert_eq!(change(None, &[1, 7]), [2]);
}
