//! The checks of `keystead-harness`. Each runs its own nodes and reports its measurements.

pub mod audit;
pub mod audit_cost;
pub mod audit_flood;
pub mod audit_size;
pub mod bare_server;
pub mod bench;
pub mod bench_batches;
pub mod bench_cluster;
pub mod bench_grants;
pub mod bench_latency;
pub mod bench_openbao;
pub mod bench_start;
pub mod chaos;
pub mod contention;
mod decision_cost;
pub mod dump_materials;
pub mod fairness;
pub mod listings;
pub mod memory;
pub mod mutations;
pub mod noisy_neighbour;
mod paced_load;
pub mod retries;
pub mod revocation;
mod rounds;
pub mod sim;
pub mod slow_keys;
pub mod slow_member;
pub mod soak;
pub mod stdio_crypto;
pub mod syscalls;
pub mod tamper;
pub mod timing;
pub mod tls;
pub mod wycheproof;

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use futures::future::try_join_all;
use tempfile::TempDir;

/// Arguments that the checks share.
#[derive(Debug, Clone, Args)]
pub struct CommonArgs {
    /// Path of the `keystead` binary under test.
    #[arg(long, env = "KEYSTEAD_BIN", value_name = "FILE")]
    pub binary: PathBuf,
    /// Seed for all random choices.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

#[derive(Debug, Default)]
pub struct CheckReport {
    /// A one-line summary of the counts and measurements.
    pub summary: String,
    /// Descriptions of the incorrect behaviour that was found.
    pub violations: Vec<String>,
}

impl CheckReport {
    /// Keeps the temporary folder if there are violations or `always` is set. Then adds its path to
    /// the report. `what` names the folder's contents, such as "history and logs".
    fn keep_dir_if_needed(mut self, folder: TempDir, always: bool, what: &str) -> Self {
        let text = || format!("{what} are in {}", folder.keep().display());
        if !self.violations.is_empty() {
            self.add_violation(text());
        } else if always {
            self.summary += &format!("; {}", text());
        }
        self
    }

    fn add_violation(&mut self, text: impl Into<String>) {
        self.violations.push(text.into());
    }

    fn require(&mut self, holds: bool, text: impl FnOnce() -> String) {
        if !holds {
            self.violations.push(text());
        }
    }
}

/// Derives a separate random generator for `worker` from `seed`.
fn worker_rng(seed: u64, worker: usize) -> fastrand::Rng {
    let mut rng = fastrand::Rng::with_seed(seed);
    (0..=worker).map(|_| rng.fork()).last().unwrap_or(rng)
}

/// Runs `count` workers in tasks of their own, and returns their results in order.
async fn run_workers<T, F>(count: usize, worker: impl Fn(usize) -> F) -> Result<Vec<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<T>> + Send + 'static,
{
    let tasks = (0..count).map(|number| tokio::spawn(worker(number)));
    try_join_all(tasks.map(|task| async { task.await? })).await
}
