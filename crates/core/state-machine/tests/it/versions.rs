//! Data from released versions is still understood, and data from newer versions is rejected.

use std::collections::HashSet;
use std::mem;

use crate::common::*;
use keystead_crypto::digest::sha256;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Outcome};
use keystead_state_machine::{CLUSTER_VERSION, Command, MaterialRotation, RowChange, View, apply};
use keystead_types::{KeyState, UnixMillis};
use prost::Message;

/// Recorded commands of every kind, with their outcomes and the digests of their row changes.
const COMMANDS: &str = include_str!("../data/commands.hex");
/// Recorded rows, with one row key and record per line.
const ROWS: &str = include_str!("../data/rows.hex");
const MORE_ROWS: &str = include_str!("../data/more-rows.hex");
const IAM_ROWS: &str = include_str!("../data/iam-rows.hex");
const ROTATION_ROWS: &str = include_str!("../data/rotation-rows.hex");
/// How many kinds of commands the first release had.
const FIRST_RELEASE_OPERATION_COUNT: usize = 77;

/// Parses a fixture into row keys and records. Lines that start with # are comments.
fn parse_rows(fixture: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
    let lines = fixture.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').unwrap()).map(|(a, b)| (unhex(a), unhex(b))).collect()
}

fn unhex(hex: &str) -> Vec<u8> {
    let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    (0..hex.len()).step_by(2).map(digit).collect()
}

#[test]
fn a_command_of_a_newer_version_stops_the_node() {
    let mut replica = TestNode::initialised();
    for version in [CLUSTER_VERSION + 1, u32::MAX] {
        let newer = Command { version, ..command(START_MS, tick()) };
        let error = apply(&mut replica.view, 4, &newer).unwrap_err();
        assert!(error.to_string().contains(&version.to_string()), "{error}");
    }
    for version in 0..=CLUSTER_VERSION {
        assert!(
            apply(&mut replica.view, 4, &Command { version, ..command(START_MS, tick()) }).is_ok()
        );
    }
}

#[test]
fn the_cluster_version_never_decreases() {
    let mut replica = TestNode::initialised();
    assert_eq!(replica.view.cluster_version(), 1);
    let raise = |of: u32, version: u32| {
        let operation = Operation::RaiseVersion(proto::RaiseVersion { version });
        Command { version: of, ..command(START_MS, operation) }
    };
    for (of, version, then) in [(1, 2, 1), (2, 2, 2), (2, 1, 2), (2, 2, 2), (2, 0, 2), (2, 9, 2)] {
        let index = replica.view.applied_index() + 1;
        apply(&mut replica.view, index, &raise(of, version)).unwrap();
        assert_eq!(replica.view.cluster_version(), then, "{version} by a command of {of}");
    }
    let version = CLUSTER_VERSION + 1;
    assert!(apply(&mut replica.view, 99, &raise(version, version)).is_err());
}

#[test]
fn copies_need_a_proof_from_the_time_of_the_upgrade() {
    let mut replica = TestNode::initialised();
    assert_eq!(replica.view.copy_proofs_since(), UnixMillis(0));
    replica.advance_clock(5_000);
    replica.raise_version();
    let upgraded = replica.view.clock();
    replica.advance_clock(5_000);
    replica.raise_version();
    replica.reload();
    assert_eq!(replica.view.copy_proofs_since(), upgraded);
}

#[test]
fn an_unknown_operation_stops_the_node() {
    let mut replica = TestNode::initialised();
    let none = Command { operation: None, ..command(START_MS, tick()) };
    assert!(apply(&mut replica.view, 4, &none).is_err());
    // Append an operation with field number 1000, which only a newer version could define.
    let mut encoded = none.encode_to_vec();
    encoded.extend([0xC2, 0x3E, 0x00]);
    let unknown = Command::decode(encoded.as_slice()).unwrap();
    assert!(apply(&mut replica.view, 4, &unknown).is_err());
}

#[test]
fn first_release_commands_give_the_recorded_outcomes_and_rows() {
    let mut operations = HashSet::new();
    for region in COMMANDS.split("\n#\n") {
        let mut replica = TestNode::default();
        for line in region.lines().filter(|line| !line.starts_with('#')) {
            let columns: Vec<_> = line.split(' ').map(unhex).collect();
            let command = Command::decode(columns[0].as_slice()).unwrap();
            let expected = Outcome::decode(columns[1].as_slice()).unwrap().result.unwrap();
            assert_eq!(replica.apply_command(&command), expected, "{command:?}");
            assert_eq!(digest(&replica.changes)[..], columns[2], "{command:?}");
            operations.insert(mem::discriminant(&command.operation.unwrap()));
        }
    }
    assert_eq!(operations.len(), FIRST_RELEASE_OPERATION_COUNT);
}

fn digest(changes: &[RowChange]) -> [u8; 32] {
    let mut all = Vec::new();
    for RowChange { key, value } in changes {
        all.extend((key.len() as u64).to_be_bytes());
        all.extend(key);
        all.push(value.is_some().into());
        if let Some(value) = value {
            all.extend((value.len() as u64).to_be_bytes());
            all.extend(value);
        }
    }
    sha256(&all)
}

#[test]
fn first_release_rows_round_trip_unchanged() {
    for fixture in [ROWS, MORE_ROWS, IAM_ROWS, ROTATION_ROWS] {
        let rows = parse_rows(fixture);
        let view = View::from_rows(rows.clone(), 100).unwrap();
        assert!(view.rows().eq(rows), "written as they were read");
    }
}

/// Members of different releases compare digests. The expected values were computed independently.
#[test]
fn digests_of_rows_never_change() {
    for (fixture, expected) in [
        (ROWS, "0ea290e71b7dbb5ffee113bee679aec5"),
        (MORE_ROWS, "5dca2cbe1d421854909c33eb1a223e3d"),
        (IAM_ROWS, "14cf2b2da4f32adfdfc18c4bc99f584c"),
        (ROTATION_ROWS, "d4d401728f685620a5e1ab1c55309bff"),
    ] {
        assert_eq!(
            View::from_rows(parse_rows(fixture), 100).unwrap().digest().to_string(),
            expected
        );
    }
}

#[test]
fn first_release_rows_decode_to_the_expected_state() {
    let view = View::from_rows(parse_rows(ROWS), 100).unwrap();
    assert_eq!(view.cluster_version(), 8);
    assert_eq!(view.region().unwrap().as_str(), "eu-central-1");
    assert_eq!(view.wrapped_root_keys().len(), 1);
    assert_eq!(view.domain_key(1).unwrap().created, UnixMillis(START_MS));
    assert_eq!(view.access_key(&"ACCESS0".parse().unwrap()).unwrap().account, account(ACCOUNTS[0]));
    let key = view.key(&key_id(1)).unwrap();
    assert_eq!((key.state, &*key.description), (KeyState::Disabled, "payroll"));
    assert_eq!(&key.tags["stage"], "test");
    assert_eq!(
        view.aliases_of_key(key_id(2)).map(|name| name.as_str()).collect::<Vec<_>>(),
        ["alias/b"]
    );
    assert!(view.key(&key_id(2)).unwrap().multi_region.is_some());
    assert_eq!(view.key(&key_id(3)).unwrap().state, KeyState::PendingImport);
    assert_eq!(view.next_deletion_time(), view.key(&key_id(4)).unwrap().deletion_at);

    let view = View::from_rows(parse_rows(MORE_ROWS), 100).unwrap();
    let credential = view.access_key(&"ACCESS9".parse().unwrap()).unwrap();
    assert!(!credential.active);
    assert_eq!((credential.rights_removed_at, credential.version), (90, 80));
    let key = view.key(&key_id(9)).unwrap();
    assert_eq!(key.materials.len(), 3);
    assert_eq!(key.current_material().unwrap().expires, Some(UnixMillis(START_MS + DAY)));
    assert_eq!(&*key.current_material().unwrap().description, "second import");
    let related = key.multi_region.as_ref().unwrap();
    assert_eq!(related.primary.as_str(), "us-east-1");
    assert_eq!(related.replicas.len(), 2);
}

#[test]
fn first_release_rotation_rows_decode_to_the_expected_state() {
    let view = View::from_rows(parse_rows(ROTATION_ROWS), 100).unwrap();
    let day = |days| UnixMillis(START_MS + days * DAY);
    let materials = |number| -> Vec<_> {
        let materials = view.key(&key_id(number)).unwrap().materials.iter();
        materials.map(|material| (material.id.bytes()[0], material.rotation)).collect()
    };
    let rotation = |days, on_demand| Some(MaterialRotation { at: day(days), on_demand });
    let expected = [(1, None), (10, rotation(2, true)), (12, rotation(91, false))];
    assert_eq!(materials(1), expected);
    assert_eq!((materials(2), materials(3)), (vec![(2, None)], vec![(3, None)]));
    let schedule = |number| {
        let rotation = view.key(&key_id(number)).unwrap().rotation.as_ref()?;
        Some((rotation.period_days, rotation.next_at))
    };
    assert_eq!(schedule(1), Some((90, day(181))));
    assert_eq!(schedule(2), None);
    assert_eq!(schedule(3), Some((100, day(101))), "a disabled key keeps its schedule");
    assert!(view.rotations_due(day(9999)).map(|key| key.id).eq([key_id(1)]));
}

#[test]
fn first_release_iam_rows_decode_to_the_expected_state() {
    let view = View::from_rows(parse_rows(IAM_ROWS), 100).unwrap();
    let owner = account(iam::OWNER);
    let alicia = view.user_named(owner, &"ALICIA".parse().unwrap()).unwrap();
    assert_eq!(alicia.arn().to_string(), "arn:aws:iam::111122223333:user/staff/Alicia");
    assert_eq!(alicia.id.to_string(), iam::user_id(0));
    assert_eq!((alicia.tags.len(), alicia.tags["Team"].as_str()), (1, "b"));
    assert!(alicia.rights_removed_at > 0);
    let named =
        |policy: keystead_state_machine::NamedPolicy| (policy.name, policy.policy.text.clone());
    let policies: Vec<_> = view.user_policies(alicia).into_iter().map(named).collect();
    let managed = |name: &str| format!("arn:aws:iam::111122223333:policy/{name}");
    assert_eq!(
        policies,
        [
            ("user/Alicia/in".into(), "{}".into()),
            (managed("write"), "[2]".into()),
            ("group/devs/in".into(), "[1]".into()),
            (managed("read"), "{}".into()),
        ]
    );
    let boundary = view.user_boundary(alicia).map(named);
    assert_eq!(boundary, Some((managed("read"), "{}".into())));
    let keys: Vec<_> = view.access_keys_of(owner, Some(&alicia.id)).collect();
    assert_eq!((keys.len(), keys[0].id.as_str(), keys[0].active), (1, "AKIA0", false));
    let write = view.managed_policy_named(owner, &"write".parse().unwrap()).unwrap();
    assert_eq!(
        (write.default_version, write.highest_version_used, write.versions.len()),
        (2, 3, 2)
    );
    let suspended: Vec<_> = view.accounts().map(|account| account.suspended).collect();
    assert_eq!(suspended, [false, true]);
}

#[test]
fn rows_with_dangling_references_fail_to_load() {
    let referred_to = [0x14, 0x20, 0x21, 0x22];
    for tag in referred_to {
        let rows = parse_rows(IAM_ROWS).into_iter().filter(|(key, _)| key[0] != tag);
        assert!(View::from_rows(rows, 100).is_err(), "{tag:x}");
    }
}
