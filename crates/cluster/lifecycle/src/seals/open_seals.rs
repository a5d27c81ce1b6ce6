//! Keeps the automatic seals open (their keys in memory), so that they can wrap the next root key.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Next, Periodic, idle, repeat, spawn_blocking};
use keystead_crypto::seal::{SealKind, WrappedRootKey};
use keystead_region::metrics;
use keystead_region::region::RegionServer;
use tokio::time::{Instant, sleep};

use super::AutomaticSeals;

const POLL_INTERVAL: Duration = Duration::from_secs(5);
const INITIAL_RETRY_DELAY: Duration = Duration::from_secs(60);
/// The maximum retry delay. It is long because the seal may be meant for another node, and the key
/// provider (a PKCS#11 token or another KMS) logs every failed attempt.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(960);
/// How often a new member checks whether it has received the state.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps open every seal that this node can open without an operator. Runs forever, so it also
/// opens seals that are added later, and seals whose key provider was down.
pub fn keep_seals_open(
    server: Arc<RegionServer>,
    automatic: AutomaticSeals,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while !server.view().is_initialised() {
            idle(sleep(STARTUP_POLL_INTERVAL)).await;
        }
        let opener = SealOpener {
            server,
            automatic,
            usable: None,
            missed: Vec::new(),
            retry_delay: INITIAL_RETRY_DELAY,
            retry_at: Instant::now(),
        };
        repeat(opener).await;
    })
}

struct SealOpener {
    server: Arc<RegionServer>,
    automatic: AutomaticSeals,
    /// The number of usable seals that was last reported.
    usable: Option<usize>,
    /// The seals that the last attempt has left closed.
    missed: Vec<WrappedRootKey>,
    retry_delay: Duration,
    retry_at: Instant,
}

impl Periodic for SealOpener {
    async fn run_once(&mut self) -> Next {
        report_usable_seals(&self.server, &self.automatic, &mut self.usable).await;
        let closed = closed_seals(&self.server);
        let changed = closed != self.missed;
        if !closed.is_empty() && (changed || self.retry_at <= Instant::now()) {
            self.retry_delay = if changed {
                INITIAL_RETRY_DELAY
            } else {
                MAX_RETRY_DELAY.min(self.retry_delay * 2)
            };
            self.retry_at = Instant::now() + self.retry_delay;
            try_open_seals(&self.server, self.automatic.clone(), closed, changed).await;
            self.missed = closed_seals(&self.server);
        }
        Next::After(POLL_INTERVAL)
    }
}

/// Publishes a metric of how many automatic seals this node could restart with. Logs an error when
/// none is left, because a lost seal file would otherwise go unnoticed until the next restart.
async fn report_usable_seals(
    server: &RegionServer,
    automatic: &AutomaticSeals,
    last: &mut Option<usize>,
) {
    let roots = server.view().wrapped_root_keys().to_vec();
    let kept = |root: &&WrappedRootKey| {
        let kind = SealKind::from_seal_id(&root.seal_id);
        kind.is_some_and(|kind| automatic.has_provider_for(kind))
            && server.keyring().has_open_seal(root)
    };
    let kept = roots.iter().filter(kept).count();
    let automatic = automatic.clone();
    let files = spawn_blocking(move || automatic.count_usable_files(&roots)).await;
    let now = kept + files.unwrap_or_default();
    metrics::set_automatic_seals(now);
    if now == 0 && last.is_some_and(|last| last > 0) {
        tracing::error!(
            "no automatic seal can be used any more: after a restart this node would be sealed; \
             restore its seal file, or add a seal"
        );
    }
    *last = Some(now);
}

/// Returns the automatic seals that this node has not opened.
fn closed_seals(server: &RegionServer) -> Vec<WrappedRootKey> {
    let mut roots = server.view().wrapped_root_keys().to_vec();
    roots.retain(|root| !SealKind::from_seal_id(&root.seal_id).is_some_and(SealKind::is_manual));
    roots.retain(|root| !server.keyring().has_open_seal(root));
    roots
}

async fn try_open_seals(
    server: &RegionServer,
    automatic: AutomaticSeals,
    closed: Vec<WrappedRootKey>,
    log_failures: bool,
) {
    let opening = spawn_blocking(move || automatic.open_with_errors(&closed));
    let (seals, failures) = opening.await.unwrap_or_default();
    server.keyring().add_open_seals(seals);
    if log_failures && !failures.is_empty() {
        let failures: Vec<_> = failures.iter().map(ToString::to_string).collect();
        let failures = failures.join("; ");
        tracing::warn!(%failures, "some seals of the cluster cannot be used by this node now");
    }
}
