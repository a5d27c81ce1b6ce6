//! Commands for keys, whose material is made up, and how simulated clients propose them.

use anyhow::{Context, Result, ensure};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{CLUSTER_VERSION, Command};
use keystead_types::{KeyId, KeySpec, KeyUsage, Origin};

use super::host::Host;

pub(super) const KEY_OWNER: u64 = 1;

/// Returns the log index of the change.
pub(super) async fn propose(host: &Host, operation: Operation) -> Result<u64> {
    let one = host.running_node().context("the node is down")?;
    let command = Command {
        request_id: keystead_crypto::random::bytes::<32>()?.into(),
        version: CLUSTER_VERSION,
        authorised_at: u64::MAX,
        operation: Some(operation),
        ..Command::default()
    };
    let answer = one.unless_crashed(one.node.propose(command)).await;
    let (outcome, index) = answer.context("the node has crashed")??;
    ensure!(!matches!(outcome.result, Some(outcome::Result::Rejected(_))), "{outcome:?}");
    Ok(index)
}

/// Repeats a change once, as a person would.
pub(super) async fn propose_patiently(host: &Host, operation: Operation) -> Result<u64> {
    match propose(host, operation.clone()).await {
        Err(_) => propose(host, operation).await,
        done => done,
    }
}

pub(super) fn key_id(number: u128) -> KeyId {
    KeyId::from_random(number.to_be_bytes(), false)
}

pub(super) fn create_key(key: KeyId) -> Operation {
    let origin = Origin::AwsKms.code().into();
    Operation::CreateKey(proto::CreateKey {
        key: Some(key.into()),
        account: KEY_OWNER,
        spec: KeySpec::SymmetricDefault.code().into(),
        usage: KeyUsage::EncryptDecrypt.code().into(),
        origin,
        material: Some(material(key)),
        ..Default::default()
    })
}

pub(super) fn material(unique: KeyId) -> proto::MaterialRecord {
    proto::MaterialRecord {
        id: unique.bytes().repeat(2),
        wrapped: unique.bytes().to_vec(),
        origin: Origin::AwsKms.code().into(),
        state: proto::MaterialState::Current.into(),
        ..Default::default()
    }
}
