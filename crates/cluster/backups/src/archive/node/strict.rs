//! The background work for `archive_before_use`.

use std::time::Duration;

use keystead_background::every;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ConfirmArchived, SetStrictArchive};
use tokio::time::timeout;

use super::archiver::{Archiver, IDLE_POLL_INTERVAL};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Lets the key material serve that the place has.
pub async fn confirm_archived_material(archiver: &Archiver<'_>) {
    every(Duration::ZERO, || async {
        let _ = timeout(IDLE_POLL_INTERVAL, archiver.end_found.notified()).await;
        let through = archiver.place.lock().through_index();
        if archiver.place.lock().damaged_through.is_none() {
            confirm(archiver, through).await;
        }
    })
    .await;
}

/// A drill archives nothing, so its key material waits for nothing.
pub async fn confirm_all_material(archiver: &Archiver<'_>) {
    every(Duration::ZERO, || async {
        let index = archiver.node.view().applied_index();
        confirm(archiver, index).await;
        let _ = timeout(IDLE_POLL_INTERVAL, archiver.node.view_after(index)).await;
    })
    .await;
}

/// If this fails, the material still waits in the next round.
async fn confirm(archiver: &Archiver<'_>, through: u64) {
    if archiver.node.view().strict_archive().waits_for(through) {
        archiver.propose(Operation::ConfirmArchived(ConfirmArchived { through })).await;
    }
}

/// Keeps the members' strict settings in the state, for ever. A node without an archive runs this too,
/// because it may have had one.
pub async fn follow_strict_setting(server: &RegionServer) {
    every(POLL_INTERVAL, || async {
        let members = server.node().status().members;
        let is_member = |id| members.iter().any(|member| member.id == id);
        // After an error, the next round tries again. A restored node adds itself before it removes the
        // former members, so the setting is never off in between.
        if is_member(server.node().id())
            && server.announce_strict_setting().await.is_ok()
            && server.node().is_leader()
        {
            let former = server.view().strict_archive().members().find(|id| !is_member(*id));
            if let Some(former) = former {
                let end = SetStrictArchive { node_id: former.0, strict: false };
                let _ = server.propose_system(Operation::SetStrictArchive(end)).await;
            }
        }
    })
    .await;
}
