//! The background work of a served Region for its archive.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use keystead_crypto::seal::SealKind;
use keystead_region::region::RegionServer;
use keystead_state::proto::SetStrictArchive;
use keystead_state::proto::command::Operation;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::folder::ArchiveFolder;
use super::names::ArchiveId;
use super::reader::{ArchiveReader, DAMAGED};
use super::settings::{Archive, ArchivePlace};
use super::status::Work;
use super::writer::write_forever;
use crate::schedule::Schedule;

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
        let result = test(server, place.folder(id), schedule.clone()).await;
        match &result {
            Ok(()) => {
                (place.lock().restored_at, pause) = (Some(Instant::now()), schedule.interval);
                place.report(Work::Verification, Ok(()));
            }
            Err(error) => {
                place.lock().needs_base |= error.to_string().contains(DAMAGED);
                pause = TEST_RETRY_DELAY;
            }
        }
        place.report(Work::TestRestore, result);
    }
}

/// Another process cannot open a manual seal. If there is no other, the node reads the archive itself.
async fn test(server: &RegionServer, folder: ArchiveFolder, schedule: Schedule) -> io::Result<()> {
    let is_manual = |id: &str| SealKind::from_seal_id(id).is_some_and(SealKind::is_manual);
    let view = server.view();
    let are_manual = view.wrapped_root_keys().iter().all(|root| is_manual(&root.seal_id));
    let keyring = are_manual.then(|| server.keyring().copy_up_to_root_epoch(u32::MAX));
    drop(view);
    let testing = tokio::task::spawn_blocking(move || match keyring {
        Some(keyring) => Handle::current().block_on(async {
            ArchiveReader::open(folder).await?.restore_recent(&keyring).await.map(drop)
        }),
        None => schedule.rehearse(folder.location.as_ref()),
    });
    testing.await?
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
