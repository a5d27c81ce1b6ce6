//! What clients and the scheduler do during the disasters.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use keystead_state::proto::command::Operation;
use keystead_state::proto::{self, outcome};
use keystead_state::{CLUSTER_VERSION, Command};
use keystead_types::{KeyId, KeySpec, KeyUsage, Origin};
use tokio::time::sleep;

use super::judge::served_view;
use super::site::Site;
use crate::sim::commands::create_account;
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::host::{Host, RunningNode};
use crate::sim::world::World;

const KEY_OWNER: u64 = 1;
const SCHEDULER_INTERVAL: Duration = Duration::from_secs(1);
/// Clients schedule the deletion of one key in this many.
const DOOMED_ONE_IN: u8 = 10;

/// Raises the cluster version, schedules the deletion of a key, and waits until all members have it.
pub(super) async fn prepare(site: &Site) -> Result<()> {
    let raise = Operation::RaiseVersion(proto::RaiseVersion { version: CLUSTER_VERSION });
    let account = create_account(KEY_OWNER).operation.context("a command without an operation")?;
    for operation in [raise, account, create_key(key_id(0)), schedule_deletion(key_id(0), 7)] {
        propose_patiently(&site.world.hosts[0], operation).await?;
    }
    for host in &site.world.hosts[..MEMBER_COUNT] {
        served_view(host).await.context("a member of the new Region does not serve")?;
    }
    Ok(())
}

/// Creates keys through random nodes: in bursts, or so slowly that the cluster is idle.
pub(super) async fn create_keys(site: &Site, mut rng: Rng) {
    let longest_pause_ms = [300, 2000, 10_000][rng.usize(0..3)];
    for key in (1..).map(key_id) {
        sleep(Duration::from_millis(rng.u64(5..longest_pause_ms))).await;
        let Some((id, _)) = site.world.random_running_node(&mut rng) else { continue };
        let host = &site.world.hosts[id];
        site.judge.note_request(key, id);
        let Ok(index) = propose(host, create_key(key)).await else { continue };
        site.world.trace_event(format!("key {key} at index {index} through host {id}"));
        site.judge.note_acknowledged(key, index, id);
        if rng.u8(..DOOMED_ONE_IN) == 0 {
            // Whether this is done or not, the key must stay.
            let _ = propose(host, schedule_deletion(key, rng.u32(7..=30))).await;
        }
    }
}

/// Proposes the deletion of each key whose date the clocks have reached. `apply` decides.
pub(super) async fn delete_keys_when_due(world: &World) {
    loop {
        sleep(SCHEDULER_INTERVAL).await;
        for host in &world.hosts {
            let Some(leader) = host.running_node().filter(RunningNode::is_leader) else { continue };
            let (view, now) = (leader.node.view(), leader.node.majority_time());
            let keys = Vec::from_iter(view.deletion_dates_reached(now).map(Into::into));
            if !keys.is_empty() {
                world.increment_counter("early deletions proposed");
                let _ =
                    propose(host, Operation::DeleteDueKeys(proto::DeleteDueKeys { keys })).await;
            }
        }
    }
}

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

fn key_id(number: u128) -> KeyId {
    KeyId::from_random(number.to_be_bytes(), false)
}

fn create_key(key: KeyId) -> Operation {
    let origin = Origin::AwsKms.code().into();
    Operation::CreateKey(proto::CreateKey {
        key: Some(key.into()),
        account: KEY_OWNER,
        spec: KeySpec::SymmetricDefault.code().into(),
        usage: KeyUsage::EncryptDecrypt.code().into(),
        origin,
        material: Some(proto::MaterialRecord {
            id: key.bytes().repeat(2),
            wrapped: key.bytes().to_vec(),
            origin,
            state: proto::MaterialState::Current.into(),
            ..Default::default()
        }),
        ..Default::default()
    })
}

fn schedule_deletion(key: KeyId, window_days: u32) -> Operation {
    Operation::ScheduleKeyDeletion(proto::ScheduleKeyDeletion {
        key: Some(key.into()),
        window_days,
    })
}
