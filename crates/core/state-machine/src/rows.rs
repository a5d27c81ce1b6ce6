//! Builds the keys of rows: a tag byte for the kind of record, then fixed-width ids or numbers.
//! A row key never contains a name in clear, only its [`name_hash`].

use std::ops::RangeInclusive;

use keystead_types::{
    AccessKeyId, AccountId, AliasName, GrantId, GroupId, KeyId, MaterialId, NodeId, OidcProviderId,
    PolicyId, Region, RoleId, UnixMillis, UserId,
};
use prost::Message;

use crate::proto::{
    CertificateRecord, CredentialLink, OriginRecord, PersonRecord, RevocationRecord,
};

/// The tag bytes that the state's row keys may begin with. The others are reserved for the store.
pub const ROW_TAGS: RangeInclusive<u8> = 0x10..=0xEF;

/// A row to write, or to delete if `value` is `None`. Values are plaintext; the store encrypts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowChange {
    pub key: Vec<u8>,
    /// The encoded record.
    pub value: Option<Vec<u8>>,
}

pub(crate) const CLUSTER: u8 = 0x10;
pub(crate) const DOMAIN_KEY: u8 = 0x11;
pub(crate) const ACCOUNT: u8 = 0x12;
pub(crate) const ACCESS_KEY: u8 = 0x13;
pub(crate) const POLICY_TEXT: u8 = 0x14;
pub(crate) const KEY: u8 = 0x15;
pub(crate) const ALIAS: u8 = 0x16;

// 0x17 is reserved: the first release reads it as another kind of row.
pub(crate) const CA: u8 = 0x18;
pub(crate) const REQUEST_CHUNK: u8 = 0x19;
pub(crate) const GROUP: u8 = 0x20;
pub(crate) const MANAGED_POLICY: u8 = 0x21;
pub(crate) const USER: u8 = 0x22;
pub(crate) const GRANT: u8 = 0x23;
pub(crate) const KEY_USE: u8 = 0x24;
pub(crate) const DELETED_MATERIAL: u8 = 0x25;
pub(crate) const ERASURE_REPORT: u8 = 0x26;
pub(crate) const ROLE: u8 = 0x27;
pub(crate) const OIDC_PROVIDER: u8 = 0x28;
pub(crate) const REGION_IDENTITY: u8 = 0x29;
pub(crate) const REGION_PEER: u8 = 0x2A;
pub(crate) const REGION_STREAM: u8 = 0x2B;
pub(crate) const OUTGOING_MESSAGE: u8 = 0x2C;
pub(crate) const FORWARDED_CALL: u8 = 0x2D;
pub(crate) const IDENTITY_USE: u8 = 0x2E;
pub(crate) const KEY_STORE: u8 = 0x2F;
pub(crate) const AUDIT: u8 = 0x30;
pub(crate) const CHANGE_RECORD: u8 = 0x31;
pub(crate) const ANCHOR: u8 = 0x32;
pub(crate) const STRICT_ARCHIVE: u8 = 0x33;
pub(crate) const UNARCHIVED_MATERIAL: u8 = 0x34;
pub(crate) const TRAIL: u8 = 0x35;
pub(crate) const DELIVERY: u8 = 0x36;
pub(crate) const USAGE: u8 = 0x37;
pub(crate) const LINEAGE: u8 = 0x38;
pub(crate) const LAST_TENURE: u8 = 0x39;
pub(crate) const OPERATORS: u8 = 0x3A;
pub(crate) const TOKEN: u8 = 0x3B;
pub(crate) const MOUNT: u8 = 0x3C;
pub(crate) const STORED_KEY: u8 = 0x3D;
pub(crate) const KMIP_CLIENT: u8 = 0x3E;
// From cluster version 13.
pub(crate) const ORIGIN: u8 = 0x44;
// From cluster version 13.
pub(crate) const CERTIFICATE: u8 = 0x45;
// From cluster version 13.
pub(crate) const REVOCATION: u8 = 0x46;
// From cluster version 13.
pub(crate) const SETUP: u8 = 0x47;
// From cluster version 14.
pub(crate) const PERSON: u8 = 0x48;
// From cluster version 14.
pub(crate) const REMOVED_KMIP_CLIENTS: u8 = 0x4C;
// From cluster version 14.
pub(crate) const REVOCATION_ADVICE: u8 = 0x4D;

pub(crate) fn cluster() -> Vec<u8> {
    vec![CLUSTER]
}

pub(crate) fn domain_key(epoch: u32) -> Vec<u8> {
    row_key(DOMAIN_KEY, &[&epoch.to_be_bytes()])
}

pub(crate) fn ca() -> Vec<u8> {
    vec![CA]
}

pub(crate) fn account(id: AccountId) -> Vec<u8> {
    row_key(ACCOUNT, &[&id.number().to_be_bytes()])
}

pub(crate) fn access_key(id: &AccessKeyId) -> Vec<u8> {
    row_key(ACCESS_KEY, &[&name_hash(id.as_str())])
}

pub(crate) fn policy_text(id: &[u8; 32]) -> Vec<u8> {
    row_key(POLICY_TEXT, &[id])
}

pub(crate) fn key(id: &KeyId) -> Vec<u8> {
    row_key(KEY, &[&[u8::from(id.is_multi_region())], id.bytes()])
}

pub(crate) fn alias(account: AccountId, name: &AliasName) -> Vec<u8> {
    row_key(ALIAS, &[&account.number().to_be_bytes(), &name_hash(name.as_str())])
}

pub(crate) fn grant(key: &KeyId, id: &GrantId) -> Vec<u8> {
    row_key(GRANT, &[&[u8::from(key.is_multi_region())], key.bytes(), id.bytes()])
}

pub(crate) fn key_use(key: &KeyId) -> Vec<u8> {
    row_key(KEY_USE, &[&[u8::from(key.is_multi_region())], key.bytes()])
}

pub(crate) fn identity_use(id: &str) -> Vec<u8> {
    row_key(IDENTITY_USE, &[&name_hash(id)])
}

pub(crate) fn key_store(id: &str) -> Vec<u8> {
    row_key(KEY_STORE, &[&name_hash(id)])
}

pub(crate) fn deleted_material(key: &KeyId) -> Vec<u8> {
    row_key(DELETED_MATERIAL, &[&[u8::from(key.is_multi_region())], key.bytes()])
}

pub(crate) fn erasure_report(node: NodeId, through: u64) -> Vec<u8> {
    row_key(ERASURE_REPORT, &[&node.0.to_be_bytes(), &through.to_be_bytes()])
}

pub(crate) fn request_chunk(number: u64) -> Vec<u8> {
    row_key(REQUEST_CHUNK, &[&number.to_be_bytes()])
}

/// Returns the chunk number, if `row` is the row key of a request chunk.
pub(crate) fn chunk_number(row: &[u8]) -> Option<u64> {
    let number = row.strip_prefix(&[REQUEST_CHUNK])?;
    Some(u64::from_be_bytes(number.try_into().ok()?))
}

pub(crate) fn group(id: GroupId) -> Vec<u8> {
    row_key(GROUP, &[&name_hash(&id.to_string())])
}

pub(crate) fn managed_policy(id: PolicyId) -> Vec<u8> {
    row_key(MANAGED_POLICY, &[&name_hash(&id.to_string())])
}

pub(crate) fn user(id: UserId) -> Vec<u8> {
    row_key(USER, &[&name_hash(&id.to_string())])
}

pub(crate) fn role(id: RoleId) -> Vec<u8> {
    row_key(ROLE, &[&name_hash(&id.to_string())])
}

pub(crate) fn oidc_provider(id: OidcProviderId) -> Vec<u8> {
    row_key(OIDC_PROVIDER, &[&name_hash(&id.to_string())])
}

pub(crate) fn forwarded_call(signed_at: UnixMillis, digest: &[u8; 32]) -> Vec<u8> {
    row_key(FORWARDED_CALL, &[&signed_at.0.to_be_bytes(), digest])
}

pub(crate) fn token(accessor: &str) -> Vec<u8> {
    row_key(TOKEN, &[&name_hash(accessor)])
}

pub(crate) fn origin(record: &OriginRecord) -> Vec<u8> {
    link_row(ORIGIN, record.credential.as_ref())
}

pub(crate) fn certificate(record: &CertificateRecord) -> Vec<u8> {
    row_key(CERTIFICATE, &[&name_hash(&record.fingerprint)])
}

pub(crate) fn revocation(record: &RevocationRecord) -> Vec<u8> {
    link_row(REVOCATION, record.subject.as_ref())
}

pub(crate) fn person(record: &PersonRecord) -> Vec<u8> {
    link_row(PERSON, Some(&record.link()))
}

fn link_row(tag: u8, link: Option<&CredentialLink>) -> Vec<u8> {
    row_key(tag, &[&name_hash(&link.map(Message::encode_to_vec).unwrap_or_default())])
}

pub(crate) fn mount(account: u64, name: &str) -> Vec<u8> {
    row_key(MOUNT, &[&account.to_be_bytes(), &name_hash(name)])
}

pub(crate) fn stored_key(key: &KeyId, id: &str) -> Vec<u8> {
    row_key(STORED_KEY, &[&[u8::from(key.is_multi_region())], key.bytes(), &name_hash(id)])
}

pub(crate) fn removed_kmip_clients(account: u64) -> Vec<u8> {
    row_key(REMOVED_KMIP_CLIENTS, &[&account.to_be_bytes()])
}

pub(crate) fn kmip_client(account: u64, fingerprint: &[u8; 32]) -> Vec<u8> {
    row_key(KMIP_CLIENT, &[&account.to_be_bytes(), &name_hash(fingerprint)])
}

pub(crate) fn region_identity() -> Vec<u8> {
    vec![REGION_IDENTITY]
}

pub(crate) fn region_peer(region: &Region) -> Vec<u8> {
    row_key(REGION_PEER, &[&name_hash(region.as_str())])
}

pub(crate) fn region_stream(region: &Region) -> Vec<u8> {
    row_key(REGION_STREAM, &[&name_hash(region.as_str())])
}

pub(crate) fn outgoing_message(region: &Region, sequence: u64) -> Vec<u8> {
    row_key(OUTGOING_MESSAGE, &[&name_hash(region.as_str()), &sequence.to_be_bytes()])
}

pub(crate) fn audit() -> Vec<u8> {
    vec![AUDIT]
}

pub(crate) fn change_record(number: u64) -> Vec<u8> {
    row_key(CHANGE_RECORD, &[&number.to_be_bytes()])
}

/// Whether this is the row of a change's audit record. Such a row is written only once, and its key
/// ends with a consecutive number.
pub fn is_change_record(row: &[u8]) -> bool {
    matches!(row, [CHANGE_RECORD, number @ ..] if number.len() == size_of::<u64>())
}

pub(crate) fn anchor(origin: &str) -> Vec<u8> {
    row_key(ANCHOR, &[&name_hash(origin)])
}

pub(crate) fn strict_archive() -> Vec<u8> {
    vec![STRICT_ARCHIVE]
}

pub(crate) fn unarchived_material(key: &KeyId, material: &MaterialId) -> Vec<u8> {
    let material = name_hash(&material.to_string());
    row_key(UNARCHIVED_MATERIAL, &[&[u8::from(key.is_multi_region())], key.bytes(), &material])
}

pub(crate) fn trail(origin: &str) -> Vec<u8> {
    row_key(TRAIL, &[&name_hash(origin)])
}

pub(crate) fn delivery(origin: &str) -> Vec<u8> {
    row_key(DELIVERY, &[&name_hash(origin)])
}

/// Names a row of usage counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UsageRow {
    pub period: u64,
    key: [u8; 16],
    caller: [u8; 16],
}

impl UsageRow {
    pub fn new(period: u64, key: &str, encoded_caller: &[u8]) -> Self {
        Self { period, key: name_hash(key), caller: name_hash(encoded_caller) }
    }
}

pub(crate) fn usage(row: &UsageRow) -> Vec<u8> {
    row_key(USAGE, &[&row.period.to_be_bytes(), &row.key, &row.caller])
}

pub(crate) fn usage_of_key(period: u64, key: &str) -> RangeInclusive<UsageRow> {
    let first = UsageRow { period, key: name_hash(key), caller: [0; 16] };
    first..=UsageRow { caller: [u8::MAX; 16], ..first }
}

/// Returns the first 16 bytes of a name's SHA-256. The hash shows only whether two names are equal.
pub(crate) fn name_hash(name: &(impl AsRef<[u8]> + ?Sized)) -> [u8; 16] {
    let digest = keystead_crypto::digest::sha256(name.as_ref());
    let mut half = [0; 16];
    half.copy_from_slice(&digest[..16]);
    half
}

fn row_key(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + parts.iter().map(|part| part.len()).sum::<usize>());
    key.push(tag);
    for part in parts {
        key.extend_from_slice(part);
    }
    key
}
