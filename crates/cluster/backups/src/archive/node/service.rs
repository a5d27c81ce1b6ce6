//! Starts the jobs of each place. Each restarts on its own.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Job, TaskHandle, every, idle};
use keystead_crypto::keyring::Keyring;
use keystead_raft::Node;
use keystead_region::region::RegionServer;
use keystead_types::UnixMillis;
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
        let context = (Arc::clone(server), Arc::clone(place));
        let roll_calls = place.job(Job::ArchiveRollCalls);
        jobs.push(roll_calls.spawn(context.clone(), |(server, place)| async move {
            roll_calls::answer_roll_calls(server.node(), server.keyring(), &place).await;
        }));
        // The lag must keep growing while the other jobs fail.
        jobs.push(place.job(Job::ArchiveLag).spawn(context, |(server, place)| async move {
            note_changes(server.node(), &place).await;
        }));
        let context =
            Arc::new((Arc::clone(server), Arc::clone(place), schedule.clone(), OnceLock::new()));
        jobs.push(place.job(Job::Archive).spawn(context, |context| async move {
            let (server, place, schedule, serving_since) = &*context;
            run_place(server.node(), server.keyring(), place, Some(schedule), serving_since).await;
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
    Box::pin(async move {
        let serving_since = OnceLock::new();
        tokio::join!(
            note_changes(node, place),
            run_place(node, keyring, place, None, &serving_since)
        );
    })
}

/// `serving_since` outlasts a restart of this job. It is set when the witness has let the node serve.
fn run_place<'a>(
    node: &'a Node,
    keyring: &'a Keyring,
    place: &'a ArchivePlace,
    schedule: Option<&'a Schedule>,
    serving_since: &'a OnceLock<UnixMillis>,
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
        keep_until_stopped(&archiver, schedule, serving_since).await;
    })
}

/// Returns when the node has left its cluster for a fork.
async fn keep_until_stopped(
    archiver: &Archiver<'_>,
    schedule: Option<&Schedule>,
    serving_since: &OnceLock<UnixMillis>,
) {
    let mut writer = Writer::new(archiver);
    // Files must never stop a node that serves.
    if serving_since.get().is_none() {
        Box::pin(witness::compare(archiver, &mut writer)).await;
    }
    let serving_since = *serving_since.get_or_init(|| archiver.node.local_time());
    archiver.place.release_reads();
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
    idle(wait_for_quorum(node)).await;
    // A drill archives nothing, so it has no lag.
    if node.view().lineage().is_drill() {
        return;
    }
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
