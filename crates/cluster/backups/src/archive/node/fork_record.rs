//! Records in the lineage that the cluster has served beside a copy of itself.
//!
//! If only the copy makes changes, the next cold start would take them for those that a rollback has
//! lost. So the cluster makes a change of its own: a choice of history that decides nothing.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Next, Periodic, idle, repeat};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChooseHistory, Tenure};
use keystead_state_machine::{LINEAGE_VERSION, View};
use keystead_types::UnixMillis;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::archiver::{Archiver, IDLE_POLL_INTERVAL, POLL_INTERVAL};
use super::branches::{is_beside, scan};
use super::survey::SURVEY_INTERVAL;
use crate::archive::status::Work;

/// `serving_since` is the moment at which the node began to serve.
pub fn record_forks<'a>(
    archiver: &'a Archiver<'a>,
    serving_since: UnixMillis,
) -> BoxFuture<'a, ()> {
    repeat(ForkRecorder {
        archiver,
        serving_since,
        answered: BTreeSet::new(),
        last_look: archiver.place.last_look.subscribe(),
        pause: IDLE_POLL_INTERVAL,
    })
}

struct ForkRecorder<'a> {
    archiver: &'a Archiver<'a>,
    serving_since: UnixMillis,
    /// Each tenure gets one answer, so two clusters do not keep answering each other.
    answered: BTreeSet<u64>,
    last_look: watch::Receiver<bool>,
    /// Each run begins with this pause, which ends early when the node stops.
    pause: Duration,
}

impl Periodic for ForkRecorder<'_> {
    async fn run_once(&mut self) -> Next {
        let Self { archiver, serving_since, .. } = *self;
        let stop = self.last_look.wait_for(|is_wanted| *is_wanted);
        let is_stopping = idle(timeout(self.pause, stop)).await.is_ok();
        let result = if is_stopping {
            let result = look_before_stop(archiver, serving_since, &mut self.answered).await;
            archiver.place.last_look.send_replace(false);
            result
        } else {
            answer_copies(archiver, serving_since, &mut self.answered).await
        };
        self.pause = IDLE_POLL_INTERVAL;
        if let Err(error) = result {
            archiver.place.report(Work::Survey, Some(&error));
            self.pause = SURVEY_INTERVAL;
        }
        Next::Now
    }
}

/// Answers the copies that have written since the last survey, and waits until that is archived.
async fn look_before_stop(
    archiver: &Archiver<'_>,
    serving_since: UnixMillis,
    answered: &mut BTreeSet<u64>,
) -> io::Result<()> {
    let Archiver { node, place, .. } = archiver;
    let through = place.lock().through_index();
    scan(archiver, through).await?;
    answer_copies(archiver, serving_since, answered).await?;
    let change = node.view().lineage().last_tenure().map_or(0, |tenure| tenure.last_change);
    while place.lock().through_index() < change {
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn answer_copies(
    archiver: &Archiver<'_>,
    serving_since: UnixMillis,
    answered: &mut BTreeSet<u64>,
) -> io::Result<()> {
    let Archiver { node, place, .. } = archiver;
    if node.view().cluster_version() < LINEAGE_VERSION {
        return Ok(());
    }
    let branches = place.lock().others.trusted_open_branches(&node.view());
    for branch in branches {
        let Some(tenure) = branch.tenure else { continue };
        if answered.contains(&tenure.id) || may_be_lost(&tenure, &node.view(), serving_since) {
            continue;
        }
        let Some(end) = place.lock().end else { break };
        // A change that is on its way to the archive may be enough.
        if end.tenure.as_ref() != node.view().lineage().last_tenure() {
            break;
        }
        if is_beside(archiver, branch, end).await?
            || archiver.propose(Operation::ChooseHistory(ChooseHistory::default())).await
        {
            answered.insert(tenure.id);
        }
    }
    Ok(())
}

/// Whether the cluster may have made these changes itself, before a rollback that its start has missed.
fn may_be_lost(tenure: &Tenure, view: &View, serving_since: UnixMillis) -> bool {
    tenure.last_change_ms <= serving_since.0
        || view.lineage().tenures().any(|own| own.id == tenure.id)
}
