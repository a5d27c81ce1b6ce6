//! Malformed commands and rows never cause a panic, and are never partly applied.
//!
//! The strategies here go deep into some commands. `every_kind` covers all commands and rows.

mod every_kind;
mod schema;

use std::collections::BTreeMap;

use crate::common::actions::{Step, kms_and_iam_steps, kms_or_iam_step, step};
use crate::common::*;
use keystead_state_machine::proto;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::{Command, ROW_TAGS, UnreadableState, View, ViewLoader, apply};
use proptest::prelude::*;
use prost::Message;

/// The tag of the cluster row. It holds the clock, so even a rejected command may write it.
const CLUSTER_ROW_TAG: u8 = 0x10;

/// Returns the tag of every kind of row that the loader knows.
fn row_tags() -> Vec<u8> {
    let mut parser = ViewLoader::new(1).parser();
    let unknown = Some(UnreadableState::CorruptRecord("unknown"));
    ROW_TAGS.filter(|&tag| parser.parse(vec![tag], Vec::new()).err() != unknown).collect()
}

fn state_after(steps: &[Step]) -> TestNode {
    let mut replica = TestNode::initialised();
    for step in steps {
        replica.apply_command(&step.command_for(&replica.view));
    }
    replica
}

/// Applies a command to a copy of `view`, and checks that a rejection changes nothing.
fn check_apply(view: &View, command: &Command) {
    let mut next = view.clone();
    let Ok(applied) = apply(&mut next, view.applied_index() + 1, command) else { return };
    let content = |view: &View| -> BTreeMap<_, _> {
        view.rows()
            .filter(|(key, _)| ![CLUSTER_ROW_TAG, REQUEST_CHUNK_TAG].contains(&key[0]))
            .collect()
    };
    let outcome = applied.outcome.result.expect("an outcome always says something");
    if matches!(outcome, OutcomeResult::Rejected(_) | OutcomeResult::Stale(_)) {
        assert_eq!(content(view), content(&next), "{outcome:?} to {command:?}");
    }
}

fn any_bytes() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        Just(vec![]),
        proptest::collection::vec(any::<u8>(), 0..40),
        (0..actions::KEY_COUNT).prop_map(|key| key_id(key).bytes().to_vec()),
    ]
}

fn any_key_ref() -> impl Strategy<Value = Option<proto::KeyRef>> {
    let reference = (any_bytes(), any::<bool>())
        .prop_map(|(id, multi_region)| proto::KeyRef { id, multi_region });
    proptest::option::weighted(0.9, reference)
}

fn any_account_number() -> impl Strategy<Value = u64> {
    prop_oneof![
        any::<u64>(),
        proptest::sample::select(&ACCOUNTS[..]),
        999_999_999_999..=1_u64 << 40
    ]
}

fn any_enum_code() -> impl Strategy<Value = u32> {
    prop_oneof![any::<u32>(), 0..22_u32, Just(65_537)]
}

fn any_text() -> impl Strategy<Value = String> {
    prop_oneof![any::<String>(), "alias/[-a/]{0,3}", Just("alias/".repeat(60))]
}

fn any_material() -> impl Strategy<Value = proto::MaterialRecord> {
    (any_bytes(), any_enum_code(), -1..5_i32, any::<u64>(), any::<Option<u64>>()).prop_map(
        |(id, origin, state, created_ms, expires_ms)| proto::MaterialRecord {
            wrapped: id.clone(),
            id,
            origin,
            state,
            created_ms,
            expires_ms,
            description: String::new(),
            rotation: None,
            vault_version: (created_ms % 3) as u32,
            is_derived: false,
            is_retired: false,
        },
    )
}

fn any_create_key() -> impl Strategy<Value = Operation> {
    let tags = proptest::collection::btree_map(any_text(), any_text(), 0..3);
    let material = proptest::option::of(any_material());
    let family = prop_oneof![Just(Vec::new()), Just(vec![1; 16]), Just(vec![1; 3])];
    (
        any_key_ref(),
        any_account_number(),
        (any_enum_code(), any_enum_code(), any_enum_code()),
        material,
        any_text(),
        tags,
        family,
        prop_oneof![Just(String::new()), any_text(), "alias/(aws/)?[ab]"],
    )
        .prop_map(
            |(key, account, (spec, usage, origin), material, text, tags, family, alias)| {
                Operation::CreateKey(proto::CreateKey {
                    key,
                    account,
                    spec,
                    usage,
                    origin,
                    description: text.clone(),
                    material,
                    policy: text,
                    policy_given: false,
                    lockout_check: None,
                    tags,
                    family,
                    stored: None,
                    traits: (spec % 2 == 0).then(proto::TransitTraits::default),
                    rotation_days: usage % 3,
                    alias,
                })
            },
        )
}

fn any_create_managed_key() -> impl Strategy<Value = Operation> {
    let service = prop_oneof![any_text(), "[a-z0-9-]{1,3}"];
    (any_key_ref(), any_account_number(), service, any_text(), proptest::option::of(any_material()))
        .prop_map(|(key, account, service, text, material)| {
            Operation::CreateManagedKey(proto::CreateManagedKey {
                key,
                account,
                service,
                description: text.clone(),
                policy: text,
                material,
            })
        })
}

fn any_key_operation() -> impl Strategy<Value = Operation> {
    let tags = proptest::collection::btree_map(any_text(), any_text(), 0..3);
    (any_key_ref(), any_text(), any::<u32>(), tags, proptest::option::of(any_material()), 0..11_u8)
        .prop_map(|(key, text, window_days, tags, material, which)| match which {
            0 => Operation::EnableKey(proto::EnableKey { key }),
            1 => Operation::DisableKey(proto::DisableKey { key }),
            2 => {
                let description = text;
                Operation::UpdateKeyDescription(proto::UpdateKeyDescription { key, description })
            }
            3 => Operation::ScheduleKeyDeletion(proto::ScheduleKeyDeletion { key, window_days }),
            4 => Operation::CancelKeyDeletion(proto::CancelKeyDeletion { key }),
            5 => Operation::TagKey(proto::TagKey { key, tags, ignores_tags: false }),
            6 => Operation::EnableKeyRotation(proto::EnableKeyRotation {
                key,
                period_days: window_days,
                has_transit_limits: false,
            }),
            7 => Operation::DisableKeyRotation(proto::DisableKeyRotation { key }),
            8 => {
                Operation::RotateKey(proto::RotateKey { key, material, has_transit_limits: false })
            }
            9 => {
                let rotations = vec![proto::DueRotation { key, material }];
                Operation::RotateDueKeys(proto::RotateDueKeys { rotations })
            }
            _ => Operation::UntagKey(proto::UntagKey {
                key,
                tag_keys: vec![text],
                ignores_tags: false,
            }),
        })
}

fn any_record_key_uses() -> impl Strategy<Value = Operation> {
    let id = || prop_oneof![1 => any_bytes(), 2 => Just(vec![7; 16])];
    let one = (any_bytes(), any::<bool>(), any::<u64>(), any_enum_code(), id(), id()).prop_map(
        |(key_id, key_multi_region, at_ms, operation, request_id, event_id)| proto::KeyUseRecord {
            key_id,
            key_multi_region,
            at_ms,
            operation,
            request_id,
            event_id,
        },
    );
    proptest::collection::vec(one, 0..3).prop_map(|uses| {
        Operation::RecordKeyUses(proto::RecordKeyUses { uses, ahead_ms: 0, identities: Vec::new() })
    })
}

fn any_material_operation() -> impl Strategy<Value = Operation> {
    let import = (any_key_ref(), proptest::option::of(any_material()), any::<i32>(), any::<u64>());
    (import, any_bytes(), 0..5_u8).prop_map(|(import, material_id, which)| {
        let (key, material, intent, token_expires_ms) = import;
        match which {
            0 => Operation::ImportMaterial(proto::ImportMaterial {
                key,
                material,
                intent: intent.rem_euclid(4),
                description_given: intent < 0,
                token_expires_ms,
            }),
            1 => Operation::DeleteMaterial(proto::DeleteMaterial { key, material_id }),
            2 => {
                let materials = material.into_iter().collect();
                Operation::AddVaultVersions(proto::AddVaultVersions {
                    key,
                    materials,
                    traits: (intent < 0).then(proto::TransitTraits::default),
                })
            }
            3 => Operation::SetMaterialsRetired(proto::SetMaterialsRetired {
                key,
                material_ids: vec![material_id],
                is_retired: intent < 0,
            }),
            _ => {
                let keys = key.into_iter().collect();
                Operation::ExpireMaterials(proto::ExpireMaterials { keys })
            }
        }
    })
}

fn any_alias_operation() -> impl Strategy<Value = Operation> {
    (any_account_number(), any_text(), any_key_ref(), 0..3_u8).prop_map(
        |(account, name, target, which)| match which {
            0 => Operation::CreateAlias(proto::CreateAlias { account, name, target }),
            1 => Operation::UpdateAlias(proto::UpdateAlias { account, name, target }),
            _ => Operation::DeleteAlias(proto::DeleteAlias { account, name }),
        },
    )
}

fn any_cluster_operation() -> impl Strategy<Value = Operation> {
    let region = prop_oneof![any_text(), Just("eu-central-1".to_owned())];
    let domain_key = proptest::option::of((any::<u32>(), any::<u64>()));
    (any_bytes(), region, domain_key, any_account_number(), any::<bool>()).prop_map(
        |(cluster_id, region, domain_key, account, initialise)| {
            if !initialise {
                return create_account(account, &region);
            }
            let domain_key = domain_key.map(|(epoch, created_ms)| proto::DomainKeyRecord {
                epoch,
                wrapped: cluster_id.clone(),
                created_ms,
                index: 0,
            });
            let sealed_roots = Vec::new();
            Operation::Initialise(proto::Initialise {
                cluster_id,
                region,
                sealed_roots,
                domain_key,
            })
        },
    )
}

fn any_operation() -> impl Strategy<Value = Operation> {
    let due = proptest::collection::vec(any_key_ref(), 0..4).prop_map(|keys| {
        let keys = keys.into_iter().flatten().collect();
        Operation::DeleteDueKeys(proto::DeleteDueKeys { keys })
    });
    prop_oneof![
        2 => any_create_key(),
        1 => any_create_managed_key(),
        3 => any_key_operation(),
        2 => any_material_operation(),
        3 => any_alias_operation(),
        1 => any_cluster_operation(),
        1 => due,
        1 => Just(Operation::RecordDrill(proto::RecordDrill {})),
        1 => (0..20_usize, 0..600_usize).prop_map(|(extents, bytes)| {
            Operation::AcknowledgeGap(proto::AcknowledgeGap {
                extents: vec![proto::GapExtent::default(); extents],
                reason: "x".repeat(bytes),
                ..Default::default()
            })
        }),
        1 => (0..3_u64, any::<u64>(), any::<bool>()).prop_map(|(incarnation, number, begins)| {
            let origin = proto::IncarnationOrigin { incarnation, ..Default::default() };
            let replaced =
                proto::ReplacedIncarnation { incarnation, last_index: number, decision: number };
            Operation::ChooseHistory(proto::ChooseHistory {
                origin: begins.then_some(origin),
                replaced: vec![replaced],
                abandoned: vec![proto::Tenure { last_change: number, ..Default::default() }],
            })
        }),
        1 => (any::<u64>(), any::<bool>()).prop_map(|(time, resets)| match resets {
            true => Operation::ResetTime(proto::ResetTime { to_ms: time }),
            false => Operation::ConfirmTime(proto::ConfirmTime { through_ms: time }),
        }),
        1 => (any::<u64>(), any::<Option<bool>>()).prop_map(|(number, strict)| match strict {
            Some(strict) => {
                Operation::SetStrictArchive(proto::SetStrictArchive { node_id: number, strict })
            }
            None => Operation::ConfirmArchived(proto::ConfirmArchived { through: number }),
        }),
        1 => any::<[u64; 3]>().prop_map(|[count, first, last]| {
            let days = vec![proto::DayCount { count, first, last }];
            let counts = vec![proto::UsageRecord { days, ..Default::default() }];
            Operation::CountUsage(proto::CountUsage { counts, ..Default::default() })
        }),
        1 => any_record_key_uses(),
        1 => (any::<u64>(), any::<u64>()).prop_map(|(node_id, through)| {
            Operation::RecordErased(proto::RecordErased { node_id, through })
        }),
        1 => (proptest::collection::vec(any::<u8>(), 31..=33), any::<u64>()).prop_map(
            |(digest, signed_ms)| {
                Operation::RecordForwarded(proto::RecordForwarded { digest, signed_ms })
            }
        ),
        4 => iam::any_operation(),
        4 => iam::invalid::arbitrary_operation(),
    ]
}

fn any_command() -> impl Strategy<Value = Command> {
    let time = prop_oneof![any::<u64>(), START_MS..START_MS + 60 * DAY];
    let odd = || prop_oneof![8 => Just(String::new()), 1 => any::<String>()];
    let author = (odd(), prop_oneof![4 => odd(), 1 => (0..4_u8).prop_map(iam::user_id)]);
    (any_bytes(), time, author, any::<u64>(), 0..3_u32, any_operation()).prop_map(
        |(request_id, time_ms, author, authorised_at, version, operation)| Command {
            request_id,
            access_key_id: author.0,
            user_id: author.1,
            authorised_at,
            version,
            ..command(time_ms, operation)
        },
    )
}

proptest! {
    #[test]
    fn malformed_commands_never_panic_and_rejections_change_nothing(
        steps in kms_and_iam_steps(20),
        commands in proptest::collection::vec(any_command(), 1..6),
    ) {
        let mut replica = state_after(&steps);
        for command in &commands {
            check_apply(&View::empty(), command);
            check_apply(&replica.view, command);
            // A malformed command that is accepted must leave a state that can be reloaded.
            let index = replica.view.applied_index() + 1;
            if apply(&mut replica.view, index, command).is_ok() {
                replica.reload();
            }
        }
    }

    #[test]
    fn corrupted_commands_never_panic_or_apply_partially(
        steps in kms_and_iam_steps(20),
        step in prop_oneof![step(), kms_or_iam_step()],
        mutations in proptest::collection::vec((any::<usize>(), any::<u8>()), 1..5),
    ) {
        let replica = state_after(&steps);
        let mut encoded = step.command_for(&replica.view).encode_to_vec();
        for (at, byte) in mutations {
            let at = at % encoded.len();
            encoded[at] = byte;
        }
        if let Ok(command) = Command::decode(encoded.as_slice()) {
            check_apply(&replica.view, &command);
        }
    }

    #[test]
    fn loading_corrupted_rows_never_panics(
        steps in kms_and_iam_steps(30),
        row in any::<usize>(),
        mutations in proptest::collection::vec((any::<usize>(), any::<u8>()), 1..4),
        step in prop_oneof![step(), kms_or_iam_step()],
    ) {
        let replica = state_after(&steps);
        let mut rows: Vec<_> = replica.view.rows().collect();
        let row = row % rows.len();
        let (key, value) = &mut rows[row];
        for (at, byte) in mutations {
            // Position 0 is the row's tag; the other positions are in its record.
            match at % (value.len() + 1) {
                0 => key[0] = byte,
                at => value[at - 1] = byte,
            }
        }
        if let Ok(mut view) = View::from_rows(rows, replica.view.applied_index()) {
            let _ = view.rows().count();
            let command = step.command_for(&view);
            let index = view.applied_index() + 1;
            let _ = apply(&mut view, index, &command);
        }
    }

    #[test]
    fn random_rows_never_panic(
        rows in proptest::collection::vec((any_bytes(), any_bytes()), 0..5),
        tag in proptest::sample::select(row_tags()),
        value in any_bytes(),
    ) {
        let rows = rows.into_iter().chain([(vec![tag], value)]);
        let _ = View::from_rows(rows, 1);
    }
}

#[test]
fn the_rows_of_a_newer_program_name_its_cluster_version() {
    let version = keystead_state_machine::CLUSTER_VERSION + 1;
    let cluster = proto::ClusterRecord { version, ..Default::default() }.encode_to_vec();
    let rows = [(vec![CLUSTER_ROW_TAG], cluster), (vec![0xEF], Vec::new())];
    let error = View::from_rows(rows, 1).map(drop).unwrap_err().to_string();
    assert!(error.contains(&format!("needs cluster version {version}")), "{error}");
}

#[test]
fn rows_of_unknown_kinds_are_refused() {
    for key in [vec![], vec![0x1A], vec![0xFF, 1]] {
        assert!(View::from_rows([(key, Vec::new())], 1).is_err());
    }
}

#[test]
fn request_results_in_the_wrong_chunk_fail_to_load() {
    let request = proto::RequestRecord {
        request_id: request_id(1),
        index: 64,
        ..proto::RequestRecord::default()
    };
    let loads = |key: &[u8], request: &proto::RequestRecord| {
        let value = proto::RequestChunkRecord { requests: vec![request.clone()] }.encode_to_vec();
        View::from_rows([([&[REQUEST_CHUNK_TAG], key].concat(), value)], 100).is_ok()
    };
    assert!(loads(&1_u64.to_be_bytes(), &request));
    for key in [&0_u64.to_be_bytes()[..], &2_u64.to_be_bytes(), &[0; 7], &[0; 9], &[]] {
        assert!(!loads(key, &request), "{key:?}");
    }
    let short = proto::RequestRecord { request_id: vec![1; 31], ..request };
    assert!(!loads(&1_u64.to_be_bytes(), &short));
}

#[test]
fn a_key_whose_policy_row_is_missing_fails_to_load() {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    let rows = replica.view.rows().filter(|(key, _)| key[0] != 0x14);
    assert!(View::from_rows(rows, replica.view.applied_index()).is_err());
}

#[test]
fn a_rejected_rewrap_changes_no_key_from_version_11() {
    // The header of an envelope under the second domain key.
    let wrapped = [&[0x57, 1, 0, 0, 0, 0, 0, 2][..], &[9; 200]].concat();
    for (version, is_changed) in [(10, true), (11, false)] {
        let mut replica = TestNode::default();
        replica.apply_command(&Command { version, ..command(START_MS, initialise()) });
        replica.run(create_account(ACCOUNTS[0], ACCESS_KEYS[0]));
        replica.run(create_key(1));
        let domain_key = Some(proto::DomainKeyRecord { epoch: 2, ..Default::default() });
        replica.run(Operation::RotateDomainKey(proto::RotateDomainKey { domain_key }));
        let materials = [key_ref(1), None].map(|key| proto::RewrappedMaterial {
            key,
            material_id: material(1).id,
            wrapped: wrapped.clone(),
        });
        let rewrap = proto::RewrapMaterials { materials: materials.into() };
        assert_eq!(
            replica.run(Operation::RewrapMaterials(rewrap)),
            rejected(proto::Reason::Malformed)
        );
        let key = replica.view.key(&key_id(1)).unwrap();
        let is_rewrapped = key.materials.iter().any(|material| material.wrapped[..] == wrapped[..]);
        assert_eq!(is_rewrapped, is_changed, "version {version}");
    }
}
