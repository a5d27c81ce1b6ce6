//! Records the call of an operator, with its result.

use std::sync::Arc;
use std::time::Duration;

use keystead_audit::{AsText, AuditTrail, Commit, Event, NotRecorded};

use crate::change_record::ChangeRecord;
use crate::region::RegionServer;

/// How long a call waits to replicate the record of its start.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_MESSAGE_BYTES: usize = 1024;

/// A call that has begun. If it is dropped before [`finish`](Self::finish), it is recorded as
/// cancelled.
pub struct OperatorCall {
    trail: Arc<AuditTrail>,
    /// `None` while the node is sealed, or if the call names no Region of it.
    region: Option<Arc<RegionServer>>,
    pub record: Arc<ChangeRecord>,
    is_finished: bool,
}

impl OperatorCall {
    /// Fails if the call changes something, and its record could not be written.
    pub async fn begin(
        trail: Arc<AuditTrail>,
        region: Option<Arc<RegionServer>>,
        mut event: Event,
    ) -> Result<Self, NotRecorded> {
        if event.read_only != Some(true) {
            trail.check_for_operator().await?;
        }
        trail.add_node(&mut event);
        event.aws_region = region.as_ref().map(|region| AsText(region.name().clone()));
        Ok(Self { trail, region, record: Arc::new(ChangeRecord::new(event)), is_finished: false })
    }

    /// Records that the call has begun. This is for a change that no command makes, and that a crash
    /// would otherwise leave without a record.
    pub async fn record_start(&self) -> Result<(), NotRecorded> {
        let mut event = self.record.event().clone();
        self.record.event().renew_id();
        event.additional_data_mut().keystead_started = true;
        if let Some(region) = &self.region {
            let replicating =
                tokio::time::timeout(REPLICATION_TIMEOUT, region.replicate(event.clone()));
            if let Ok(Ok(())) = replicating.await {
                return Ok(());
            }
            event.renew_id();
        }
        event.commit = Commit::Unreplicated;
        self.trail.record_operator(event).await
    }

    /// Records the result, unless the record of a command says it all. `error` has a code and a
    /// message. If this fails, the caller must not reveal the result.
    pub async fn finish(mut self, error: Option<(String, &str)>) -> Result<(), NotRecorded> {
        self.is_finished = true;
        if let Some(region) = &self.region {
            // If this fails, the records stay in the replicated state.
            let _ = self.trail.record_changes(region.node().id(), region.view()).await;
        }
        match self.result_event(error) {
            Some(event) => self.trail.record_operator(event).await,
            None => Ok(()),
        }
    }

    fn result_event(&self, error: Option<(String, &str)>) -> Option<Event> {
        let mut event = self.record.event().clone();
        match (event.commit, &error) {
            (Commit::Recorded, None) => return None,
            (Commit::Recorded | Commit::Proposed, _) => event.renew_id(),
            _ => {}
        }
        if let Some((code, message)) = error {
            event.set_error(code, Some(&message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)]));
            event.response_elements = None;
        }
        event.commit =
            if event.read_only == Some(true) { Commit::None } else { Commit::Unreplicated };
        Some(event)
    }
}

impl Drop for OperatorCall {
    fn drop(&mut self) {
        let cancelled =
            || Some(("Cancelled".to_owned(), "The call ended before its result was known."));
        if !self.is_finished
            && let Some(event) = self.result_event(cancelled())
        {
            self.trail.record_later(event);
        }
    }
}
