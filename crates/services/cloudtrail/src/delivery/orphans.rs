//! The leader delivers the changes that a former member had written, but not delivered.

use std::collections::BTreeSet;
use std::io;

use keystead_audit_store::{LogName, Record, Store};
use keystead_region::clock;
use keystead_state_machine::proto::{ReportDelivery, TrailRecord, command};

use crate::service::CloudTrail;

impl CloudTrail {
    /// Appends those changes to this node's log `requests`, unless `appended` has their trail.
    pub(super) async fn append_orphans(&self, appended: &mut BTreeSet<String>) -> io::Result<()> {
        for trail in self.orphaned_trails().into_iter().filter(|_| self.region.node().is_leader()) {
            if !appended.contains(&trail.origin) {
                let origin = trail.origin.clone();
                self.with_store(move |store| append_changes(store, &trail)).await?;
                appended.insert(origin);
            }
        }
        Ok(())
    }

    /// Call this when S3 has all that was `appended`.
    pub(super) async fn confirm_orphans(&self, appended: &BTreeSet<String>) -> io::Result<()> {
        for trail in self.orphaned_trails().into_iter().filter(|one| appended.contains(&one.origin))
        {
            let report = ReportDelivery {
                origin: trail.origin,
                delivered_change: trail.stored_change,
                delivery: None,
            };
            let proposing =
                self.region.propose_system_checked(command::Operation::ReportDelivery(report));
            proposing.await.map_err(io::Error::other)?;
        }
        Ok(())
    }

    /// A recovered node continues a trail that has ended, and says so with its first report.
    fn orphaned_trails(&self) -> Vec<TrailRecord> {
        let (is_reported, view) = (self.is_reported_as(false), self.region.view());
        let has_orphans = |trail: &&TrailRecord| {
            let is_delivered =
                view.audit().delivery(&trail.origin).is_some_and(|one| one.end >= trail.size);
            trail.ended > 0 && trail.delivered_change < trail.stored_change && !is_delivered
        };
        view.audit().trails().filter(has_orphans).filter(|_| is_reported).cloned().collect()
    }
}

/// Scheduled work names no member, so it may reach S3 twice.
fn append_changes(store: &Store, trail: &TrailRecord) -> io::Result<()> {
    let of_member = |lines: &str| {
        let is_its = |line: &&str| {
            Record::parse(line.as_bytes())
                .is_some_and(|one| ["", &trail.name].contains(&one.node()))
        };
        lines.split_inclusive('\n').filter(is_its).collect::<String>().into_bytes()
    };
    let mut numbers = trail.delivered_change + 1..trail.stored_change + 1;
    while !numbers.is_empty() {
        let lines = store.read_changes(numbers.clone())?;
        store.log(LogName::Requests).prepare(clock::now().seconds())?;
        store.log(LogName::Requests).append(&of_member(&lines.written), None)?;
        store.log(LogName::Requests).adopt(&of_member(&lines.adopted))?;
        numbers.start = lines.end;
    }
    Ok(())
}
