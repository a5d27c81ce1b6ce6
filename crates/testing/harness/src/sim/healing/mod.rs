//! Simulates a Region whose members heal. Each step kills a voter, damages databases or lets the
//! leader's disk hang, while clients work and the ledger checks the usual guarantees.

mod site;
mod steps;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use fastrand::Rng;
use tokio::time::timeout;

use super::run::{
    Report, build_report, check_convergence, check_liveness, describe_hosts, new_runtime,
    wait_for_tasks, wait_for_violation,
};
use super::{clients, derive_seed, faults};
use site::Site;

const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// Runs one simulation on this thread. Odd seeds have three members, and even seeds five.
///
/// # Errors
/// The Region could not be bootstrapped, before any fault was injected.
pub fn run(seed: u64, steps: usize) -> Result<Report> {
    new_runtime(seed)?.block_on(async {
        let site = Site::found(seed, if seed.is_multiple_of(2) { 5 } else { 3 }).await?;
        let world = Arc::clone(&site.world);
        let watching = tokio::spawn(Arc::clone(&world).observe_nodes());
        let result = tokio::select! {
            biased;
            () = wait_for_violation(&world) => Ok(()),
            result = run_steps(site, steps) => result,
        };
        if let Err(error) = result {
            let text = format!("{error:#}: {}", describe_hosts(&world));
            world.ledger().record_violation(text);
        }
        watching.abort();
        Ok(build_report(&world))
    })
}

async fn run_steps(mut site: Site, count: usize) -> Result<()> {
    let world = Arc::clone(&site.world);
    let clients = clients::start(&world);
    let mut rng = Rng::with_seed(derive_seed(world.seed, &[5]));
    let mut order = steps::ALL;
    rng.shuffle(&mut order);
    for step in order.into_iter().cycle().take(count) {
        world.trace_event(format!("{step:?}"));
        let ended = timeout(STEP_TIMEOUT, step.run(&mut site, &mut rng)).await;
        ended.with_context(|| format!("{step:?} has not healed"))??;
    }
    world.stop();
    wait_for_tasks(clients).await;
    faults::power_failure(&world, Duration::ZERO).await;
    check_liveness(&world, 1).await;
    check_convergence(&world).await;
    Ok(())
}
