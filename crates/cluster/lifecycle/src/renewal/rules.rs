//! What the renewals of nodes and of operators have in common.

use std::path::PathBuf;
use std::time::Duration;

use keystead_background::{Next, spawn_blocking};
use keystead_net::certificate_facts::CertificateFacts;
use keystead_state_machine::proto::ChangeRenewal;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{RENEWAL_VERSION, View};
use keystead_types::{Incarnation, UnixMillis};

use super::error::RenewalError;

pub(super) const LIFETIME_MS: u64 = 365 * UnixMillis::DAY_MS;
/// Renewal comes early, so that a cluster can be off, or an operator away, for most of a year.
const RENEW_AFTER_MS: u64 = 30 * UnixMillis::DAY_MS;
/// Members tolerate this difference between their clocks, so their certificates must too.
const CLOCK_SKEW_MS: u64 = UnixMillis::DAY_MS;
/// With a year's lifetime, this stays below the 825 days that Apple's systems allow a server's certificate.
const MAX_BACKDATING_MS: u64 = 455 * UnixMillis::DAY_MS;
/// Timers do not follow a jump of the clock, so the loops read the clock this often.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub fn is_due(certificate: &CertificateFacts, now: UnixMillis) -> bool {
    certificate.expires <= now.plus(LIFETIME_MS - RENEW_AFTER_MS)
}

/// Whether a renewal with this end was made by a clock that was ahead of `now`.
pub fn lasts_too_long(end: UnixMillis, now: UnixMillis) -> bool {
    end > now.plus(LIFETIME_MS + CLOCK_SKEW_MS)
}

/// Returns when the renewal of a node's certificate begins. The clock may be ahead, so the old beginning
/// stays. It moves on only if it is long ago, and never past the time at which `old` was made.
pub(super) fn beginning_after(old: &CertificateFacts, now: UnixMillis) -> UnixMillis {
    let long_ago = now.0.saturating_sub(MAX_BACKDATING_MS);
    let before_old_was_made = old.expires.0.saturating_sub(LIFETIME_MS + CLOCK_SKEW_MS);
    let kept = old.begins.0.max(long_ago.min(before_old_was_made));
    UnixMillis(kept.min(now.0.saturating_sub(CLOCK_SKEW_MS)))
}

/// Whether this is a drill, or comes from a restore that has left its original in service.
pub fn is_copy(view: &View) -> bool {
    let ancestry = view.lineage().ancestry();
    let parent = ancestry.origin().map(|origin| Incarnation(origin.parent));
    view.lineage().is_drill() || parent.is_some_and(|it| ancestry.replacement_of(it).is_none())
}

pub(super) fn may_propose(view: &View) -> bool {
    view.is_initialised() && view.cluster_version() >= RENEWAL_VERSION && !is_copy(view)
}

pub fn operation(change: Change) -> Operation {
    Operation::ChangeRenewal(ChangeRenewal { change: Some(change) })
}

/// On a slow disk, the sync would hold up a thread that heartbeats need.
pub(super) async fn save(path: PathBuf, contents: Vec<u8>) -> Result<(), RenewalError> {
    let target = path.clone();
    let written = spawn_blocking(move || keystead_files::atomic::replace(&target, &contents)).await;
    let written = written.unwrap_or_else(|error| Err(error.into()));
    written.map_err(|cause| RenewalError::Io { path, cause })
}

/// Paces periodic work, and logs a failure once if it lasts. An election makes single rounds fail.
#[derive(Default)]
pub(super) struct Rounds {
    failures: u64,
}

impl Rounds {
    const FAILURES_BEFORE_WARNING: u64 = 10;

    pub(super) fn end(&mut self, result: Result<(), RenewalError>) -> Next {
        self.failures = if result.is_ok() { 0 } else { self.failures + 1 };
        if let Err(error) = result
            && self.failures == Self::FAILURES_BEFORE_WARNING
        {
            tracing::warn!(%error, "the renewal of certificates keeps failing");
        }
        Next::After(CHECK_INTERVAL)
    }
}
