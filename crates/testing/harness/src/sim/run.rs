//! One simulation run: bootstraps the Region, injects faults, heals them and checks the result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use fastrand::Rng;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::fault_schedule::{
    MEMBER_COUNT, TEMPORARY_HOST, Target, generate_schedule, random_skew_ms,
};
use super::host::RunningNode;
use super::network::HostId;
use super::world::World;
use super::{clients, derive_seed, faults};

/// How long it may take, after all faults end, until there is a leader and every node serves.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the fault tasks may take to finish after the last one has started.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long each clock stays skewed in `skew_clocks`.
const SKEW_DURATION: Duration = Duration::from_secs(2);
/// How long `skew_clocks` first waits, so that the effects of earlier clock faults have ended.
const CLOCK_SETTLE_TIME: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub seed: u64,
    /// The number of events of each kind.
    pub counts: BTreeMap<&'static str, u64>,
    pub violations: Vec<String>,
    /// The events of the run, one per line.
    pub trace: Vec<String>,
    pub trace_digest: u64,
}

/// Runs one simulation on this thread.
///
/// # Errors
/// The Region could not be bootstrapped, before any fault was injected.
pub fn run(seed: u64, steps: usize) -> Result<Report> {
    new_runtime(seed)?.block_on(simulate(seed, steps))
}

/// Returns a runtime with a paused clock, and seeds the election timeouts of this thread.
pub(super) fn new_runtime(seed: u64) -> Result<Runtime> {
    keystead_raft::seed_openraft_rng(derive_seed(seed, &[3]));
    Ok(Builder::new_current_thread().enable_time().start_paused(true).build()?)
}

async fn simulate(seed: u64, steps: usize) -> Result<Report> {
    let world = World::new(seed, MEMBER_COUNT)?;
    let watching = tokio::spawn(Arc::clone(&world).observe_nodes());
    world.bootstrap().await?;
    let clients = clients::start(&world);
    tokio::select! {
        biased;
        () = wait_for_violation(&world) => world.stop(),
        () = run_phases(&world, steps, clients) => {}
    }
    watching.abort();
    Ok(build_report(&world))
}

/// Waits for the first violation. The run ends there, because later violations add little.
pub(super) async fn wait_for_violation(world: &World) {
    while world.ledger().violations().is_empty() {
        sleep(POLL_INTERVAL).await;
    }
}

async fn run_phases(world: &Arc<World>, steps: usize, clients: Vec<JoinHandle<()>>) {
    let fault_tasks = faults::execute_plan(world, generate_schedule(world.seed, steps)).await;
    world.trace_event("no more faults");
    if timeout(DRAIN_TIMEOUT, wait_for_tasks(fault_tasks)).await.is_err() {
        let text = format!(
            "what was begun is not over after {DRAIN_TIMEOUT:?}: {}",
            describe_hosts(world)
        );
        world.ledger().record_violation(text);
    }
    for host in 0..TEMPORARY_HOST {
        world.start_node(host).await;
    }
    check_liveness(world, 1).await;
    skew_clocks(world).await;
    world.stop();
    wait_for_tasks(clients).await;
    check_convergence(world).await;
    // Cut the power of all hosts at once, to check that acknowledged commands are on disk.
    faults::power_failure(world, Duration::ZERO).await;
    check_liveness(world, 2).await;
    check_convergence(world).await;
}

pub(super) async fn wait_for_tasks(tasks: Vec<JoinHandle<()>>) {
    for task in tasks {
        // A panic has already been printed, and later checks notice the unfinished work.
        let _ = task.await;
    }
}

/// Checks that there is a leader, and that every member accepts a command and answers a read.
pub(super) async fn check_liveness(world: &World, round: u64) {
    let began = Instant::now();
    while members_if_all_follow_leader(world).is_none() {
        if began.elapsed() > RECOVERY_TIMEOUT {
            let text =
                format!("no leader of all within {RECOVERY_TIMEOUT:?}: {}", describe_hosts(world));
            return world.ledger().record_violation(text);
        }
        sleep(POLL_INTERVAL).await;
    }
    world.trace_event(format!("a leader after {:?}", began.elapsed()));
    for (host, running) in members_if_all_follow_leader(world).unwrap_or_default() {
        let number = round * 1000 + host as u64 + 1;
        // Even a sound link loses messages, and two losses use up the time of one proposal.
        let proposed = async {
            while !clients::try_create_account(world, number, &running).await {
                sleep(POLL_INTERVAL).await;
            }
        };
        if timeout(RECOVERY_TIMEOUT, proposed).await.is_err() {
            world.ledger().record_violation(format!(
                "host {host} takes no command within {RECOVERY_TIMEOUT:?}"
            ));
        }
        let before = world.ledger().read_floor();
        match running.node.barrier(Instant::now() + RECOVERY_TIMEOUT).await {
            Ok(view) => world.ledger().check_read(host, before, &view),
            Err(error) => {
                world.ledger().record_violation(format!("host {host} answers no read: {error}"))
            }
        }
    }
}

/// Returns the leader's members, if all of them are running and follow it in the same term.
fn members_if_all_follow_leader(world: &World) -> Option<Vec<(HostId, RunningNode)>> {
    let leader = world.hosts[world.leader()?].running_node()?.node.status();
    let member = |id| {
        let host = world.hosts.iter().find(|host| host.node_id() == id)?;
        let running = host.running_node()?;
        let status = running.node.status();
        let agrees = status.term == leader.term && status.leader == Some(leader.node_id);
        agrees.then_some((host.id, running))
    };
    leader.members.iter().map(|known| member(known.id)).collect()
}

/// Describes each host's status. Shows the members that the leader knows or, if there is no leader,
/// those that each host knows.
pub(super) fn describe_hosts(world: &World) -> String {
    let is_led = world.leader().is_some();
    let said = world.hosts.iter().map(|host| {
        let Some(running) = host.running_node() else { return format!("host {} is down", host.id) };
        let status = running.node.status();
        let leader = status.leader.map_or_else(|| "nobody".to_owned(), |leader| leader.to_string());
        let members = status.members.iter().map(|known| match known.is_voter {
            true => known.id.to_string(),
            false => format!("{} without a vote", known.id),
        });
        let shows_members = running.is_leader() || !is_led;
        let members = members.filter(|_| shows_members).collect::<Vec<_>>().join(" and ");
        let (id, term, last) =
            (status.node_id, status.term, status.last_log_index.unwrap_or_default());
        format!(
            "host {} is {id} with entry {last}, follows {leader} in term {term} {members}",
            host.id
        )
    });
    said.collect::<Vec<_>>().join("; ")
}

/// Skews one clock after another while clients keep writing and there are no other faults.
async fn skew_clocks(world: &World) {
    sleep(CLOCK_SETTLE_TIME).await;
    world.trace_event("only clocks go wrong");
    world.set_only_clock_faults(true);
    let mut rng = Rng::with_seed(derive_seed(world.seed, &[4]));
    for target in [Target::Leader, Target::Host(rng.usize(0..TEMPORARY_HOST))] {
        faults::skew_clock(world, target, random_skew_ms(&mut rng), SKEW_DURATION).await;
    }
    world.set_only_clock_faults(false);
}

/// Checks that all members reach the same state, and that it includes the acknowledged commands.
pub(super) async fn check_convergence(world: &World) {
    let began = Instant::now();
    let applied = |(_, running): &(HostId, RunningNode)| running.node.status().applied_index;
    loop {
        let members = members_if_all_follow_leader(world).unwrap_or_default();
        let first = members.first().and_then(applied);
        if first.is_some() && members.iter().all(|member| applied(member) == first) {
            break;
        }
        if began.elapsed() > RECOVERY_TIMEOUT {
            return world.ledger().record_violation("the members do not come to the same index");
        }
        sleep(POLL_INTERVAL).await;
    }
    for (host, running) in members_if_all_follow_leader(world).unwrap_or_default() {
        let (view, mut ledger) = (running.node.view(), world.ledger());
        let before = ledger.read_floor();
        ledger.check_read(host, before, &view);
        ledger.compare_state(host, &view);
    }
}

pub(super) fn build_report(world: &World) -> Report {
    let (mut counts, trace, trace_digest) = world.trace_summary();
    let ledger = world.ledger();
    counts.insert("terms with a leader", ledger.term_count() as u64);
    counts.insert("commands acknowledged", ledger.ack_count() as u64);
    counts.insert("states compared", ledger.divergence_check_count() as u64);
    counts.insert("snapshots sent", world.network.snapshot_count());
    let violations = ledger.violations().to_vec();
    Report { seed: world.seed, counts, violations, trace, trace_digest }
}
