//! A leader that no longer hears from a majority pauses, so that the others can elect a new one.
//!
//! Otherwise its heartbeats would keep the members that it still reaches from voting. The Raft
//! dissertation describes this in section 6.2, and etcd calls it CheckQuorum.
//!
//! Openraft's own pause (`quorum_loss_probe_interval`) counts from when the last answered heartbeat
//! was due. Between distant sites most of that time has passed when the answer arrives, and a small
//! delay then deposes a healthy leader. This one counts the time without any new answer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use keystead_background::{Next, Periodic, repeat};
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::SerdeInstantOf;
use tokio::time::sleep;

use crate::node_core::Core;
use crate::timings::Timings;
use crate::types::{TypeConfig, Vote};

/// Sets `Core::is_leader_paused`, which `crate::network` obeys. While no majority answers, the leader
/// sends and pauses in turn.
pub(crate) async fn pause_without_quorum(core: Arc<Core>, timings: Timings) {
    sleep(timings.heartbeat_interval).await;
    repeat(QuorumWatch { core, timings, last_progress: None, silence: Duration::ZERO }).await;
}

struct QuorumWatch {
    core: Arc<Core>,
    timings: Timings,
    /// The vote, and when a majority has last answered.
    last_progress: Option<(Option<Vote>, Option<SerdeInstantOf<TypeConfig>>)>,
    silence: Duration,
}

impl Periodic for QuorumWatch {
    async fn run_once(&mut self) -> Next {
        let Self { core, timings, last_progress, silence } = self;
        let progress =
            Some((core.log.vote(), core.raft.metrics().borrow_watched().last_quorum_acked));
        let is_unanswered = progress == *last_progress
            && core.is_leader()
            && !core.leads_as_sole_voter()
            && !core.election_grace.is_running();
        *last_progress = progress;
        let round_trips = 2 * core.latencies.round_trip();
        let patience = timings.election_timeout_max + round_trips;
        // This counts intervals and reads no clock: a leader that stood still has not asked anybody.
        *silence += timings.heartbeat_interval;
        if !is_unanswered || *silence >= patience + timings.quorum_loss_pause() + round_trips {
            *silence = Duration::ZERO;
        }
        // The last answer came up to one interval before the count began.
        let is_paused = *silence + timings.heartbeat_interval >= patience;
        core.is_leader_paused.store(is_paused, Ordering::Relaxed);
        Next::After(timings.heartbeat_interval)
    }
}
