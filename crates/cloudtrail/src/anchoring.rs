//! Signs this node's checkpoints, and anchors them in the replicated state.

use std::time::{Duration, Instant};

use keystead_audit::{Commit, Event, Parameters};
use keystead_audit_store::{Anchor, Checkpoint};
use keystead_region::clock;
use keystead_state::proto::{self, AnchorRecord, command};
use keystead_state::{AUDIT_VERSION, View};

use crate::keys::{self, text};
use crate::service::CloudTrail;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node that stops waits for its last anchor.
const FINAL_ANCHOR_TIMEOUT: Duration = Duration::from_secs(1);

impl CloudTrail {
    pub(crate) fn anchors(&self, view: &View) -> Vec<Anchor> {
        let read = |anchor: &AnchorRecord| {
            let (time, is_own) =
                (anchor.time_ms / 1000, anchor.node_id == self.region.node().id().0);
            Some(Anchor { checkpoint: Checkpoint::parse(&anchor.note)?, time, is_own })
        };
        view.audit().anchors().filter_map(read).collect()
    }

    /// Gives the store the cluster's key, unless it has it or the cluster version is too old.
    pub(crate) async fn start_signing(&self) -> Result<(), String> {
        let needs_key = self.trail.store().is_some_and(|store| store.verifier().is_none());
        if !needs_key || self.region.view().cluster_version() < AUDIT_VERSION {
            return Ok(());
        }
        let view = self.region.barrier(Instant::now() + BARRIER_TIMEOUT).await.map_err(text)?;
        let key = keys::open_or_create(&self.region, keys::CHECKPOINT_KEY).await?;
        let signer = keys::signer(&view, key).ok_or("the key of checkpoints is not valid")?;
        let anchors = self.anchors(&view);
        let started = self.with_store(move |store| store.start_signing(signer, anchors)).await;
        for log in started.map_err(text)? {
            let log = log.as_str();
            tracing::error!(
                log,
                "the audit trail does not continue its anchor; run `keystead audit verify`"
            );
            metrics::counter!("keystead_audit_trees_restarted_total").increment(1);
            let details = Parameters::new().enum_name("log", log);
            self.record_own_event("RestartAuditTree", details).await;
        }
        Ok(())
    }

    /// Puts the trail on disk, signs it, and anchors what is new.
    pub(crate) async fn checkpoint_and_anchor(&self) -> Result<(), String> {
        let stored_through = self.trail.written_through(&self.region.view());
        // A trail that takes no records can still sign those that it has.
        let stored_through = self.trail.sync().await.map_or(0, |()| stored_through);
        self.anchor(stored_through).await
    }

    async fn anchor(&self, stored_through: u64) -> Result<(), String> {
        let checkpoints = match self.trail.store() {
            Some(_) => self.with_store(|store| store.checkpoint(false)).await.map_err(text)?,
            None => Vec::new(),
        };
        let (view, node) = (self.region.view(), self.region.node().id());
        let is_anchored = |new: &Checkpoint| {
            view.audit().anchors().any(|old| old.origin == new.origin && old.size >= new.size)
        };
        let new = checkpoints.into_iter().filter(|(checkpoint, _)| !is_anchored(checkpoint));
        let to_record = |(Checkpoint { origin, size, .. }, note)| AnchorRecord {
            origin,
            size,
            note,
            ..AnchorRecord::default()
        };
        let anchors: Vec<_> = new.map(to_record).collect();
        let is_new = !anchors.is_empty() || stored_through > view.audit().stored_through(node);
        if !is_new || view.cluster_version() < AUDIT_VERSION {
            return Ok(());
        }
        let anchor = proto::AnchorAudit { node_id: node.0, stored_through, anchors };
        self.region
            .propose_system_checked(command::Operation::AnchorAudit(anchor))
            .await
            .map_err(text)
    }

    /// Closes the trail and anchors its end. Call this after the last request.
    pub async fn stop(&self) {
        self.write_changes().await;
        let stored_through = self.trail.written_through(&self.region.view());
        if self.trail.close().await.is_ok() && self.region.node().leader().is_some() {
            // Without a majority the next start anchors the same checkpoints.
            let _ = tokio::time::timeout(FINAL_ANCHOR_TIMEOUT, self.anchor(stored_through)).await;
        }
    }

    /// Writes the changes that this node has applied. If that fails, the next call tries again.
    pub async fn write_changes(&self) {
        for event in self.region.take_unreplicated_events() {
            self.record_local_change(event).await;
        }
        let _ = self.trail.record_changes(self.region.node().id(), self.region.view()).await;
    }

    /// Records something that happened to this node's trail, for as long as changes are kept.
    pub(crate) async fn record_own_event(&self, name: &'static str, details: Parameters) {
        self.record_local_change(Event::of_node(name, self.region.name(), clock::now(), details))
            .await;
    }

    async fn record_local_change(&self, event: Event) {
        if let Err(error) =
            self.trail.record_operator(Event { commit: Commit::Unreplicated, ..event }).await
        {
            tracing::error!(%error, "an event is not in the audit trail");
        }
    }
}
