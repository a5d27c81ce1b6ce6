//! Starts the jobs of each place. Each restarts on its own, so a new writer does not ask the witness again.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Job, TaskHandle, every, idle};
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

/// Keeps the archive in all places. Its tests run in a child process, if a seal allows that.
pub fn spawn_archive(
    server: &Arc<RegionServer>,
    archive: &Archive,
    schedule: &Schedule,
) -> Vec<TaskHandle> {
    let mut jobs = Vec::new();
    for place in &archive.places {
        let context = (Arc::clone(server), Arc::clone(place), Arc::new(schedule.clone()));
        jobs.push(place.job(Job::ArchiveRollCalls).spawn(
            context.clone(),
            |(server, place, _)| async move {
                roll_calls::answer_roll_calls(server.node(), server.keyring(), &place).await;
            },
        ));
        jobs.push(place.job(Job::Archive).spawn(context, |(server, place, schedule)| async move {
            run_place(server.node(), server.keyring(), &place, Some(&schedule)).await;
        }));
    }
    jobs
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
            let confirm = || strict::confirm_all_material(&archiver);
            return place.job(Job::ArchiveConfirmation).run(confirm).await;
        }
        let noting = place.job(Job::ArchiveLag).run(|| note_changes(node, place));
        tokio::join!(noting, keep_until_stopped(&archiver, schedule));
    })
}

async fn keep_until_stopped(archiver: &Archiver<'_>, schedule: Option<&Schedule>) {
    let mut writer = Writer::new(archiver);
    Box::pin(witness::compare(archiver, &mut writer)).await;
    archiver.place.release_reads();
    let serving_since = archiver.node.local_time();
    let stopped = async {
        while archiver.node.fork().is_none() {
            sleep(IDLE_POLL_INTERVAL).await;
        }
    };
    // The first writer knows the end from the comparison. One that follows a failure looks for it again.
    let mut first_writer = Some(writer);
    let write = move || first_writer.take().unwrap_or_else(|| Writer::new(archiver)).run();
    let job = |job| archiver.place.job(job);
    let working = Box::pin(async {
        tokio::join!(
            job(Job::ArchiveWriter).run(write),
            job(Job::ArchiveBases).run(|| bases::keep_bases(archiver, schedule)),
            job(Job::ArchiveSurvey).run(|| survey::survey_own_folder(archiver)),
            job(Job::ArchiveTimelines).run(|| survey::survey_other_folders(archiver)),
            job(Job::ArchiveConflictLog).run(|| survey::log_conflicts(archiver)),
            job(Job::ArchiveForkRecord).run(|| fork_record::record_forks(archiver, serving_since)),
            job(Job::ArchiveConfirmation).run(|| strict::confirm_archived_material(archiver)),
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
    every(Duration::ZERO, || async {
        let view = node.view();
        place.lock().note_change(view.last_change_index());
        let index = view.applied_index();
        drop(view);
        sleep(POLL_INTERVAL).await;
        idle(node.view_after(index)).await;
    })
    .await;
}
