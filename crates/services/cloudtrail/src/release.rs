//! The leader's work: it removes the records of changes from the replicated state once the members
//! have them on disk, and ends the trails of former members.

use keystead_audit::change_line;
use keystead_state_machine::proto::{self, command};
use keystead_types::NodeId;

use crate::keys::text;
use crate::service::CloudTrail;

/// Beyond this size of the waiting records, it is enough that a majority has them.
const MAJORITY_SUFFICES_BYTES: usize = 32 << 20;
/// Beyond this size, it is enough that one member has them.
const ONE_SUFFICES_BYTES: usize = 128 << 20;
const MAX_RECORDS_PER_COMMAND: u64 = 20_000;

impl CloudTrail {
    pub(crate) async fn end_trails(&self) -> Result<(), String> {
        if !self.region.node().is_leader() {
            return Ok(());
        }
        let (view, members) = (self.region.view(), self.members());
        let writers =
            view.audit().trails().filter(|trail| trail.ended == 0).map(|trail| trail.node_id);
        let node_ids =
            Vec::from_iter(writers.filter(|id| members.iter().all(|one| one.id.0 != *id)));
        if node_ids.is_empty() {
            return Ok(());
        }
        let end = command::Operation::EndTrails(proto::EndTrails { node_ids });
        self.region.propose_system_checked(end).await.map_err(text)
    }

    /// `adopted_through` is the last change that this process has written for another member.
    pub(crate) async fn release_changes(&self, adopted_through: &mut u64) -> Result<(), String> {
        let view = self.region.view();
        let audit = view.audit();
        if audit.waiting_bytes() == 0 || !self.region.node().is_leader() {
            return Ok(());
        }
        // An archive never gets the records that left the state before its first base.
        let awaits_archive = self.region.archive.as_ref().is_some_and(|link| (link.is_starting)());
        if awaits_archive && audit.waiting_bytes() < MAJORITY_SUFFICES_BYTES {
            return Ok(());
        }
        let members: Vec<_> =
            self.region.node().status().members.iter().map(|one| one.id).collect();
        let mut stored: Vec<_> =
            members.iter().map(|member| audit.stored_through(*member)).collect();
        stored.sort_unstable();
        let lagging = match audit.waiting_bytes() {
            ..MAJORITY_SUFFICES_BYTES => 0,
            MAJORITY_SUFFICES_BYTES..ONE_SUFFICES_BYTES => stored.len().saturating_sub(1) / 2,
            _ => stored.len().saturating_sub(1),
        };
        let most = audit.released_through() + MAX_RECORDS_PER_COMMAND;
        let through = stored.get(lagging).map_or(0, |through| most.min(*through));
        if through <= audit.released_through() {
            return Ok(());
        }
        // Only the proposer gives a record to shippers and to S3. If it is gone, the leader does.
        let released =
            audit.changes_after(*adopted_through).take_while(|one| one.number <= through);
        let orphans = released.filter(|one| audit.stored_through(NodeId(one.node_id)) < one.number);
        let orphans = Vec::from_iter(orphans);
        let mut lines = Vec::from_iter(orphans.iter().map(|change| change_line(&view, change)));
        let has_former_proposer = orphans.iter().any(|one| !members.contains(&NodeId(one.node_id)));
        if has_former_proposer && self.trail.store().is_some() {
            // A restore or a recovery gives a node a new id, so the proposer may have been this node.
            let filtering = self.with_store(move |store| Ok(store.absent_from_requests(lines)));
            lines = filtering.await.map_err(text)?;
        }
        let lines = lines.concat();
        if !lines.is_empty()
            && let Err(error) = self.trail.adopt(lines).await
        {
            // The state must not grow for ever. Other members have these records for searches.
            if audit.waiting_bytes() < MAJORITY_SUFFICES_BYTES {
                return Err(text(error));
            }
            tracing::error!(%error, "records of changes may not reach the plain file or S3");
        }
        *adopted_through = through;
        self.report_uses_of_changes(through).await?;
        let release =
            proto::ReleaseChanges { through, members: members.iter().map(|id| id.0).collect() };
        self.region
            .propose_system_checked(command::Operation::ReleaseChanges(release))
            .await
            .map_err(text)
    }
}
