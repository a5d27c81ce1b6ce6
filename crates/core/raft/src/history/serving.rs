//! Tells a cluster that has been serving from one that starts.
//!
//! Files in an archive may stop only the latter, because a copy of the cluster can write them, too.
//! As in `crate::history::history_comparison`, a node believes only the answers of its members.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use keystead_background::every;
use keystead_types::NodeId;
use parking_lot::MutexGuard;
use tokio::time::sleep;

use crate::history::service_record::{START_PERIOD, ServiceRecord};
use crate::membership::member::Member;
use crate::node::Node;
use crate::node_core::Core;
use crate::requests::{HistoryReport, ServiceReport};
use crate::traits::ConnectionPurpose;
use crate::types::Vote;

const UPDATE_INTERVAL: Duration = Duration::from_millis(100);
/// The first call after a start may fail, because it has to open the connection.
const ATTEMPTS: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// A leader with a quorum tells its members so every second.
const QUORUM_SILENCE: Duration = Duration::from_secs(2);

impl Node {
    /// Whether this node or a member has finished its start, and has had a quorum since, apart from
    /// short gaps. A member that has started together with this node counts only after some seconds.
    pub fn has_been_serving(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let core = &self.core;
            if core.service_duration().is_some() {
                return true;
            }
            let uptime = core.clock.boottime().saturating_duration_since(core.started_at);
            core.has_been_serving_for(uptime.min(START_PERIOD)).await
        })
    }

    /// Whether this node runs, and has seen no sign of a quorum in the last seconds.
    pub fn lacks_quorum(&self) -> bool {
        let now = self.core.clock.boottime();
        let last = self.core.service_record().last_quorum();
        !self.core.is_stopping() && last.is_none_or(|at| now >= at + QUORUM_SILENCE)
    }
}

impl Core {
    pub(crate) fn service_record(&self) -> MutexGuard<'_, ServiceRecord> {
        self.service_record.lock()
    }

    pub(crate) async fn keep_service_record(self: Arc<Self>) {
        sleep(UPDATE_INTERVAL).await;
        every(UPDATE_INTERVAL, || async { self.update_service_record() }).await;
    }

    /// Uses the confirmations that the node gets anyway, and asks nobody.
    fn update_service_record(&self) {
        let now = self.clock.boottime();
        let ages = [
            self.leads_as_sole_voter().then_some(Duration::ZERO),
            self.view_rounds.confirmation_age(&*self.clock),
            self.read_index_rounds.confirmation_age(&*self.clock),
        ];
        let confirmed_at = ages.into_iter().flatten().min().and_then(|age| now.checked_sub(age));
        let mut record = self.service_record();
        if let Some(at) = confirmed_at {
            record.note_quorum(at);
        }
        record.advance(self.read_holds.archive_check(), now);
    }

    /// Returns for how long the cluster has been serving, if this node takes part in that.
    pub(crate) fn service_duration(&self) -> Option<Duration> {
        if self.has_forked() {
            return None;
        }
        self.update_service_record();
        self.service_record().duration(self.clock.boottime())
    }

    /// Whether this node or a member has been serving for at least this long.
    pub(crate) async fn has_been_serving_for(&self, least: Duration) -> bool {
        if self.service_duration().is_some_and(|own| own >= least) {
            return true;
        }
        let Ok(membership) = self.effective_membership().await else { return false };
        let others = membership.nodes().filter(|(id, _)| **id != self.node_id.0);
        let asked = others.map(|(id, member)| self.ask_patiently(NodeId(*id), member));
        let reports = future::join_all(asked).await;
        reports.iter().flatten().any(|report| report.shows_service(least, self.vote_at_start))
    }

    async fn ask_patiently(&self, id: NodeId, member: &Member) -> Option<HistoryReport> {
        let peer = self.peers.get(id, member, ConnectionPurpose::Forwarding);
        for _ in 0..ATTEMPTS {
            if let Ok(report) = peer.history(self.has_forked(), self.call_timeout).await {
                return Some(report);
            }
            sleep(RETRY_DELAY).await;
        }
        None
    }
}

impl HistoryReport {
    fn shows_service(&self, least: Duration, vote_at_start: Option<Vote>) -> bool {
        match self.service {
            ServiceReport::ServingFor(duration) => duration >= least,
            ServiceReport::NotServing => false,
            // A leader that restarts needs a new vote. So one that still has the vote which the
            // asking node found on its disk has run throughout.
            ServiceReport::EarlierRelease => {
                !self.has_forked
                    && self.leadership.is_some_and(|(vote, _)| Some(vote) == vote_at_start)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_an_earlier_release_counts_only_if_it_has_led_throughout() {
        let before = Vote::new_committed(4, 1);
        let counts = |leads_with: Option<Vote>, has_forked| {
            let report = HistoryReport {
                landmarks: Vec::new(),
                leadership: leads_with.map(|vote| (vote, 9)),
                has_forked,
                archive_fork: None,
                cannot_call_leader: false,
                service: ServiceReport::EarlierRelease,
            };
            report.shows_service(Duration::ZERO, Some(before))
        };
        assert!(counts(Some(before), false));
        assert!(!counts(Some(before), true));
        assert!(!counts(Some(Vote::new_committed(5, 1)), false));
        assert!(!counts(None, false));
    }
}
