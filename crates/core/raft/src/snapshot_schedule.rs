//! Decides when a node builds a snapshot.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::blocking::run_maybe_blocking;
use crate::node_core::Core;
use crate::timings::Timings;

const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A verification reads the whole snapshot, and a send may keep failing for another reason.
const VERIFICATION_PAUSE: Duration = Duration::from_secs(20);

/// Keeps a recent and intact snapshot, until the node stops. `failed_sends` gets the id of each
/// member to which the snapshot could not be sent.
pub(crate) async fn keep_snapshot(
    core: Arc<Core>,
    failed_sends: watch::Receiver<u64>,
    timings: Timings,
) {
    let making = pin!(make_snapshots(&core, timings));
    let replacing = pin!(replace_unusable_snapshots(&core, failed_sends));
    future::select(making, replacing).await;
}

/// Replaces a damaged snapshot from an earlier run. Then builds a snapshot whenever enough entries
/// were applied since the last one. A snapshot writes the whole state, so a large state gets fewer
/// snapshots, which keeps the cost per entry constant.
async fn make_snapshots(core: &Core, timings: Timings) {
    let snapshots = Arc::clone(&core.snapshots);
    let verifying = run_maybe_blocking(snapshots.is_blocking(), move || Ok(snapshots.is_damaged()));
    if verifying.await.unwrap_or_default() && !trigger_snapshot(core).await {
        return;
    }
    let mut last = core.snapshots.current_digest().map_or(0, |(index, _)| index);
    loop {
        let view = core.view_publisher.wait_for(last + timings.snapshot_threshold).await;
        let rows = view.approx_row_count() as u64;
        let enough = timings.snapshot_threshold.max(rows / timings.snapshot_rows_per_entry);
        drop(view);
        last = core.view_publisher.wait_for(last + enough).await.applied_index();
        if !trigger_snapshot(core).await {
            return;
        }
    }
}

/// A member that is far behind cannot catch up from a damaged snapshot. So if a member answers and
/// yet gets no snapshot, the leader verifies the file, and builds it again from its memory.
async fn replace_unusable_snapshots(core: &Core, mut failed_sends: watch::Receiver<u64>) {
    while failed_sends.changed().await.is_ok() {
        let member = *failed_sends.borrow_and_update();
        if !core.is_alive(member) {
            continue;
        }
        let snapshots = Arc::clone(&core.snapshots);
        let verifying =
            run_maybe_blocking(snapshots.is_blocking(), move || Ok(snapshots.is_damaged_now()));
        if verifying.await.unwrap_or_default() {
            tracing::warn!("a member needs this leader's damaged snapshot, so it builds a new one");
            if !trigger_snapshot(core).await {
                return;
            }
        }
        sleep(VERIFICATION_PAUSE).await;
    }
}

/// Returns false if the node has stopped.
async fn trigger_snapshot(core: &Core) -> bool {
    // Wait for disk space, because a failure to write the snapshot would stop the node.
    while core.disk.is_full(core.clock.monotonic()) {
        sleep(DISK_CHECK_INTERVAL).await;
    }
    core.raft.trigger().snapshot().await.is_ok()
}
