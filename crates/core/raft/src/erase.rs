//! Erases data from the disk after it was deleted from the state.
//!
//! ```text
//! deleted at index i ─► snapshot that covers i ─► log purged up to i ─► store files rewritten
//! ```
//!
//! Until these steps are done, the deleted bytes remain in log entries before i, in the previous
//! snapshot, and in store files that still contain overwritten or removed rows.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::blocking::run_maybe_blocking;
use crate::log::LogStore;
use crate::node_core::Core;
use crate::requests::Unavailable;
use crate::traits::Store;

/// How often to check whether a step is done. Each check triggers the step again.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait for the snapshot, and for the log to be purged.
const ERASE_TIMEOUT: Duration = Duration::from_secs(600);

/// An erasure failed, so deleted data may still be on the disk.
#[derive(Debug, thiserror::Error)]
pub enum EraseError {
    /// There is too little space to rewrite the data.
    #[error("the disk is full")]
    DiskFull,
    /// A snapshot or the purging of the log takes too long.
    #[error("{0} takes too long")]
    Timeout(&'static str),
    /// The node is stopping.
    #[error(transparent)]
    Stopped(#[from] Unavailable),
    #[error("cannot rewrite the database: {0}")]
    Store(#[from] io::Error),
}

/// Erases from this node's disk everything that was deleted up to the log index `through`.
pub(crate) async fn erase_through(
    core: &Core,
    log: &LogStore,
    store: &Arc<dyn Store>,
    through: u64,
) -> Result<(), EraseError> {
    if core.disk.is_full(core.clock.monotonic()) {
        return Err(EraseError::DiskFull);
    }
    let deadline = core.clock.monotonic() + ERASE_TIMEOUT;
    core.view_publisher.wait_for(through).await;
    while core.snapshots.current_digest().is_none_or(|(index, _)| index < through) {
        core.raft.trigger().snapshot().await.map_err(|_| Unavailable::Stopped)?;
        wait_to_retry(core, deadline, "the snapshot").await?;
    }
    // Retry, because a leader does not purge entries while it is sending them to a follower.
    while log.purged_index().is_none_or(|purged| purged < through) {
        core.raft.trigger().purge_log(through).await.map_err(|_| Unavailable::Stopped)?;
        wait_to_retry(core, deadline, "purging the log").await?;
    }
    let rewritten = Arc::clone(store);
    Ok(run_maybe_blocking(store.is_blocking(), move || rewritten.erase_obsolete_data()).await?)
}

async fn wait_to_retry(
    core: &Core,
    deadline: Instant,
    what: &'static str,
) -> Result<(), EraseError> {
    if core.is_stopping() {
        return Err(Unavailable::Stopped.into());
    }
    if core.clock.monotonic() >= deadline {
        return Err(EraseError::Timeout(what));
    }
    sleep(POLL_INTERVAL).await;
    Ok(())
}
