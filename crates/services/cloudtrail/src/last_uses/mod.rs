//! Keeps the last uses of keys, access keys and roles in step with the audit trail.
//!
//! The state gets a use before the record of its request is counted, or the record of its change is
//! released. So each use is in the state, or in a record that a member will still read.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use keystead_audit_store::{Gap, LogName, Store};
use keystead_background::spawn_blocking;
use keystead_raft::MemberStatus;
use keystead_region::use_source::{UseGap, UseGaps, UseSource, UsesOf};
use keystead_region::uses::IdentityUseTracker;
use keystead_state_machine::{TRAILS_VERSION, View};
use keystead_types::UnixMillis;
use tokio::time::{Instant, timeout};

use crate::counter::position_of;
use crate::coverage::Coverage;
use crate::keys::text;
use crate::questions::{Answer, NO_ANSWER, Question, UNEXPECTED_ANSWER};
use crate::recorded_uses::track_changes;
use crate::service::{CloudTrail, lock};
use crate::unreported_uses::UnreportedUses;
use crate::usage::{has_reported_all, join_batches};

/// How long a request waits for another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
/// After a timeout, a member is not asked for this long, so that it does not delay every request.
const PAUSE_AFTER_TIMEOUT: Duration = Duration::from_secs(5);
/// From this cluster version, every member answers [`Question::LastUses`].
const LAST_USES_VERSION: u32 = 12;
/// Asks the counters only how far they have read. No key has this name, and it sorts after all keys.
const NO_KEY: &str = "~";

impl UseSource for CloudTrail {
    fn gather(self: Arc<Self>, wanted: UsesOf) -> BoxFuture<'static, UseGaps> {
        Box::pin(async move {
            if !matches!(wanted, UsesOf::Keys(_)) {
                self.track_waiting_changes().await;
            }
            self.gather_from_members(&wanted).await
        })
    }
}

impl CloudTrail {
    /// Lets the requests of the Region ask all members for their last uses.
    pub fn provide_last_uses(self: &Arc<Self>) {
        self.region.use_source.get_or_init(|| Arc::<Self>::downgrade(self));
    }

    async fn gather_from_members(self: &Arc<Self>, wanted: &UsesOf) -> UseGaps {
        let before = self.region.view();
        let members = self.members();
        let answers = join_all(members.iter().map(|one| self.ask_for_uses(one, wanted))).await;
        // This View has the uses that the members had reported when they answered.
        let view = self.current_view().await;
        let mut coverage = Coverage::new(&before, &members);
        let mut all_batches = Vec::new();
        let mut gaps = Vec::new();
        for (member, answer) in members.iter().zip(answers) {
            let added = match answer {
                Ok(Answer::LastUses { uses, batches, holdings }) => {
                    coverage.add(member, holdings);
                    all_batches.extend(batches);
                    uses.add_to(&self.region)
                }
                Ok(_) => Err(UNEXPECTED_ANSWER.to_owned()),
                Err(_) if has_reported_all(&view, member) => Ok(()),
                Err(cause) => Err(cause),
            };
            if let Err(cause) = added {
                let description = format!("member {}: {cause}", member.member.name);
                gaps.push(UseGap { until: UnixMillis(u64::MAX), description });
            }
        }
        if self.counts_uses(&view) {
            let (_, mut lost) = join_batches((&view, &coverage), NO_KEY, all_batches);
            // Last uses do not expire, and they are older than the trail.
            lost.retain(|gap| gap.log == LogName::Requests && !gap.is_expired);
            lost.retain(|gap| !gap.span().is_empty());
            self.finish_gaps(&view, &mut lost);
            gaps.extend(lost.iter().map(to_use_gap));
        }
        UseGaps(gaps)
    }

    async fn ask_for_uses(
        self: &Arc<Self>,
        member: &MemberStatus,
        wanted: &UsesOf,
    ) -> Result<Answer, String> {
        let asking = self.ask(member, Question::LastUses(wanted.clone()));
        if member.id == self.region.node().id() {
            return asking.await;
        }
        let last_timeout = lock(&self.member_timeouts).get(&member.id).copied();
        if last_timeout.is_some_and(|time| time.elapsed() < PAUSE_AFTER_TIMEOUT) {
            return Err(NO_ANSWER.to_owned());
        }
        let is_upgrading = self.region.view().cluster_version() < LAST_USES_VERSION;
        // The cause can name an address, and callers without rights on the trail see the gap.
        match timeout(MEMBER_TIMEOUT, asking).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) if is_upgrading => Err(format!("{NO_ANSWER}, or run an earlier version")),
            Ok(Err(_)) => Err(NO_ANSWER.to_owned()),
            Err(_) => {
                lock(&self.member_timeouts).insert(member.id, Instant::now());
                Err(NO_ANSWER.to_owned())
            }
        }
    }

    /// Answers from memory, unless records of another process still wait to be counted.
    pub(crate) async fn answer_last_uses(&self, wanted: &UsesOf) -> Result<Answer, String> {
        let holdings = self.trail.store().map(Store::holdings).unwrap_or_default();
        let view = self.region.view();
        let has_untracked = holdings.trees.iter().any(|(origin, tree)| {
            position_of(&view, origin).records < self.untracked.end(origin, tree)
        });
        let mut batches = Vec::new();
        if has_untracked && self.counts_uses(&view) {
            batches = self.unreported_counts(NO_KEY.to_owned()).await?;
        }
        Ok(Answer::LastUses { uses: UnreportedUses::read(&self.region, wanted), batches, holdings })
    }

    fn counts_uses(&self, view: &View) -> bool {
        self.trail.store().is_some() && view.cluster_version() >= TRAILS_VERSION
    }

    /// A change uses an access key or a role too, and its record is not among those of requests.
    async fn track_waiting_changes(self: &Arc<Self>) {
        let this = self.clone();
        let tracking = spawn_blocking(move || {
            let mut tracked = lock(&this.last_tracked_change);
            let view = this.region.view();
            let last = view.audit().last_change();
            track_changes(&this.region.identity_uses, &view, *tracked, last);
            *tracked = last;
        });
        // The task is cancelled only when the node stops.
        let _ = tracking.await;
    }

    /// Reports all uses in the trackers. Call this before the counts of their records are reported.
    pub(crate) async fn report_tracked_uses(&self) -> Result<(), String> {
        let view = self.region.view();
        let keys = self.region.key_uses.unreported(&view);
        let identities = self.region.identity_uses.unreported(&view);
        drop(view);
        self.region.report_uses(&keys, &identities).await.map_err(text)
    }

    /// Reports who made the waiting changes up to a number. Call this before they are released.
    pub(crate) async fn report_uses_of_changes(&self, through: u64) -> Result<(), String> {
        let view = self.region.view();
        if !self.counts_uses(&view) {
            return Ok(());
        }
        let reading = keystead_background::spawn(move || {
            let authors = IdentityUseTracker::new();
            track_changes(&authors, &view, 0, through);
            authors.unreported(&view)
        });
        let identities = reading.await.map_err(text)?;
        self.region.report_uses(&[], &identities).await.map_err(text)
    }
}

fn to_use_gap(gap: &Gap) -> UseGap {
    // The last second belongs to the gap.
    let until = UnixMillis(gap.until.saturating_add(1).saturating_mul(1000));
    UseGap { until, description: gap.to_string() }
}
