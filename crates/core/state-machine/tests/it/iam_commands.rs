//! Checks what every command of `iam.proto` needs, so that a new one cannot go without it.

use std::collections::HashSet;
use std::mem::discriminant;

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{Command, Flag};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use prost::Message;
use prost_types::FileDescriptorSet;

use crate::common::iam;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
/// The model has no identity providers. `oidc_providers.rs` tests them.
const OUTSIDE_THE_MODEL: [&str; 4] =
    ["create_oidc_provider", "add_client_id", "remove_client_id", "put_thumbprints"];

/// Returns the name of each command, and an operation with empty fields.
fn iam_commands() -> Vec<(String, Operation)> {
    let files = FileDescriptorSet::decode(DESCRIPTORS).unwrap().file;
    let messages_of = |file_name: &str| {
        &files.iter().find(|file| file.name().ends_with(file_name)).unwrap().message_type
    };
    let command = messages_of("/commands.proto").iter().find(|message| message.name() == "Command");
    let mut commands = Vec::new();
    for field in command.unwrap().field.iter().filter(|field| field.oneof_index == Some(0)) {
        let type_name = field.type_name().rsplit('.').next().unwrap();
        if messages_of("/iam.proto").iter().any(|message| message.name() == type_name) {
            let mut encoded = Vec::new();
            let tag = field.number().unsigned_abs();
            prost::encoding::bytes::encode(tag, &Vec::<u8>::new(), &mut encoded);
            let operation = Command::decode(encoded.as_slice()).unwrap().operation.unwrap();
            commands.push((field.name().to_owned(), operation));
        }
    }
    assert!(commands.iter().any(|(name, _)| name == "create_user"));
    commands
}

#[test]
fn each_command_of_iam_has_the_flag() {
    for (name, operation) in iam_commands() {
        assert!(operation.has(Flag::ChangesIam), "give {name} `ChangesIam` in properties/table.rs");
    }
}

#[test]
fn each_command_of_iam_is_compared_with_the_model() {
    let strategy = iam::any_operation();
    let mut runner = TestRunner::deterministic();
    let generated: HashSet<_> = (0..5000)
        .map(|_| discriminant(&strategy.new_tree(&mut runner).unwrap().current()))
        .collect();
    for (name, operation) in iam_commands() {
        assert!(
            generated.contains(&discriminant(&operation)) || OUTSIDE_THE_MODEL.contains(&&*name),
            "add {name} to common/iam/random.rs and common/iam/model"
        );
    }
}
