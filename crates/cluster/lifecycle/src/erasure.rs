//! Erases deleted key material from this node's memory and disk, then reports the erasure via Raft.
//!
//! Rewriting the disk costs as much for one key as for many. A node therefore waits for half of the
//! erasure deadline (`erase_within`), and then erases all material deleted so far in one pass.

use std::time::{Duration, Instant};

use keystead_background::{Next, Periodic, repeat};
use keystead_raft::EraseError;
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::{self, command};

/// How often to check for material to erase.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Why an erasure failed, or could not be recorded in the state.
#[derive(Debug, thiserror::Error)]
enum ErasureError {
    #[error(transparent)]
    Node(#[from] EraseError),
    #[error("it is erased, but the region could not be told: {0}")]
    NotRecorded(keystead_api::Error),
}

/// Runs forever, erasing key material from this node once a command has deleted it from the state.
pub async fn run_erasures(server: &RegionServer, erase_within: Duration) {
    repeat(Eraser { server, erase_within, evicted_through: 0, not_before: Instant::now() }).await;
}

struct Eraser<'a> {
    server: &'a RegionServer,
    erase_within: Duration,
    /// The log index up to which deleted key material has left the caches.
    evicted_through: u64,
    /// After a failure, the disk is left alone until this time.
    not_before: Instant,
}

impl Periodic for Eraser<'_> {
    async fn run_once(&mut self) -> Next {
        let server = self.server;
        let view = server.view();
        let latest = view.erasures().last_deletion_index();
        if self.evicted_through < latest {
            server.evict_deleted_material(&view);
            self.evicted_through = latest;
        }
        if self.not_before <= Instant::now()
            && is_erasure_due(server, &view, self.erase_within)
            && let Err(error) = erase(server, latest).await
        {
            tracing::warn!(
                %error, region = %server.name(),
                "erasure of deleted key material is delayed"
            );
            self.not_before = Instant::now() + RETRY_DELAY;
        }
        Next::After(POLL_INTERVAL)
    }
}

/// Whether the oldest pending erasure has waited for half of `erase_within`. Uses the later of the
/// node's clock and the replicated clock, because the replicated clock stops without a leader.
fn is_erasure_due(server: &RegionServer, view: &View, erase_within: Duration) -> bool {
    let recorded = view.erasures().erased_through(server.node().id());
    let oldest = view.erasures().deletions_after(recorded).next().map(|lost| lost.at);
    let now = clock::now().max(view.clock());
    let age = oldest.map(|at| Duration::from_millis(now.0.saturating_sub(at.0)));
    metrics::gauge!("keystead_erasure_pending_seconds", "region" => server.name().to_string())
        .set(age.unwrap_or_default().as_secs_f64());
    age.is_some_and(|age| age >= erase_within / 2)
}

async fn erase(server: &RegionServer, through: u64) -> Result<(), ErasureError> {
    let began = Instant::now();
    server.node().erase_through(through).await?;
    // A request with an older View may have cached the material again in the meantime.
    server.evict_deleted_material(&server.view());
    let node_id = server.node().id().0;
    let recorded = command::Operation::RecordErased(proto::RecordErased { node_id, through });
    server.propose_system(recorded).await.map_err(ErasureError::NotRecorded)?;
    let seconds = began.elapsed().as_secs_f64();
    tracing::info!(region = %server.name(), through, seconds, "erased deleted key material");
    Ok(())
}
