//! Injects the faults of a plan.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use keystead_raft::{MembershipChange, MembershipStatus};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::fault_schedule::{Fault, ScheduledFault, TEMPORARY_HOST, Target};
use super::network::HostId;
use super::world::World;

/// The wait after a skewed clock is reset, so that the other nodes' reports of that clock expire.
const CLOCK_SETTLE_TIME: Duration = Duration::from_secs(4);
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// Injects the planned faults and returns their tasks, some of which may still be running.
pub(super) async fn execute_plan(
    world: &Arc<World>,
    plan: Vec<ScheduledFault>,
) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::new();
    for step in plan {
        sleep(step.delay).await;
        if !world.ledger().violations().is_empty() {
            break;
        }
        tasks.push(tokio::spawn(inject(Arc::clone(world), step)));
    }
    tasks
}

async fn inject(world: Arc<World>, step: ScheduledFault) {
    let ScheduledFault { fault, duration, .. } = step;
    world.trace_event(step.to_string());
    match fault {
        Fault::Crash(target) => crash(&world, target, duration).await,
        Fault::PowerFailure => power_failure(&world, duration).await,
        Fault::FailDisk(target) => fail_sync_and_restart(&world, target, duration).await,
        Fault::DamageDisk(target) => damage_disk(&world, target, duration).await,
        Fault::LoseDisk(target) => lose_disk(&world, target, duration).await,
        Fault::Isolate(target) => cut_links(&world, target, duration, true, true).await,
        Fault::CutInbound(target) => cut_links(&world, target, duration, true, false).await,
        Fault::CutOutbound(target) => cut_links(&world, target, duration, false, true).await,
        Fault::CutOneWay(from, to) => cut_one_way(&world, from, to, duration).await,
        Fault::DegradeNetwork => degrade_network(&world, duration).await,
        Fault::SkewClock(target, by) => skew_clock(&world, target, by, duration).await,
        Fault::TransferLeader(to) => transfer_leader(&world, to).await,
        Fault::Snapshot(target) => take_snapshot(&world, target).await,
        Fault::AddAndRemoveMember => add_and_remove_member(&world, duration).await,
    }
}

async fn crash(world: &World, target: Target, duration: Duration) {
    let Some(host) = world.resolve_target(target) else { return };
    world.crash(host);
    sleep(duration).await;
    world.start_node(host).await;
}

/// Crashes all hosts at once and restarts them one by one.
pub(super) async fn power_failure(world: &World, duration: Duration) {
    world.increment_counter("power failures");
    let runs = |host: &HostId| world.hosts[*host].running_node().is_some();
    let hosts: Vec<HostId> = (0..world.hosts.len()).filter(runs).collect();
    for host in &hosts {
        world.crash(*host);
    }
    for host in hosts {
        sleep(duration / 4).await;
        world.start_node(host).await;
    }
}

async fn fail_sync_and_restart(world: &World, target: Target, duration: Duration) {
    let Some(host) = world.resolve_target(target) else { return };
    if !world.hosts[host].fail_next_sync() {
        return;
    }
    sleep(duration).await;
    // Crash the node explicitly: if it never synced, it has not hit the failure and still runs.
    world.crash(host);
    world.start_node(host).await;
}

/// Erases a host's disk. A new node with the same name replaces the dead one.
async fn lose_disk(world: &World, target: Target, duration: Duration) {
    let Ok(_turn) = world.disk_loss_lock.try_lock() else { return };
    let Some(host) = replaceable_host(world, target) else { return };
    replace_node(world, host, duration).await;
}

/// Resolves `target` to a host. Returns `None` for the temporary member, which is never replaced.
fn replaceable_host(world: &World, target: Target) -> Option<HostId> {
    world.resolve_target(target).filter(|host| *host != TEMPORARY_HOST)
}

/// Replaces a host's node by a new one with an empty disk. Returns whether that happened.
async fn replace_node(world: &World, host: HostId, after: Duration) -> bool {
    if !world.hosts[host].lose_disk() {
        return false;
    }
    world.trace_event(format!("host {host} has lost its disk"));
    sleep(after).await;
    world.start_node(host).await;
    world.enrol(host, MembershipStatus::Voter).await;
    world.increment_counter("members replaced");
    world.trace_event(format!("host {host} is replaced"));
    true
}

/// Makes a disk lose synced writes, and restarts its node. Replaces the node if it cannot start.
/// The node may keep its disk if it had acknowledged none of the lost writes.
async fn damage_disk(world: &World, target: Target, duration: Duration) {
    let Ok(_turn) = world.disk_loss_lock.try_lock() else { return };
    let Some(host) = replaceable_host(world, target) else { return };
    world.trace_event(format!("host {host}'s disk loses what it had synced"));
    world.damage_disk(host);
    sleep(duration).await;
    world.start_node(host).await;
    while world.hosts[host].is_disk_damaged() {
        // Retry, because another task may be starting the node.
        if replace_node(world, host, Duration::ZERO).await {
            return world.increment_counter("damaged disks found out");
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn cut_links(world: &World, target: Target, duration: Duration, inward: bool, outward: bool) {
    let Some(host) = world.resolve_target(target) else { return };
    let others = || (0..world.hosts.len()).filter(|other| *other != host);
    let inward = others().filter(|_| inward).map(|other| (other, host));
    let outward = others().filter(|_| outward).map(|other| (host, other));
    let cuts: Vec<_> = inward.chain(outward).collect();
    world.increment_counter(if cuts.len() < others().count() * 2 {
        "one-way cuts"
    } else {
        "cuts"
    });
    if world.leader() == Some(host) {
        world.increment_counter("cuts of a leader");
    }
    cuts.iter().for_each(|(from, to)| world.network.cut(*from, *to));
    sleep(duration).await;
    cuts.iter().for_each(|(from, to)| world.network.uncut(*from, *to));
}

async fn cut_one_way(world: &World, from: Target, to: HostId, duration: Duration) {
    let Some(from) = world.resolve_target(from).filter(|from| *from != to) else { return };
    world.increment_counter("one-way cuts");
    world.network.cut(from, to);
    sleep(duration).await;
    world.network.uncut(from, to);
}

async fn degrade_network(world: &World, duration: Duration) {
    world.increment_counter("storms");
    world.network.degrade_links();
    sleep(duration).await;
    world.network.restore_links();
}

/// Skews one clock by `by` milliseconds, then by `-by`, then resets it.
pub(super) async fn skew_clock(world: &World, target: Target, by: i64, duration: Duration) {
    let Ok(_turn) = world.clock_skew_lock.try_lock() else { return };
    let Some(host) = world.resolve_target(target) else { return };
    world.increment_counter("clocks attacked");
    for off in [by, -by, 0] {
        world.trace_event(format!("host {host}'s clock is off by {off} ms"));
        world.hosts[host].clock.set_offset(off);
        sleep(if off == 0 { CLOCK_SETTLE_TIME } else { duration }).await;
    }
}

async fn transfer_leader(world: &World, to: Option<HostId>) {
    let Some(running) = world.leader().and_then(|host| world.hosts[host].running_node()) else {
        return;
    };
    let to = to.map(|host| world.hosts[host].node_id());
    let change = running.node.change_membership(MembershipChange::TransferLeader(to));
    if let Some(Ok(_)) = running.unless_crashed(change).await {
        world.increment_counter("leaderships transferred");
    }
}

async fn take_snapshot(world: &World, target: Target) {
    let Some(host) = world.resolve_target(target) else { return };
    if let Some(running) = world.hosts[host].running_node() {
        // A node that is stopping takes no snapshot, so errors are ignored.
        let _ = running.unless_crashed(running.node.trigger_snapshot()).await;
    }
}

/// Adds a fourth node, promotes it and removes it. Its disk is erased only after a leader confirms
/// the removal, because a node that may still be a voter must not lose its disk.
async fn add_and_remove_member(world: &World, duration: Duration) {
    let Ok(_turn) = world.temp_member_lock.try_lock() else { return };
    if world.hosts[TEMPORARY_HOST].running_node().is_some() {
        return;
    }
    world.start_node(TEMPORARY_HOST).await;
    world.enrol(TEMPORARY_HOST, MembershipStatus::Learner).await;
    let id = world.hosts[TEMPORARY_HOST].node_id();
    if !change_membership(world, MembershipChange::Promote(id), MembershipStatus::Voter).await {
        return;
    }
    world.increment_counter("guests with a vote");
    world.trace_event(format!("guest {id} has a vote"));
    sleep(duration).await;
    // With force, the removal also begins while members are down, which is the harder case.
    let removal = MembershipChange::Remove { id, force: true };
    if change_membership(world, removal, MembershipStatus::Absent).await {
        world.increment_counter("guests removed");
        world.trace_event(format!("guest {id} is removed"));
        world.hosts[TEMPORARY_HOST].lose_disk();
    }
}

/// Retries a membership change through random members. Returns whether it succeeded in time.
async fn change_membership(
    world: &World,
    change: MembershipChange,
    becomes: MembershipStatus,
) -> bool {
    let mut rng = Rng::with_seed(world.seed);
    let trying = async {
        loop {
            if let Some((_, running)) = world.random_running_node(&mut rng)
                && let Some(Ok(standing)) =
                    running.unless_crashed(running.node.change_membership(change.clone())).await
                && standing == becomes
            {
                return;
            }
            // A leader does not remove itself, so move the leadership off the temporary member.
            if world.leader() == Some(TEMPORARY_HOST) {
                transfer_leader(world, None).await;
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    timeout(MEMBERSHIP_CHANGE_TIMEOUT, trying).await.is_ok()
}
