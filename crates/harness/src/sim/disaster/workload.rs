//! What clients and the scheduler do during the disasters. An account stands for any change that
//! must not be lost, such as a key.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use keystead_state::proto::command::Operation;
use keystead_state::proto::{self, outcome};
use keystead_state::{CLUSTER_VERSION, Command};
use keystead_types::{KeyId, KeySpec, KeyUsage, Origin};
use tokio::time::sleep;

use super::judge::Judge;
use crate::sim::commands::create_account;
use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::world::World;

const KEY_OWNER: u64 = 1;
const SCHEDULER_INTERVAL: Duration = Duration::from_secs(1);

/// The key whose deletion is a week away. A simulation lasts some minutes.
pub(super) fn doomed_key() -> KeyId {
    KeyId::from_random([7; 16], false)
}

/// Raises the cluster version, creates the doomed key, and waits until all members have it.
pub(super) async fn prepare(world: &World) -> Result<()> {
    let key = Some(doomed_key().into());
    let create = proto::CreateKey {
        key: key.clone(),
        account: KEY_OWNER,
        spec: KeySpec::SymmetricDefault.code().into(),
        usage: KeyUsage::EncryptDecrypt.code().into(),
        origin: Origin::External.code().into(),
        ..Default::default()
    };
    let schedule = proto::ScheduleKeyDeletion { key, window_days: 7 };
    let raise = proto::RaiseVersion { version: CLUSTER_VERSION };
    let commands = [
        system_command(Operation::RaiseVersion(raise)),
        create_account(KEY_OWNER),
        system_command(Operation::CreateKey(create)),
        system_command(Operation::ScheduleKeyDeletion(schedule)),
    ];
    let leader = world.leader().and_then(|host| world.hosts[host].running_node());
    let leader = leader.context("the new Region has no leader")?;
    for command in commands {
        let (outcome, _) = leader.node.propose(command).await?;
        ensure!(!matches!(outcome.result, Some(outcome::Result::Rejected(_))), "{outcome:?}");
    }
    let index = leader.node.view().applied_index();
    for running in world.hosts[..MEMBER_COUNT].iter().filter_map(|host| host.running_node()) {
        while running.node.view().applied_index() < index {
            sleep(SCHEDULER_INTERVAL).await;
        }
    }
    Ok(())
}

/// Creates accounts through random nodes: in bursts, or so slowly that the cluster is idle.
pub(super) async fn create_accounts(world: &World, judge: &Judge, mut rng: Rng) {
    let longest_pause_ms = [100, 1000, 10_000][rng.usize(0..3)];
    for number in KEY_OWNER + 1.. {
        sleep(Duration::from_millis(rng.u64(5..longest_pause_ms))).await;
        let Some((host, running)) = world.random_running_node(&mut rng) else { continue };
        let proposed = running.unless_crashed(running.node.propose(create_account(number))).await;
        if let Some(Ok((_, index))) = proposed {
            world.trace_event(format!("account {number} at index {index} through host {host}"));
            judge.note_acknowledged(number, host);
        }
    }
}

/// Proposes the deletion whenever the leader's scheduler would. `apply` decides.
pub(super) async fn delete_key_when_due(world: &World) {
    loop {
        sleep(SCHEDULER_INTERVAL).await;
        let Some(leader) = world.leader().and_then(|host| world.hosts[host].running_node()) else {
            continue;
        };
        let (view, now) = (leader.node.view(), leader.node.majority_time());
        if view.key(&doomed_key()).is_some_and(|key| key.deletion_at <= Some(now)) {
            world.increment_counter("early deletions proposed");
            let delete = proto::DeleteDueKeys { keys: vec![doomed_key().into()] };
            let command = system_command(Operation::DeleteDueKeys(delete));
            leader.unless_crashed(leader.node.propose(command)).await;
        }
    }
}

fn system_command(operation: Operation) -> Command {
    let operation = Some(operation);
    Command { version: CLUSTER_VERSION, authorised_at: u64::MAX, operation, ..Command::default() }
}
