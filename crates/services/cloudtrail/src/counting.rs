//! Runs this node's counters, and reports their counts to the replicated state.

use std::io;
use std::time::{Duration, Instant};

use keystead_audit_store::Store;
use keystead_region::clock;
use keystead_state_machine::proto::command;
use keystead_state_machine::{TRAILS_VERSION, View};

use crate::counter::{Counters, Unreported};
use crate::keys::text;
use crate::service::{CloudTrail, lock};

const COUNTING_TIME: Duration = Duration::from_millis(250);
/// How long a member counts before it answers a question.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);
/// Leaves room for other commands between the parts of a batch.
const PART_INTERVAL: Duration = Duration::from_millis(10);

impl CloudTrail {
    /// Does nothing until the cluster counts, and the node has its key and thus a current state.
    async fn with_counters<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Counters, &Store, &View) -> io::Result<T> + Send + 'static,
    ) -> Result<Option<T>, String> {
        let is_signing = self.trail.store().is_some_and(|store| store.verifier().is_some());
        if !is_signing || self.region.view().cluster_version() < TRAILS_VERSION {
            return Ok(None);
        }
        let (counters, region) = (self.counters.clone(), self.region.clone());
        // The View is taken under the lock, so that the counters never see an older one.
        let working = self.with_store_in_background(move |store| {
            work(&mut lock(&counters), store, &region.view())
        });
        working.await.map(Some).map_err(text)
    }

    /// Counts new records for a short time. Returns whether more wait.
    pub(crate) async fn count(&self) -> Result<bool, String> {
        let counting = self.with_counters(|counters, store, view| {
            if counters.are_behind() {
                keystead_background::hurry();
            }
            Ok(!counters.can_wait(store)
                && counters.advance(store, view, for_time(COUNTING_TIME))?)
        });
        counting.await.map(Option::unwrap_or_default)
    }

    pub(crate) async fn close_batches(&self, all: bool) -> Result<(), String> {
        let closing = self.with_counters(move |counters, store, view| {
            // The node is stopping or leaving if it closes all batches.
            if all {
                keystead_background::hurry();
            }
            counters
                .advance(store, view, for_time(COUNTING_TIME))
                .map(|_| counters.close_batches(all))
        });
        closing.await.map(drop)
    }

    /// Reports the closed batches. Returns whether there were any.
    pub(crate) async fn report_counts(&self) -> Result<bool, String> {
        let _alone = self.count_report.lock().await;
        let mut has_reported = false;
        while let Some(Some(part)) =
            self.with_counters(|counters, _, view| Ok(counters.next_command(view))).await?
        {
            if std::mem::replace(&mut has_reported, true) {
                tokio::time::sleep(PART_INTERVAL).await;
            }
            // Counted records are not read again after a kill, so their last uses go first.
            let begins_batch = part.from.as_ref().is_none_or(|from| from.batch_end == 0);
            if begins_batch {
                self.report_tracked_uses().await?;
            }
            self.region
                .propose_system_checked(command::Operation::CountUsage(part))
                .await
                .map_err(text)?;
        }
        Ok(has_reported)
    }

    /// Reports all counts of a trail that is closed and anchored.
    pub(crate) async fn report_last_counts(&self) -> Result<(), String> {
        loop {
            self.close_batches(true).await?;
            if !self.report_counts().await? {
                return Ok(());
            }
        }
    }

    pub(crate) async fn unreported_counts(&self, key: String) -> Result<Vec<Unreported>, String> {
        // The member that asks may have seen the new cluster version first.
        if self.region.view().cluster_version() < TRAILS_VERSION {
            self.current_view().await;
        }
        self.start_signing().await?;
        let counting = self.with_counters(move |counters, store, view| {
            // What is not counted in time is a gap in the answer.
            keystead_background::hurry_after(COUNTING_TIME);
            counters
                .advance(store, view, for_time(CATCH_UP_TIME))
                .map(|_| counters.unreported(&key))
        });
        counting.await?.ok_or_else(|| "it does not count yet; try again".to_owned())
    }
}

fn for_time(time: Duration) -> (u64, Instant) {
    (clock::now().seconds(), Instant::now() + time)
}
