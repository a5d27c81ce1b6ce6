//! Finds the health conditions of this node and of its cluster.

mod audit_gaps;
mod facts;
mod members;
mod own;
mod probes;
mod publication;
mod restart;

use std::sync::Arc;
use std::time::Duration;

use keystead_background::{Job, every};

pub use self::facts::{privileged, runs_in_chart};
pub use self::members::answer_health_questions;
pub use self::members::{of_checked_cluster, of_cluster, of_responsive_members};
pub use self::probes::{overdue_drill, too_few_seals};
pub use self::restart::watch_restart;
pub use crate::health_state::RestartCheck;
use crate::readiness::Readiness;

const INTERVAL: Duration = Duration::from_secs(5);

/// Starts the jobs that keep the log and the metrics of a node's health up to date, until the process exits.
pub fn watch_health(readiness: &Arc<Readiness>, name: &str, seeds: &[String]) {
    readiness.health.notes().name = Some(name.to_owned());
    readiness.health.notes().seeds = seeds.to_vec();
    Job::AuditGapWatch.spawn(readiness.clone(), audit_gaps::watch).detach();
    Job::HealthWatch.spawn(readiness.clone(), look_regularly).detach();
}

async fn look_regularly(readiness: Arc<Readiness>) {
    tokio::time::sleep(INTERVAL).await;
    every(INTERVAL, || async {
        members::note_silent_members(&readiness).await;
        own::look(&readiness).await;
    })
    .await;
}
