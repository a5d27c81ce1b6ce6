//! Members compare the digests of their states.
//!
//! Each member asks the others for their digest at its own applied index, and decides only whether
//! its own state has diverged. This needs no leader and no log entry. Members that run an older
//! release without digests do not respond.
//!
//! A diverged member serves no requests and gives up leadership. Its log is intact, so it keeps
//! voting and storing entries. The cluster can therefore still survive the loss of another member.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future;
use keystead_background::{every, idle};
use keystead_state_machine::StateDigest;
use keystead_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use tokio::time::timeout;

use crate::blocking::run_maybe_blocking;
use crate::history::divergence::{Comparison, DivergenceMark, Verdict};
use crate::node_core::Core;
use crate::traits::ConnectionPurpose;

const COMPARISON_INTERVAL: Duration = Duration::from_secs(2);
/// When asked for the digest at an index that it has not applied yet, a member waits this long.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

impl Core {
    /// Returns this node's digest at a log index. Returns `None` if the node is far behind or far
    /// ahead of that index, or has restarted since applying it.
    pub(crate) async fn digest_at(&self, index: u64) -> Option<StateDigest> {
        timeout(CATCH_UP_TIMEOUT, self.view_publisher.wait_for(index)).await.ok()?;
        self.view_publisher.digest_at(index)
    }

    pub(crate) async fn compare_states_forever(self: Arc<Self>) {
        if let Some(mark) = self.divergence.mark() {
            log_divergence(mark.index);
        }
        idle(self.view_publisher.wait_for(0)).await;
        every(COMPARISON_INTERVAL, || async {
            // A repair holds the lock for as long as it takes.
            let _state_lock = idle(self.divergence.state_lock.lock()).await;
            self.compare_states().await;
        })
        .await;
    }

    /// Compares the states once, and acts on the result. The caller holds `state_lock`.
    pub(crate) async fn compare_states(&self) -> Arc<Comparison> {
        let comparison = Arc::new(self.collect_digests().await);
        let verdict = comparison.verdict();
        metrics::counter!("keystead_state_comparisons_total", "result" => verdict.as_str())
            .increment(1);
        let last = self.divergence.last_comparison.swap(Some(Arc::clone(&comparison)));
        let has_changed = last.is_none_or(|last| {
            last.verdict() != verdict
                || !last.differing_members().eq(comparison.differing_members())
        });
        let (index, members) =
            (comparison.index, self.member_names(comparison.differing_members()));
        if has_changed && !members.is_empty() {
            // After a fork, the states differ although each member has applied its log correctly.
            self.compare_histories().await;
        }
        match verdict {
            _ if self.has_forked() => {}
            Verdict::Diverged if !self.divergence.has_diverged() => {
                self.stop_serving(DivergenceMark { index, digest: comparison.own_digest }).await;
            }
            Verdict::Agrees if self.divergence.is_repair_source.load(Ordering::Relaxed) => {
                tracing::info!(index, "the majority has taken the state of this node");
                self.set_divergence_mark(None).await;
            }
            Verdict::NoMajority if has_changed => tracing::error!(
                index,
                members,
                "the state of this node differs from that of other members, and no majority agrees: \
                 start all members, or choose a state with `keystead cluster repair --from`"
            ),
            Verdict::Agrees if has_changed && !members.is_empty() => {
                tracing::warn!(index, members, "the state of a member differs from the majority's");
            }
            _ => {}
        }
        comparison
    }

    pub(crate) async fn collect_digests(&self) -> Comparison {
        let (view, membership) = (self.view_publisher.view(), self.membership());
        let (index, own) = (view.applied_index(), view.digest());
        drop(view);
        let asked = membership.membership().nodes().map(|(id, member)| async move {
            let id = NodeId(*id);
            if id == self.node_id {
                return Some((id, own));
            }
            let answer = self
                .peers
                .get(id, member, ConnectionPurpose::Forwarding)
                .state_digest(index, REQUEST_TIMEOUT)
                .await;
            let answer = answer.inspect_err(|error| {
                tracing::debug!(%error, %member, "a member did not send its digest");
            });
            Some((id, answer.ok()??))
        });
        let digests = future::join_all(asked).await.into_iter().flatten().collect();
        Comparison::new(index, own, digests, membership.membership().get_joint_config())
    }

    async fn stop_serving(&self, mark: DivergenceMark) {
        log_divergence(mark.index);
        self.set_divergence_mark(Some(mark)).await;
        self.transfer_to_healthier_member().await;
        // Save the state now, because later log entries may overwrite the records that differ.
        if let Err(error) = self.save_diverged_state().await {
            tracing::warn!(%error, "cannot keep a backup of the diverged state");
        }
    }

    async fn set_divergence_mark(&self, mark: Option<DivergenceMark>) {
        if let Err(error) = self.divergence.set_mark(mark).await {
            self.health.fail("recording whether the state has diverged", error);
        }
    }

    /// Writes the state to a backup file, once per divergence. Call this before anything replaces the
    /// state: this node may hold the only copy of a KMS key whose creation it confirmed.
    pub(crate) async fn save_diverged_state(&self) -> io::Result<Option<PathBuf>> {
        let Some(copies) = self.diverged_states.clone() else { return Ok(None) };
        if self.disk.is_full(self.clock.monotonic()) {
            return Err(io::Error::other("the disk of this node is full"));
        }
        let (view, term) =
            (self.view_publisher.view(), self.server_metrics.borrow_watched().vote.leader_id.term);
        let present = DivergenceMark { index: view.applied_index(), digest: view.digest() };
        let DivergenceMark { index, digest } = self.divergence.mark().unwrap_or(present);
        let name = format!("{index}-{:.8}", digest.to_string());
        run_maybe_blocking(true, move || copies.save(&name, &view, term).map(Some)).await
    }

    /// Returns the names of these members, separated by commas.
    pub(crate) fn member_names(&self, ids: impl Iterator<Item = NodeId>) -> String {
        let membership = self.membership();
        let name = |id: NodeId| match membership.membership().get_node(&id.0) {
            Some(member) if !member.name.is_empty() => member.name.clone(),
            _ => id.to_string(),
        };
        ids.map(name).collect::<Vec<_>>().join(", ")
    }
}

fn log_divergence(index: u64) {
    tracing::error!(
        index,
        "the state of this node differs from the majority's: it serves no requests until you run \
         `keystead cluster repair` on it"
    );
}
