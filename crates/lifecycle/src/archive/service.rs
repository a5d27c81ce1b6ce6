//! The background work of a served Region for its archive.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use keystead_region::region::RegionServer;
use keystead_state::proto::SetStrictArchive;
use keystead_state::proto::command::Operation;
use tokio::time::{Instant, sleep};

use super::names::ArchiveId;
use super::reader::DAMAGED;
use super::settings::{Archive, ArchivePlace};
use super::status::Work;
use super::writer::write_forever;
use crate::backup::Schedule;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The first test restore leaves the start of the node alone.
const FIRST_TEST_DELAY: Duration = Duration::from_secs(30);
const TEST_RETRY_DELAY: Duration = Duration::from_secs(600);

/// Writes and tests the archive in all places, for ever.
pub async fn run_archive(server: &RegionServer, archive: &Archive, schedule: &Schedule) {
    let mut work = Vec::new();
    for place in &archive.places {
        work.push(write_forever(server.node(), server.keyring(), place));
        work.push(Box::pin(test_forever(server, place, schedule)));
    }
    join_all(work).await;
}

async fn test_forever(server: &RegionServer, place: &Arc<ArchivePlace>, schedule: &Schedule) {
    let mut pause = FIRST_TEST_DELAY;
    loop {
        sleep(pause.min(schedule.interval)).await;
        let is_there = place.status().through.is_some() && !place.has_failed(Work::Segments);
        let Some(id) = ArchiveId::of(&server.view()).filter(|_| is_there) else {
            pause = POLL_INTERVAL;
            continue;
        };
        let (location, of_test) = (place.folder(id).location, schedule.clone());
        let testing = tokio::task::spawn_blocking(move || of_test.rehearse(location.as_ref()));
        let result = testing.await.unwrap_or_else(|error| Err(error.into()));
        match &result {
            Ok(()) => (place.lock().restored_at, pause) = (Some(Instant::now()), schedule.interval),
            Err(error) => {
                place.lock().needs_base |= error.to_string().contains(DAMAGED);
                pause = TEST_RETRY_DELAY;
            }
        }
        place.report(Work::TestRestore, result);
    }
}

/// Keeps the members' strict settings in the state, for ever. A node without an archive runs this too,
/// because it may have had one.
pub async fn follow_strict_setting(server: &RegionServer) {
    loop {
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
        sleep(POLL_INTERVAL).await;
    }
}
