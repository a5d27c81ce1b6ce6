//! Copies from other members the records of changes that this node lacks, because it joined later or was
//! away for long.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_audit::Parameters;
use keystead_audit_store::{LogName, Run, Span, Store};
use keystead_background::{Next, Periodic, repeat};
use keystead_raft::MemberStatus;
use keystead_region::clock;
use keystead_state_machine::TRAILS_VERSION;
use tokio::time::sleep;

use crate::keys::text;
use crate::questions::{Answer, Question, UNEXPECTED_ANSWER};
use crate::service::CloudTrail;

const LISTING_TIME: Duration = Duration::from_secs(1);
/// The pause doubles after each round, because no member may have what this one lacks.
const PAUSES: Range<Duration> = Duration::from_millis(100)..Duration::from_secs(30);

struct Copier {
    service: Arc<CloudTrail>,
    pause: Duration,
}

impl Periodic for Copier {
    async fn run_once(&mut self) -> Next {
        let service = &self.service;
        let is_signed = service.trail.store().is_some_and(|store| store.verifier().is_some());
        if is_signed && service.region.view().cluster_version() >= TRAILS_VERSION {
            self.pause = PAUSES.end.min(self.pause * 2);
            let own_id = service.region.node().id();
            for member in service.members().iter().filter(|member| member.id != own_id) {
                if let Err(error) = service.copy_changes_of(member).await {
                    tracing::debug!(%error, "records of changes were not copied");
                }
            }
        }
        Next::After(self.pause)
    }
}

impl CloudTrail {
    pub(crate) async fn run_change_copies(self: Arc<Self>) {
        sleep(PAUSES.start).await;
        repeat(Copier { service: self, pause: PAUSES.start }).await;
    }

    async fn copy_changes_of(&self, member: &MemberStatus) -> Result<(), String> {
        let end = self.region.view().audit().released_through() + 1;
        while !self
            .with_store_in_background(|store| Ok(store.list_changes(Instant::now() + LISTING_TIME)))
            .await
            .map_err(text)?
        {
            sleep(PAUSES.start).await;
        }
        for mut numbers in lacking(self.store().map_err(text)?, end) {
            while !numbers.is_empty() {
                let Answer::Changes(lines) =
                    self.ask_other(member, Question::Changes(numbers.clone())).await?
                else {
                    return Err(UNEXPECTED_ANSWER.to_owned());
                };
                let count = lines.written.lines().chain(lines.adopted.lines()).count() as u64;
                numbers.start = lines.end.max(numbers.start + 1);
                let appending = self
                    .with_store(move |store| store.append_changes(&lines, clock::now().seconds()));
                appending.await.map_err(text)?;
                if count > 0 {
                    let details = Parameters::new().text_if_any("member", &member.member.name);
                    self.record_own_event("CopyAuditRecords", details.count("count", count)).await;
                }
            }
        }
        Ok(())
    }
}

/// Returns the numbers of the changes before `end` that the store lacks. Once it has dropped changes,
/// it takes no more: they could be the same.
fn lacking(store: &Store, end: u64) -> Vec<Range<u64>> {
    let holdings = store.holdings();
    let own = holdings.trees.get(&store.log(LogName::Changes).origin());
    let holes = holdings.changes.holes(&Run { numbers: 1..end, span: Span::ALL });
    holes
        .into_iter()
        .map(|hole| hole.numbers)
        .filter(|_| own.is_none_or(|tree| tree.first_kept == 0))
        .collect()
}
