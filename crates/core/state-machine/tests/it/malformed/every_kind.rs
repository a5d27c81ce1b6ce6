//! Fills every kind of command and of row with random fields. The commands come from the protos and
//! the rows from the loader, so a new kind is tested as soon as it exists.

use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};

use fastrand::Rng;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{CLUSTER_VERSION, Command, View, proto, required_version};
use prost::Message;

use super::schema::{KNOWN_ID, KNOWN_NAME, Schema};
use super::{check_apply, row_tags};
use crate::common::{
    ACCOUNTS, DAY, START_MS, TestNode, command, create_ca, create_key, done, iam, key_ref,
};

const CASES_PER_COMMAND: u64 = 32;
const CASES_PER_MESSAGE: u64 = 4;
/// The cluster version of the last release.
const RELEASED_VERSION: u32 = 13;
/// The field numbers of that release's commands.
const RELEASED_OPERATIONS: &[RangeInclusive<u32>] = &[
    16..=41,
    43..=45,
    48..=69,
    71..=79,
    81..=81,
    83..=84,
    96..=104,
    112..=119,
    128..=131,
    144..=147,
    160..=161,
    170..=170,
    180..=187,
    195..=195,
    200..=205,
    210..=215,
    220..=223,
    226..=226,
    232..=233,
    250..=251,
];

/// Returns a state of the newest cluster version, with records that random fields often name.
fn populated_state() -> View {
    let mut node = TestNode::initialised();
    node.raise_version();
    for operation in [create_ca(1), create_key(1), iam::create_role(0, KNOWN_NAME)] {
        node.run(operation);
    }
    let account = ACCOUNTS[0];
    let token = Some(proto::TokenRecord {
        accessor: KNOWN_NAME.into(),
        account,
        expires_ms: START_MS + DAY,
        latest_expiry_ms: START_MS + DAY,
        is_renewable: true,
        ..Default::default()
    });
    let mount = Some(proto::MountRecord { account, name: KNOWN_NAME.into(), ..Default::default() });
    let request = Some(proto::ApprovalRequest {
        id: KNOWN_ID.to_vec(),
        seals: vec![KNOWN_NAME.into()],
        ..Default::default()
    });
    let added = vec![proto::NewStoredKey {
        id: KNOWN_NAME.into(),
        ciphertext: vec![1; 8],
        ..Default::default()
    }];
    let client = Some(proto::KmipClientRecord {
        account,
        fingerprint: KNOWN_ID.to_vec(),
        role_id: iam::role_id(0),
        key: key_ref(1),
        ..Default::default()
    });
    for operation in [
        Operation::CreateToken(proto::CreateToken { token }),
        Operation::PutMount(proto::PutMount { mount, previous: None }),
        Operation::RequestApproval(proto::RequestApproval { request }),
        Operation::ChangeStoredKeys(proto::ChangeStoredKeys {
            key: key_ref(1),
            added,
            ..Default::default()
        }),
        Operation::AddKmipClient(proto::AddKmipClient { client }),
    ] {
        assert_eq!(node.run(operation), done());
    }
    node.view
}

/// Catching the panic lets a test name every input that fails.
fn panics(check: impl FnOnce()) -> bool {
    catch_unwind(AssertUnwindSafe(check)).is_err()
}

#[test]
fn no_kind_of_command_panics_or_applies_partially() {
    let (schema, view) = (Schema::load(), populated_state());
    assert!(schema.operations().any(|field| field.name() == "tick"));
    let mut failures = Vec::new();
    for field in schema.operations() {
        let mut commands = (0..CASES_PER_COMMAND).map(|seed| {
            let encoded = schema.random_field(field, &mut Rng::with_seed(seed));
            let operation = Command::decode(encoded.as_slice()).unwrap().operation.unwrap();
            Command {
                version: CLUSTER_VERSION,
                authorised_at: view.applied_index(),
                is_approved: true,
                ..command(START_MS, operation)
            }
        });
        failures.extend(commands.find(|malformed| {
            panics(|| {
                check_apply(&view, malformed);
                // This also checks that the resulting state can be reloaded.
                TestNode::with_state(&view).apply_command(malformed);
            })
        }));
    }
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
fn no_kind_of_row_panics_with_any_message_as_its_record() {
    let (schema, tags) = (Schema::load(), row_tags());
    assert!(populated_state().rows().all(|(key, _)| tags.contains(&key[0])));
    let mut failures = Vec::new();
    for name in schema.message_names() {
        for seed in 0..CASES_PER_MESSAGE {
            let record = schema.random_message(name, &mut Rng::with_seed(seed));
            for &tag in &tags {
                if panics(|| drop(View::from_rows([(vec![tag], record.clone())], 1))) {
                    failures.push(format!("tag {tag:#x} with {name} from seed {seed}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn exactly_the_commands_that_the_last_release_lacks_need_a_later_cluster_version() {
    let schema = Schema::load();
    for field in schema.operations() {
        let (tag, mut encoded) = (field.number().unsigned_abs(), Vec::<u8>::new());
        prost::encoding::bytes::encode(tag, &Vec::<u8>::new(), &mut encoded);
        let operation = Command::decode(encoded.as_slice()).unwrap().operation.unwrap();
        let is_released = RELEASED_OPERATIONS.iter().any(|tags| tags.contains(&tag));
        let version = required_version(&operation);
        assert_eq!(version <= RELEASED_VERSION, is_released, "{} needs {version}", field.name());
    }
}
