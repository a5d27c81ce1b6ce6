//! Signs this node's checkpoints, and anchors them in the replicated state.

use std::time::{Duration, Instant};

use keystead_audit::{Commit, Event, Parameters, first_changes};
use keystead_audit_store::{Anchor, Checkpoint, LogName, Signer};
use keystead_region::clock;
use keystead_state_machine::proto::{self, AnchorRecord, TrailReport, command};
use keystead_state_machine::{AUDIT_VERSION, TRAILS_VERSION, View};
use tokio::time::timeout;

use crate::keys::{self, text};
use crate::service::{CloudTrail, Stage};

pub(crate) const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node that stops waits for its last anchor, and then for its last counts.
const FINAL_ANCHOR_TIMEOUT: Duration = Duration::from_secs(1);
const FINAL_COUNTS_TIMEOUT: Duration = Duration::from_secs(3);

impl CloudTrail {
    pub(crate) fn anchors(&self, view: &View) -> Vec<Anchor> {
        let read = |anchor: &AnchorRecord| {
            let (time, is_own) =
                (anchor.time_ms / 1000, anchor.node_id == self.region.node().id().0);
            Some(Anchor {
                checkpoint: Checkpoint::parse(&anchor.note)?,
                note: anchor.note.clone(),
                time,
                is_own,
            })
        };
        view.audit().anchors().filter_map(read).collect()
    }

    /// Gives the store the cluster's present key, unless it has it or the cluster version is too old.
    pub async fn start_signing(&self) -> Result<(), String> {
        let (_alone, view) = (self.key_change.lock().await, self.region.view());
        let present = view.audit().checkpoint_key().and(keys::verifier(&view).ok());
        let needs_key = self
            .trail
            .store()
            .is_some_and(|store| present.is_none() || store.verifier() != present);
        if !needs_key || view.cluster_version() < AUDIT_VERSION {
            return Ok(());
        }
        self.region.barrier(Instant::now() + BARRIER_TIMEOUT).await.map_err(text)?;
        let key = keys::open_or_create(&self.region, keys::CHECKPOINT_KEY).await?;
        let view = self.region.view();
        let signer =
            Signer::new(key, keys::verifier(&view)?).ok_or("the key of checkpoints has changed")?;
        let (anchors, now) = (self.anchors(&view), clock::now().seconds());
        self.store().map_err(text)?.set_history(first_changes(&view));
        self.with_store(move |store| store.start_signing(signer, anchors, now))
            .await
            .map_err(text)?;
        self.record_incidents().await;
        Ok(())
    }

    /// Puts the trail on disk, signs it, and anchors what is new. `closed` says that no request follows.
    pub(crate) async fn checkpoint_and_anchor(&self, closed: bool) -> Result<(), String> {
        let stored_through = self.trail.written_through(&self.region.view());
        // A trail that takes no records can still sign those that it has.
        let stored_through = self.trail.sync().await.map_or(0, |()| stored_through);
        self.anchor(stored_through, closed).await
    }

    async fn anchor(&self, stored_through: u64, closed: bool) -> Result<(), String> {
        let time = clock::now().seconds();
        let checkpoints = match self.trail.store() {
            Some(_) => {
                self.with_store(move |store| store.checkpoint(closed)).await.map_err(text)?
            }
            None => Vec::new(),
        };
        let (view, node) = (self.region.view(), self.region.node().id());
        let mut signed = checkpoints.iter().map(|(checkpoint, _)| checkpoint);
        let requests = signed.find(|one| LogName::of_origin(&one.origin) == LogName::Requests);
        let trail =
            requests.filter(|_| view.cluster_version() >= TRAILS_VERSION).map(|tree| TrailReport {
                origin: tree.origin.clone(),
                name: self.own_name().unwrap_or_default(),
                since: self.earliest_of(&tree.origin),
                size: tree.size,
                time,
                closed,
            });
        let is_anchored = |new: &Checkpoint| {
            new.size == 0
                || view
                    .audit()
                    .anchors()
                    .any(|old| old.origin == new.origin && old.size >= new.size)
        };
        let new = checkpoints.into_iter().filter(|(checkpoint, _)| !is_anchored(checkpoint));
        let to_record = |(Checkpoint { origin, size, .. }, note)| AnchorRecord {
            origin,
            size,
            note,
            ..AnchorRecord::default()
        };
        let anchors: Vec<_> = new.map(to_record).collect();
        let is_new = !anchors.is_empty()
            || stored_through > view.audit().stored_through(node)
            || (trail.is_some() && !self.is_reported_as(closed));
        if !is_new || view.cluster_version() < AUDIT_VERSION {
            return Ok(());
        }
        let anchor = proto::AnchorAudit { node_id: node.0, stored_through, anchors, trail };
        self.region
            .propose_system_checked(command::Operation::AnchorAudit(anchor))
            .await
            .map_err(text)
    }

    fn earliest_of(&self, origin: &str) -> u64 {
        let held = self.trail.store().and_then(|store| store.holdings().trees.remove(origin));
        held.map_or(self.started, |tree| tree.earliest().min(self.started))
    }

    /// Returns whether the state has this node's trail as closed or open, or has no use for that.
    pub(crate) fn is_reported_as(&self, closed: bool) -> bool {
        let (view, node) = (self.region.view(), self.region.node().id().0);
        let Some(store) = self.trail.store().filter(|_| view.cluster_version() >= TRAILS_VERSION)
        else {
            return true;
        };
        let trail = view.audit().trail(&store.log(LogName::Requests).origin());
        trail.is_some_and(|trail| (trail.node_id, trail.closed, trail.ended) == (node, closed, 0))
    }

    /// Closes the trail, anchors its end, and delivers it. Call this after the last request.
    pub async fn stop(&self) {
        self.write_changes().await;
        self.record_incidents().await;
        let stored_through = self.trail.written_through(&self.region.view());
        let can_report = self.trail.close().await.is_ok() && self.region.node().leader().is_some();
        let anchoring = async {
            *self.stage.lock().await = Stage::Stopped;
            self.anchor(stored_through, true).await
        };
        let reporting = async {
            // Without a majority the next start anchors the same checkpoints, and counts the records.
            if can_report && timeout(FINAL_ANCHOR_TIMEOUT, anchoring).await == Ok(Ok(())) {
                let _ = timeout(FINAL_COUNTS_TIMEOUT, self.report_last_counts()).await;
            }
        };
        tokio::join!(reporting, self.deliver_rest());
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
