//! Generates random messages from the descriptors of the protos.

use std::collections::BTreeMap;

use fastrand::Rng;
use prost::Message;
use prost::encoding::{bytes, fixed64, string, uint64};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet};

use crate::common::{ACCOUNTS, DAY, START_MS, iam, key_ref};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
const COMMAND: &str = ".keystead.state.v1.Command";
const KEY_REF: &str = ".keystead.state.v1.KeyRef";

/// Random fields often have this text, which is valid as a name and as the accessor of a token.
pub const KNOWN_NAME: &str = "ASIA0000000000000001";
/// Random fields often have these bytes, which are valid as an id and as a fingerprint.
pub const KNOWN_ID: [u8; 32] = [1; 32];

/// The fields of each message, by the message's full name.
pub struct Schema(BTreeMap<String, Vec<FieldDescriptorProto>>);

impl Schema {
    pub fn load() -> Self {
        let mut schema = Self(BTreeMap::new());
        for file in FileDescriptorSet::decode(DESCRIPTORS).unwrap().file {
            schema.add_messages(&format!(".{}", file.package()), &file.message_type);
        }
        schema
    }

    fn add_messages(&mut self, scope: &str, messages: &[DescriptorProto]) {
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            self.add_messages(&name, &message.nested_type);
            self.0.insert(name, message.field.clone());
        }
    }

    pub fn message_names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns the fields of `operation`, which is the first `oneof` of a command.
    pub fn operations(&self) -> impl Iterator<Item = &FieldDescriptorProto> {
        self.0[COMMAND].iter().filter(|field| field.oneof_index == Some(0))
    }

    /// Returns an encoded message in which most fields are set.
    pub fn random_message(&self, name: &str, random: &mut Rng) -> Vec<u8> {
        if name == KEY_REF && random.u8(..4) > 0 {
            return key_ref(1).unwrap().encode_to_vec();
        }
        let mut encoded = Vec::new();
        for field in &self.0[name] {
            let count = match field.label() {
                Label::Repeated => random.u8(..3),
                _ if field.oneof_index.is_some() => random.u8(..2),
                _ => u8::from(random.u8(..8) > 0),
            };
            for _ in 0..count {
                encoded.extend(self.random_field(field, random));
            }
        }
        encoded
    }

    /// Returns an encoded message that has only this field.
    pub fn random_field(&self, field: &FieldDescriptorProto, random: &mut Rng) -> Vec<u8> {
        let (tag, name) = (field.number().unsigned_abs(), field.name());
        let mut encoded = Vec::new();
        match field.r#type() {
            Type::Message => {
                bytes::encode(tag, &self.random_message(field.type_name(), random), &mut encoded)
            }
            Type::Bytes => bytes::encode(tag, &random_bytes(random), &mut encoded),
            Type::String => string::encode(tag, &random_text(name, random), &mut encoded),
            Type::Bool => uint64::encode(tag, &random.u64(..2), &mut encoded),
            Type::Enum => uint64::encode(tag, &random.u64(..6), &mut encoded),
            Type::Int32 | Type::Uint32 => {
                let number = random_number(name, random).min(u64::from(u32::MAX));
                uint64::encode(tag, &number, &mut encoded);
            }
            Type::Uint64 => uint64::encode(tag, &random_number(name, random), &mut encoded),
            Type::Fixed64 => fixed64::encode(tag, &random_number(name, random), &mut encoded),
            other => panic!("add random values of the type {other:?} for the field {name}"),
        }
        encoded
    }
}

fn random_number(field_name: &str, random: &mut Rng) -> u64 {
    match random.u8(..8) {
        0 => u64::MAX,
        1 => random.u64(..),
        _ if field_name == "account" => ACCOUNTS[0],
        _ if field_name.ends_with("_ms") => START_MS + random.u64(..2 * DAY),
        _ => random.u64(..4),
    }
}

fn random_bytes(random: &mut Rng) -> Vec<u8> {
    match random.u8(..4) {
        0 => vec![random.u8(..); random.usize(..40)],
        1 => vec![2; 16 * random.usize(..3)],
        _ => KNOWN_ID.to_vec(),
    }
}

fn random_text(field_name: &str, random: &mut Rng) -> String {
    match random.u8(..6) {
        0 => random.char(..).to_string().repeat(random.usize(..300)),
        1 | 2 => format!("ASIA{:016}", random.u8(2..)),
        _ if field_name == "role_id" => iam::role_id(0),
        _ if field_name == "region" => "us-east-1".to_owned(),
        _ => KNOWN_NAME.to_owned(),
    }
}
