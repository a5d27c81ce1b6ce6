//! What clients and the scheduler do during the disasters.

use std::time::Duration;

use anyhow::{Context, Result};
use fastrand::Rng;
use keystead_state::CLUSTER_VERSION;
use keystead_state::proto;
use keystead_state::proto::command::Operation;
use keystead_types::KeyId;
use tokio::time::sleep;

use super::judge::served_view;
use super::site::Site;
use crate::sim::commands::create_account;
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::host::RunningNode;
use crate::sim::key_commands::{KEY_OWNER, create_key, key_id, propose, propose_patiently};
use crate::sim::world::World;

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

fn schedule_deletion(key: KeyId, window_days: u32) -> Operation {
    Operation::ScheduleKeyDeletion(proto::ScheduleKeyDeletion {
        key: Some(key.into()),
        window_days,
    })
}
