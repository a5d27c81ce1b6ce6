//! Simulates the faults that Raft does not assume: any set of disks returns from snapshots, any set
//! of clocks is wrong, connections open in one direction only, and a supervisor starts again whatever
//! exits.
//!
//! Such faults do lose acknowledged changes. The [`judge`] demands that nodes do not hide the loss,
//! and add none of their own.

mod faults;
mod judge;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use fastrand::Rng;
use tokio::time::sleep;

use super::derive_seed;
use super::fault_schedule::MEMBER_COUNT;
use super::host::stop_reason;
use super::run::{Report, build_report, new_runtime};
use super::world::World;
use judge::Judge;

/// How often the supervisor looks at the nodes.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(50);
/// How long the members have, once all run and reach each other, to find out what was lost.
const DETECTION_TIME: Duration = Duration::from_secs(8);

/// Runs one simulation of disasters on this thread.
///
/// # Errors
/// The Region could not be bootstrapped, before any fault was injected.
pub fn run(seed: u64, steps: usize) -> Result<Report> {
    new_runtime(seed)?.block_on(simulate(seed, steps))
}

async fn simulate(seed: u64, steps: usize) -> Result<Report> {
    let world = World::new(seed, MEMBER_COUNT)?;
    world.bootstrap().await?;
    workload::prepare(&world).await?;
    let judge = Arc::new(Judge::new(Arc::clone(&world)));
    let rng = |stream| Rng::with_seed(derive_seed(seed, &[5, stream]));
    let mut faults = faults::Faults::new(&world, &judge, rng(0));
    let disasters = async {
        for _ in 0..steps {
            faults.inject_next().await;
            if !world.ledger().violations().is_empty() {
                return;
            }
        }
        world.trace_event("no more faults");
        for host in 0..MEMBER_COUNT {
            judge.start(host).await;
        }
        sleep(DETECTION_TIME).await;
        judge.check_that_nothing_lost_is_hidden().await;
    };
    tokio::select! {
        biased;
        () = disasters => {}
        () = supervise(&world, &judge, rng(1)) => {}
        () = workload::create_accounts(&world, &judge, rng(2)) => {}
        () = workload::delete_key_when_due(&world) => {}
    }
    world.stop();
    Ok(build_report(&world))
}

/// Shows each node to the judge. Starts a node again some time after it has exited, as systemd does.
async fn supervise(world: &World, judge: &Arc<Judge>, mut rng: Rng) {
    loop {
        for host in &world.hosts {
            let Some(running) = host.running_node() else { continue };
            judge.observe(host.id, &running);
            if let Some(reason) = stop_reason(&running) {
                judge.note_exit(host.id, &reason);
                world.crash(host.id);
                let (judge, id, delay) = (Arc::clone(judge), host.id, rng.u64(200..3000));
                tokio::spawn(async move {
                    sleep(Duration::from_millis(delay)).await;
                    judge.start(id).await;
                });
            }
        }
        sleep(SUPERVISION_INTERVAL).await;
    }
}
