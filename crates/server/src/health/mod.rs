//! Finds the health conditions of this node and of its cluster.

mod audit_gaps;
mod facts;
mod members;
mod own;
mod probes;
mod publication;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

pub use self::members::answer_health_questions;
pub use self::members::of_cluster;
pub use self::probes::{overdue_drill, too_few_seals};
use crate::readiness::Readiness;

const INTERVAL: Duration = Duration::from_secs(5);

/// Keeps the log and the metrics of a node's health up to date, from its start and for ever.
pub fn watch_health(
    readiness: Arc<Readiness>,
    name: &str,
    seeds: &[String],
) -> BoxFuture<'static, ()> {
    readiness.health.notes().name = Some(name.to_owned());
    readiness.health.notes().seeds = seeds.to_vec();
    Box::pin(async move {
        tokio::spawn(audit_gaps::watch(readiness.clone()));
        loop {
            tokio::time::sleep(INTERVAL).await;
            members::note_silent_members(&readiness).await;
            own::look(&readiness).await;
        }
    })
}
