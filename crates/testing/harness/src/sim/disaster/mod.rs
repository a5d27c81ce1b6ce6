//! Simulates the faults that Raft does not assume: any set of disks is lost, copied or returns from
//! snapshots, any set of clocks is wrong, and connections open in one direction only. A supervisor
//! starts again whatever exits. A [`bucket`] has backups, and in three seeds of four the archive. It
//! has outages, and an [`other_site`] writes there, too. An [`operator`] follows `keystead recover`.
//!
//! Such faults do lose acknowledged changes. The [`judge`] demands that nodes neither hide the loss nor
//! add to it, and the [`plan_judge`] that a [`recovery`] keeps all that it can reach.

mod bucket;
mod change;
mod command;
mod drill;
mod faults;
mod judge;
mod operator;
mod other_site;
mod plan_judge;
mod recovery;
mod site;
mod workload;

use anyhow::Result;
use fastrand::Rng;

use super::derive_seed;
use super::fault_schedule::MEMBER_COUNT;
use super::run::{Report, build_report, new_runtime};
use super::world::World;

/// Runs one simulation of disasters on this thread.
///
/// # Errors
/// The Region could not be bootstrapped, before any fault was injected.
pub fn run(seed: u64, steps: usize) -> Result<Report> {
    new_runtime(seed)?.block_on(simulate(seed, steps))
}

async fn simulate(seed: u64, steps: usize) -> Result<Report> {
    // Each member has a spare host for its copy.
    let world = World::with_spare_hosts(seed, MEMBER_COUNT, MEMBER_COUNT)?;
    world.bootstrap().await?;
    let has_archive = !seed.is_multiple_of(4);
    let site = site::Site::new(&world, has_archive);
    workload::prepare(&site).await?;
    let rng = |stream| Rng::with_seed(derive_seed(seed, &[5, stream]));
    let mut faults = faults::Faults::new(&site, rng(0));
    let mut operator = operator::Operator::new(&site, rng(3));
    let disasters = async {
        for _ in 0..steps {
            faults.inject_next(&mut operator).await?;
        }
        world.trace_event("no more faults");
        operator.look_and_recover().await?;
        operator.correct_clocks().await
    };
    let result = tokio::select! {
        biased;
        result = Box::pin(disasters) => result,
        () = site.supervise_until_violation(rng(1)) => Ok(()),
        result = workload::make_changes(&site, rng(2)) => result,
        () = workload::delete_keys_when_due(&world) => Ok(()),
    };
    if let Err(error) = result {
        site.judge.violation(format!("{error:#}"));
    }
    world.stop();
    Ok(build_report(&world))
}
