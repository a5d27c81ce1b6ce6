//! Starts the tasks of each place.

use futures::future::{BoxFuture, join_all};
use keystead_crypto::keyring::Keyring;
use keystead_raft::Node;
use keystead_region::region::RegionServer;
use tokio::time::{Instant, sleep};

use super::archiver::{
    Archiver, BARRIER_RETRY_DELAY, BARRIER_TIMEOUT, IDLE_POLL_INTERVAL, POLL_INTERVAL,
};
use super::writer::Writer;
use super::{bases, fork_record, roll_calls, strict, survey, witness};
use crate::archive::names::ArchiveId;
use crate::archive::settings::{Archive, ArchivePlace};
use crate::schedule::Schedule;

/// Keeps the archive in all places, for ever. Its tests run in a child process, if a seal allows that.
pub async fn run_archive(server: &RegionServer, archive: &Archive, schedule: &Schedule) {
    let mut work: Vec<BoxFuture<'_, ()>> = Vec::new();
    for place in &archive.places {
        work.push(Box::pin(roll_calls::answer_roll_calls(server.node(), server.keyring(), place)));
        work.push(run_place(server.node(), server.keyring(), place, Some(schedule)));
    }
    join_all(work).await;
}

/// Asks a place as a witness, and then keeps the archive there. Its tests run in the same task.
pub fn write_forever<'a>(
    node: &'a Node,
    keyring: &'a Keyring,
    place: &'a ArchivePlace,
) -> BoxFuture<'a, ()> {
    run_place(node, keyring, place, None)
}

fn run_place<'a>(
    node: &'a Node,
    keyring: &'a Keyring,
    place: &'a ArchivePlace,
    schedule: Option<&'a Schedule>,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let folder = place.folder(wait_for_quorum(node).await);
        let archiver = Archiver::new(node, keyring, place, folder);
        if node.view().lineage().is_drill() {
            place.lock().is_drill = true;
            place.release_reads();
            return strict::confirm_all_material(&archiver).await;
        }
        tokio::join!(note_changes(node, place), keep_until_stopped(&archiver, schedule));
    })
}

async fn keep_until_stopped(archiver: &Archiver<'_>, schedule: Option<&Schedule>) {
    let mut writer = Writer::new(archiver);
    Box::pin(witness::compare(archiver, &mut writer)).await;
    archiver.place.release_reads();
    let stopped = async {
        while archiver.node.fork().is_none() {
            sleep(IDLE_POLL_INTERVAL).await;
        }
    };
    let working = Box::pin(async {
        tokio::join!(
            writer.run(),
            bases::keep_bases(archiver, schedule),
            survey::survey_forever(archiver),
            fork_record::record_forks(archiver),
            strict::confirm_archived_material(archiver),
        );
    });
    tokio::select! {
        biased;
        () = stopped => {}
        () = working => {}
    }
}

async fn wait_for_quorum(node: &Node) -> ArchiveId {
    loop {
        let view = node.barrier_despite_holds(Instant::now() + BARRIER_TIMEOUT).await;
        if let Some(id) = view.ok().and_then(|view| ArchiveId::of(&view)) {
            return id;
        }
        sleep(BARRIER_RETRY_DELAY).await;
    }
}

/// Notes the times of changes, also while the writer waits for the place.
async fn note_changes(node: &Node, place: &ArchivePlace) {
    let mut view = node.view();
    loop {
        place.lock().note_change(view.last_change_index());
        let index = view.applied_index();
        drop(view);
        sleep(POLL_INTERVAL).await;
        view = node.view_after(index).await;
    }
}
