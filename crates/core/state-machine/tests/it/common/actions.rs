//! Random commands over a few keys and accounts, so that the commands often interact.

use std::collections::BTreeMap;

use keystead_state_machine::proto;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{Command, View};
use keystead_types::{KeySpec, KeyUsage, Origin};
use proptest::prelude::*;

use super::*;

/// The number of distinct keys.
pub const KEY_COUNT: u8 = 6;
/// The number of distinct key materials. A key's first key material has the key's number.
pub const MATERIAL_COUNT: u8 = 30;
/// Alias names. The last two belong to AWS managed keys.
pub const ALIAS_NAMES: [&str; 6] =
    ["alias/-", "alias/a", "alias/a/b", "alias/Z_9", MANAGED_ALIASES[0], MANAGED_ALIASES[1]];
pub const MANAGED_ALIASES: [&str; 2] = ["alias/aws/ebs", "alias/aws/s3"];
/// The accounts that commands use: the two initial ones, and one that a command may create.
pub const ALL_ACCOUNTS: [u64; 3] = [ACCOUNTS[0], ACCOUNTS[1], 0];
pub const ALL_ACCESS_KEYS: [&str; 3] = [ACCESS_KEYS[0], ACCESS_KEYS[1], "ACCESS2"];
pub const POLICIES: [&str; 3] = ["", "{}", "{\"Version\":\"2012-10-17\"}"];
/// Key spec, key usage and key type. An alias can only move between keys of one type.
pub const KEY_KINDS: [(KeySpec, KeyUsage, u8); 4] = [
    (KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt, 0),
    (KeySpec::Hmac256, KeyUsage::GenerateVerifyMac, 1),
    (KeySpec::Rsa2048, KeyUsage::EncryptDecrypt, 2),
    (KeySpec::EccNistP256, KeyUsage::SignVerify, 2),
];

/// One operation, in the simplified form that the tests use.
#[derive(Debug, Clone)]
pub enum Action {
    CreateAccount(u64, &'static str),
    CreateCa(u8),
    CreateKey(NewKey),
    /// The account, the alias and the key number.
    CreateManagedKey(u64, &'static str, u8),
    Enable(u8),
    Disable(u8),
    SetDescription(u8, String),
    ScheduleDeletion(u8, u32),
    CancelDeletion(u8),
    DeleteDueKeys(Vec<u8>),
    CreateAlias(u64, &'static str, u8),
    UpdateAlias(u64, &'static str, u8),
    DeleteAlias(u64, &'static str),
    Tag(u8, BTreeMap<String, String>),
    Untag(u8, Vec<String>),
    EnableRotation(u8, u32),
    DisableRotation(u8),
    Rotate(u8, u8),
    RotateDueKeys(Vec<(u8, u8)>),
    /// The key, time and operation of each use.
    RecordKeyUses(Vec<(u8, u64, u32)>),
    /// An IAM operation. IAM has a separate model.
    Iam(Box<Operation>),
    Tick,
}

#[derive(Debug, Clone)]
pub struct NewKey {
    pub number: u8,
    pub account: u64,
    pub kind: (KeySpec, KeyUsage, u8),
    pub imported: bool,
    pub policy: &'static str,
    pub tags: BTreeMap<String, String>,
}

/// An action and the other fields of its command.
#[derive(Debug, Clone)]
pub struct Step {
    pub action: Action,
    /// The proposer's time relative to the replicated clock, in milliseconds.
    pub clock_offset_ms: i64,
    /// The number of log entries between authorisation and execution.
    pub authorisation_lag: u64,
    pub request_number: Option<u32>,
    pub access_key: Option<&'static str>,
}

impl Step {
    /// Builds the command for a state with this clock and log index.
    pub fn command(&self, clock: u64, applied: u64) -> Command {
        Command {
            request_id: self.request_number.map(request_id).unwrap_or_default(),
            authorised_at: applied.saturating_sub(self.authorisation_lag),
            access_key_id: self.access_key.unwrap_or_default().into(),
            ..command(clock.saturating_add_signed(self.clock_offset_ms), self.action.operation())
        }
    }

    pub fn command_for(&self, view: &View) -> Command {
        self.command(view.clock().0, view.applied_index())
    }
}

impl Action {
    pub fn operation(&self) -> Operation {
        match self {
            Self::CreateAccount(account, access_key) => create_account(*account, access_key),
            Self::CreateCa(number) => create_ca(*number),
            Self::CreateKey(new) => new.operation(),
            Self::CreateManagedKey(account, name, number) => {
                let service = name.strip_prefix("alias/aws/").unwrap();
                let (account, key) = (*account, managed_key(*number, service));
                Operation::CreateManagedKey(proto::CreateManagedKey { account, ..key })
            }
            Self::Enable(key) => enable(*key),
            Self::Disable(key) => disable(*key),
            Self::SetDescription(key, text) => set_description(*key, text),
            Self::ScheduleDeletion(key, days) => schedule_deletion(*key, *days),
            Self::CancelDeletion(key) => cancel_deletion(*key),
            Self::DeleteDueKeys(keys) => delete_due_keys(keys),
            Self::CreateAlias(account, name, key) => create_alias(*account, name, *key),
            Self::UpdateAlias(account, name, key) => update_alias(*account, name, *key),
            Self::DeleteAlias(account, name) => delete_alias(*account, name),
            Self::Tag(key, tags) => Operation::TagKey(proto::TagKey {
                key: key_ref(*key),
                tags: tags.clone(),
                ignores_tags: false,
            }),
            Self::Untag(key, names) => {
                let tag_keys = names.clone();
                Operation::UntagKey(proto::UntagKey {
                    key: key_ref(*key),
                    tag_keys,
                    ignores_tags: false,
                })
            }
            Self::EnableRotation(key, days) => enable_rotation(*key, *days),
            Self::DisableRotation(key) => disable_rotation(*key),
            Self::Rotate(key, number) => rotate(*key, *number),
            Self::RotateDueKeys(keys) => rotate_due_keys(keys),
            Self::RecordKeyUses(uses) => {
                let uses =
                    uses.iter().map(|&(key, at, operation)| key_use_record(key, at, operation));
                record_uses(uses.collect())
            }
            Self::Iam(operation) => Operation::clone(operation),
            Self::Tick => tick(),
        }
    }
}

impl NewKey {
    pub fn origin(&self) -> Origin {
        if self.imported { Origin::External } else { Origin::AwsKms }
    }

    fn operation(&self) -> Operation {
        let (spec, usage, _) = self.kind;
        Operation::CreateKey(proto::CreateKey {
            account: self.account,
            spec: spec.code().into(),
            usage: usage.code().into(),
            origin: self.origin().code().into(),
            material: (!self.imported).then(|| material(self.number)),
            policy: self.policy.into(),
            tags: self.tags.clone(),
            ..symmetric_key(self.number)
        })
    }
}

pub fn steps(most: usize) -> impl Strategy<Value = Vec<Step>> {
    proptest::collection::vec(step(), 0..=most)
}

/// Generates a step, which may be an IAM operation.
pub fn kms_or_iam_step() -> BoxedStrategy<Step> {
    let of_iam = iam::any_operation().prop_map(|operation| Action::Iam(Box::new(operation)));
    let of_iam = (of_iam, step()).prop_map(|(action, step)| Step { action, ..step });
    prop_oneof![step(), of_iam].boxed()
}

/// Generates steps that create a few IAM entities, followed by random KMS and IAM steps.
pub fn kms_and_iam_steps(most: usize) -> impl Strategy<Value = Vec<Step>> {
    let beginning = iam::initial_operations().into_iter().map(|first| {
        let action = Action::Iam(Box::new(first));
        Step {
            action,
            clock_offset_ms: 0,
            authorisation_lag: 0,
            request_number: None,
            access_key: None,
        }
    });
    let beginning: Vec<_> = beginning.collect();
    let rest = proptest::collection::vec(kms_or_iam_step(), 0..=most);
    rest.prop_map(move |rest| beginning.iter().cloned().chain(rest).collect())
}

pub fn step() -> impl Strategy<Value = Step> {
    let eight_days = 8 * i64::try_from(DAY).unwrap();
    let time = prop_oneof![
        4 => Just(0),
        4 => 1..2000_i64,
        2 => Just(600_000_i64),
        2 => Just(600_001_i64),
        1 => -100_000..0_i64,
        2 => Just(eight_days),
        1 => Just(90 * 24 * 60 * 60 * 1000),
    ];
    let lag = prop_oneof![3 => Just(0_u64), 1 => 1..4_u64, 1 => Just(1000)];
    let request = prop_oneof![1 => Just(None), 1 => (0..8_u32).prop_map(Some)];
    let access_key = prop_oneof![
        3 => Just(None),
        1 => proptest::sample::select(&ALL_ACCESS_KEYS[..]).prop_map(Some),
    ];
    (action(), time, lag, request, access_key).prop_map(
        |(action, time, lag, request, access_key)| Step {
            action,
            clock_offset_ms: time,
            authorisation_lag: lag,
            request_number: request,
            access_key,
        },
    )
}

fn action() -> impl Strategy<Value = Action> {
    let key = || 0..KEY_COUNT;
    let name = || proptest::sample::select(&ALIAS_NAMES[..]);
    let access_key = proptest::sample::select(&ALL_ACCESS_KEYS[..]);
    let days = proptest::sample::select(vec![0_u32, 7, 8, 30, u32::MAX]);
    prop_oneof![
        1 => (owner(), access_key).prop_map(|(a, k)| Action::CreateAccount(a, k)),
        1 => (0..3_u8).prop_map(Action::CreateCa),
        6 => new_key().prop_map(Action::CreateKey),
        2 => (owner(), proptest::sample::select(&MANAGED_ALIASES[..]), key())
            .prop_map(|(a, n, k)| Action::CreateManagedKey(a, n, k)),
        2 => key().prop_map(Action::Enable),
        2 => key().prop_map(Action::Disable),
        1 => (key(), "[a-c]{0,2}").prop_map(|(key, text)| Action::SetDescription(key, text)),
        3 => (key(), days).prop_map(|(key, days)| Action::ScheduleDeletion(key, days)),
        2 => key().prop_map(Action::CancelDeletion),
        3 => proptest::collection::vec(key(), 0..6).prop_map(Action::DeleteDueKeys),
        5 => (owner(), name(), key()).prop_map(|(a, n, k)| Action::CreateAlias(a, n, k)),
        4 => (owner(), name(), key()).prop_map(|(a, n, k)| Action::UpdateAlias(a, n, k)),
        2 => (owner(), name()).prop_map(|(a, n)| Action::DeleteAlias(a, n)),
        2 => (key(), tags()).prop_map(|(key, tags)| Action::Tag(key, tags)),
        1 => (key(), proptest::collection::vec("t[0-4]", 0..3))
            .prop_map(|(key, names)| Action::Untag(key, names)),
        3 => (key(), proptest::sample::select(vec![0_u32, 90, 90, 2560]))
            .prop_map(|(key, days)| Action::EnableRotation(key, days)),
        1 => key().prop_map(Action::DisableRotation),
        3 => (key(), 0..MATERIAL_COUNT).prop_map(|(key, number)| Action::Rotate(key, number)),
        3 => proptest::collection::vec((key(), 0..MATERIAL_COUNT), 0..6).prop_map(Action::RotateDueKeys),
        2 => proptest::collection::vec(key_use(), 0..4).prop_map(Action::RecordKeyUses),
        1 => Just(Action::Tick),
    ]
}

/// Generates a key use, whose time may be in the future.
fn key_use() -> impl Strategy<Value = (u8, u64, u32)> {
    (0..KEY_COUNT, START_MS..START_MS + 10 * DAY, 1..15_u32)
}

fn new_key() -> impl Strategy<Value = NewKey> {
    (
        0..KEY_COUNT,
        owner(),
        prop_oneof![3 => Just(KEY_KINDS[0]), 2 => proptest::sample::select(&KEY_KINDS[..])],
        proptest::bool::weighted(0.2),
        proptest::sample::select(&POLICIES[..]),
        tags(),
    )
        .prop_map(|(number, account, kind, imported, policy, tags)| NewKey {
            number,
            account,
            kind,
            imported,
            policy,
            tags,
        })
}

/// Generates an account, usually the first, so that keys and aliases often share an account.
fn owner() -> impl Strategy<Value = u64> {
    prop_oneof![4 => Just(ACCOUNTS[0]), 1 => proptest::sample::select(&ALL_ACCOUNTS[..])]
}

/// Generates a few tags, or a number of tags just below, at or above the limit.
fn tags() -> impl Strategy<Value = BTreeMap<String, String>> {
    let many = |count: usize| (0..count).map(|n| (format!("many{n:02}"), "x".into())).collect();
    prop_oneof![
        8 => proptest::collection::btree_map("t[0-4]", "[xy]{0,1}", 0..3),
        1 => (48..=51_usize).prop_map(many),
    ]
}
