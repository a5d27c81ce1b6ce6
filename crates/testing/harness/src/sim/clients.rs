//! Simulated clients: writers that retry commands until they are acknowledged, and readers.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use keystead_state_machine::proto::outcome;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::commands::create_account;
use super::derive_seed;
use super::host::RunningNode;
use super::world::World;

const WRITERS: u64 = 5;
const READERS: u64 = 8;
/// The number of attempts after which a writer gives up and leaves the outcome unknown.
const MAX_ATTEMPTS: u32 = 6;
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The size of each writer's own range of account numbers.
const ACCOUNTS_PER_WRITER: u64 = 1_000_000;

/// Starts the clients. They stop when the simulation ends.
pub(super) fn start(world: &Arc<World>) -> Vec<JoinHandle<()>> {
    let rng = |client| Rng::with_seed(derive_seed(world.seed, &[2, client]));
    let writers = (1..=WRITERS).map(|client| {
        tokio::spawn(run_writer(Arc::clone(world), client * ACCOUNTS_PER_WRITER, rng(client)))
    });
    let readers = (WRITERS + 1..=WRITERS + READERS)
        .map(|client| tokio::spawn(run_reader(Arc::clone(world), rng(client))));
    writers.chain(readers).collect()
}

async fn run_writer(world: Arc<World>, first: u64, mut rng: Rng) {
    for number in first.. {
        sleep(Duration::from_millis(rng.u64(5..200))).await;
        if world.is_stopped() {
            return;
        }
        if !create_account_with_retries(&world, number, &mut rng).await {
            world.increment_counter("commands left open");
        }
    }
}

/// Creates account `number` through random nodes, with retries. Returns true if acknowledged.
async fn create_account_with_retries(world: &World, number: u64, rng: &mut Rng) -> bool {
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            world.increment_counter("proposals repeated");
            sleep(Duration::from_millis(rng.u64(5..100))).await;
        }
        let Some((host, running)) = world.random_running_node(rng) else { continue };
        if try_create_account(world, number, &running).await {
            world.trace_event(format!("account {number} through host {host}"));
            return true;
        }
    }
    false
}

/// Proposes the creation of account `number` once. Returns whether it was acknowledged.
pub(super) async fn try_create_account(world: &World, number: u64, running: &RunningNode) -> bool {
    let proposed_at = world.has_only_clock_faults().then(|| world.true_time());
    let proposed = running.unless_crashed(running.node.propose(create_account(number))).await;
    let Some(Ok((outcome, index))) = proposed else { return false };
    let mut ledger = world.ledger();
    if !matches!(outcome.result, Some(outcome::Result::Done(_))) {
        ledger.record_violation(format!(
            "account {number}: its command gave {outcome:?} at index {index}, so it was applied \
             twice"
        ));
    }
    ledger.record_ack(number, index, &running.node.view(), proposed_at);
    true
}

async fn run_reader(world: Arc<World>, mut rng: Rng) {
    loop {
        sleep(Duration::from_millis(rng.u64(0..40))).await;
        if world.is_stopped() {
            return;
        }
        let Some((host, running)) = world.random_running_node(&mut rng) else { continue };
        let before = world.ledger().read_floor();
        let deadline = Instant::now() + READ_TIMEOUT;
        match running.unless_crashed(running.node.barrier(deadline)).await {
            Some(Ok(view)) => {
                world.increment_counter("reads");
                world.ledger().check_read(host, before, &view);
            }
            Some(Err(_)) => world.increment_counter("reads refused"),
            None => {}
        }
    }
}
