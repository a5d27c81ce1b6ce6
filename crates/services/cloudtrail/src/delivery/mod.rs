//! Delivers this node's log `requests` to S3, in CloudTrail's layout. Each account has its own
//! files and its own chain of digests.
//!
//! A delivery is planned on disk before its first upload. After a failure or a crash the same plan
//! gives the same objects, so no record arrives twice and no chain forks.

mod objects;
mod orphans;
mod state;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use keystead_audit_store::{DISORDER_SECONDS, LogName, Position, Record, Span, Store};
use keystead_background::{Next, Periodic, repeat};
use keystead_crypto::material::KeyMaterial;
use keystead_object_store::Storage;
use keystead_region::clock;
use keystead_state_machine::proto::{DeliveryRecord, ReportDelivery, command};
use keystead_types::{AccountId, UnixMillis};
use metrics::{counter, gauge};
use serde_json::Value;
use tokio::time::timeout;

use crate::keys;
use crate::service::{CloudTrail, DeliveryOptions, lock};
use crate::uploads::{Object, Outcome, Uploads};
use objects::{Layout, Link, Records, SIGNATURE_ALGORITHM};
use state::{Extent, State};

pub(crate) use objects::trail_name;

/// The account in whose files the records without an account are.
const NO_ACCOUNT: &str = "000000000000";
/// How many bytes of records are in memory at one time, and how many such parts a delivery has. With its
/// last record, a log file stays below the 16 MiB that DuckDB reads by default.
const PART_BYTES: usize = 15 << 20;
const MAX_PARTS: usize = 64;
/// An account without new records still gets a digest this often, as in CloudTrail.
const MAX_DIGEST_INTERVAL_MS: u64 = 3_600_000;
const FINAL_TIMEOUT: Duration = Duration::from_secs(5);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// Digests are named by the second.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// How many successive seconds are tried as the name of one digest.
const MAX_DIGEST_NAMES: usize = 60;
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

struct Delivery<'a> {
    service: &'a CloudTrail,
    options: &'a DeliveryOptions,
    storage: &'a Storage,
    uploads: &'a mut Uploads,
    key: KeyMaterial,
    state: State,
}

struct Deliverer {
    service: Arc<CloudTrail>,
    interval: Duration,
    /// The trails of former members whose records this node has appended to its own.
    orphans: BTreeSet<String>,
}

impl Periodic for Deliverer {
    async fn run_once(&mut self) -> Next {
        let service = &self.service;
        let appended = service.append_orphans(&mut self.orphans).await;
        let mut result = service.deliver_once().await;
        if let Ok(false) = result {
            result = service.confirm_orphans(&self.orphans).await.and(appended).map(|()| false);
        }
        let failure = result.as_ref().err().map(ToString::to_string);
        let previous = std::mem::replace(&mut *lock(&service.delivery_failure), failure);
        if let (Err(error), None) = (&result, previous) {
            tracing::warn!(%error, "cannot deliver the audit trail; the node tries again");
        }
        gauge!("keystead_audit_delivery_failing").set(u8::from(result.is_err()));
        Next::After(match result {
            Ok(true) => MIN_INTERVAL,
            Ok(false) => self.interval,
            Err(_) => self.interval.min(MAX_RETRY_DELAY),
        })
    }
}

impl CloudTrail {
    pub fn delivers(&self) -> bool {
        self.delivery.is_some()
    }

    /// Returns why the last delivery failed, if it did.
    pub fn delivery_failure(&self) -> Option<String> {
        lock(&self.delivery_failure).clone()
    }

    pub(crate) async fn run_delivery(self: Arc<Self>, interval: Duration) {
        repeat(Deliverer { service: self, interval, orphans: BTreeSet::new() }).await;
    }

    /// Delivers the last records, before the node stops or leaves.
    pub(crate) async fn deliver_rest(&self) {
        let deliver = || async {
            while self.store()?.verifier().is_some() && self.deliver_once().await? {}
            Ok::<_, io::Error>(())
        };
        // The second pass repeats an upload or a report that has failed, and otherwise does nothing.
        let delivering = async { deliver().await.or(deliver().await) };
        if self.delivers()
            && let Err(error) =
                timeout(FINAL_TIMEOUT, delivering).await.unwrap_or_else(|late| Err(late.into()))
        {
            tracing::warn!(%error, "the last audit records were not delivered; the next start does that");
        }
    }

    /// Returns whether to go on at once.
    async fn deliver_once(&self) -> io::Result<bool> {
        let mut uploads = self.delivering.lock().await;
        let store = self.store()?;
        let Some((options, delivered)) = self.delivery.as_ref().zip(self.delivered.as_ref()) else {
            return Ok(false);
        };
        if store.verifier().is_none() {
            return Ok(true);
        }
        let key =
            keys::open_or_create(&self.region, keys::DIGEST_KEY).await.map_err(io::Error::other)?;
        // The bucket of a drill is that of the original. Only a node with a state gets this far.
        if self.region.view().lineage().is_drill() {
            return Ok(false);
        }
        let is_reported =
            self.region.view().audit().delivery(&store.log(LogName::Requests).origin()).is_some();
        let state = self.with_store(move |store| State::read(store, is_reported)).await?;
        let mut delivery = Delivery {
            service: self,
            options,
            storage: &delivered.storage,
            uploads: &mut uploads,
            key,
            state,
        };
        let has_more = delivery.deliver().await?;
        self.report_delivery(delivery.state.to_report()).await;
        Ok(has_more)
    }

    /// If this fails, the next delivery reports again.
    async fn report_delivery(&self, report: ReportDelivery) {
        let (view, extent) = (self.region.view(), |one: &DeliveryRecord| (one.first, one.end));
        let is_new = view.audit().delivery(&report.origin).map(extent)
            != report.delivery.as_ref().map(extent);
        if is_new
            && view.audit().trail(&report.origin).is_some()
            && self.region.node().leader().is_some()
        {
            let proposing = self.region.propose_system(command::Operation::ReportDelivery(report));
            let _ = timeout(REPORT_TIMEOUT, proposing).await;
        }
    }
}

impl Delivery<'_> {
    /// Makes one delivery. Returns whether it had to leave records for the next.
    async fn deliver(&mut self) -> io::Result<bool> {
        let (store, is_resumed) = (self.service.store()?, self.state.plan.is_some());
        let (log, mut extent) = (store.log(LogName::Requests), self.extent(store));
        let (time, end) = match self.state.plan {
            Some(plan) => plan,
            None => {
                let last = self.state.chains.values().map(|link| link.end_ms + 1000).max();
                let time = (clock::now().seconds() * 1000).max(last.unwrap_or_default());
                let planned_change =
                    self.service.trail.written_through(&self.service.region.view());
                let end = log.end();
                if end <= self.state.position && self.silent_accounts(time).is_empty() {
                    return Ok(false);
                }
                self.save(State { plan: Some((time, end)), planned_change, ..self.state.clone() })
                    .await?;
                *self.uploads = Uploads::of_new_plan();
                (time, end)
            }
        };
        let location = &self.options.location;
        let own = self.service.own_name();
        let layout = Layout {
            bucket: location.bucket.clone(),
            prefix: location.prefix.clone(),
            region: self.service.region.name().to_string(),
            trail: trail_name(&own.ok_or_else(|| io::Error::other("the node is no member"))?),
            time: UnixMillis(time),
        };
        let mut files: BTreeMap<_, _> =
            self.silent_accounts(time).into_iter().map(|one| (one, Vec::new())).collect();
        let (mut position, mut parts, mut count) = (self.state.position, 0, 0);
        while position < end && parts < MAX_PARTS {
            let layout = layout.clone();
            let read =
                self.service.with_store(move |store| read_part(store, &layout, position, end));
            let Part { log_files, records, next } = read.await?;
            count += records;
            for (account, object, entry) in log_files {
                self.upload_log_file(object).await?;
                files.entry(account).or_default().push(entry);
            }
            (position, parts) = (if next > position { next } else { end }, parts + 1);
        }
        let mut chains = self.state.chains.clone();
        for (account, files) in files {
            let link = self.upload_digest(layout.clone(), &account, &files).await?;
            chains.insert(account, link);
        }
        if let Some(reached) = log.number_at(&extent.origin, position) {
            if reached > extent.end + count {
                let earliest = extent.until.saturating_sub(DISORDER_SECONDS);
                extent.skipped =
                    extent.skipped.join(Span { earliest, latest: clock::now().seconds() });
            }
            extent.end = reached;
        }
        if position >= end {
            (extent.until, extent.change) = (time / 1000, self.state.planned_change);
        }
        self.save(State { position, chains, extent, ..State::default() }).await?;
        // After an outage, the plan is old.
        Ok(position < end || is_resumed)
    }

    /// Returns what S3 has of the present tree. It has all that the node holds before its position.
    fn extent(&self, store: &Store) -> Extent {
        let (log, origin) = (store.log(LogName::Requests), store.log(LogName::Requests).origin());
        if self.state.extent.origin == origin {
            return self.state.extent.clone();
        }
        let [first, end] = [Position::default(), self.state.position]
            .map(|at| log.number_at(&origin, at).unwrap_or(0));
        let held = store.holdings().trees.remove(&origin).unwrap_or_default();
        let since =
            held.runs.iter().next().map_or(0, |run| run.span.earliest.min(clock::now().seconds()));
        Extent { origin, first, end, since, ..Extent::default() }
    }

    fn silent_accounts(&self, time: u64) -> Vec<String> {
        let chains = self.state.chains.iter();
        let due = chains.filter(|(_, link)| link.end_ms + MAX_DIGEST_INTERVAL_MS <= time);
        due.map(|(account, _)| account.clone()).collect()
    }

    async fn upload_log_file(&mut self, object: Object) -> io::Result<()> {
        if self.uploads.upload(self.storage, &object, &[]).await? == Outcome::NameTaken {
            // The name has the hash of the records, so the file in the bucket is damaged.
            self.storage.write(&object.name, object.gzipped).await?;
        }
        Ok(())
    }

    /// An earlier attempt may have left a different digest, if retention has dropped records since.
    /// The bucket is not trusted, so that one is not continued: this one takes the next free second.
    async fn upload_digest(
        &mut self,
        mut layout: Layout,
        account: &str,
        files: &[Value],
    ) -> io::Result<Link> {
        let previous = self.state.chains.get(account);
        for _ in 0..MAX_DIGEST_NAMES {
            let (object, link) = layout.digest(account, (files, previous), &self.key)?;
            let metadata =
                [("signature", &link.signature[..]), ("signature-algorithm", SIGNATURE_ALGORITHM)];
            match self.uploads.upload(self.storage, &object, &metadata).await? {
                Outcome::Stored => return Ok(link),
                Outcome::NameTaken => layout.time = layout.time.plus(1000),
            }
        }
        Err(io::Error::other(format!("the bucket has other digests of the trail {}", layout.trail)))
    }

    async fn save(&mut self, state: State) -> io::Result<()> {
        self.state = self.service.with_store(|store| state.save(store)).await?;
        Ok(())
    }
}

struct Part {
    /// The account, the log file, and the file's entry in the digest.
    log_files: Vec<(String, Object, Value)>,
    records: u64,
    next: Position,
}

fn read_part(store: &Store, layout: &Layout, start: Position, end: Position) -> io::Result<Part> {
    let (mut accounts, mut bytes, mut records) = (BTreeMap::<String, Records>::new(), 0, 0);
    let (next, has_skipped) = store.log(LogName::Requests).read(start, end, |line| {
        if let Some(record) = Record::parse(line) {
            let account = &*record.recipient_account_id;
            let account = if account.parse::<AccountId>().is_ok() { account } else { NO_ACCOUNT };
            accounts.entry(account.to_owned()).or_default().add(line, &record.event_time);
        }
        (bytes, records) = (bytes + line.len() + 1, records + 1);
        bytes < PART_BYTES
    })?;
    if has_skipped {
        tracing::error!("audit records were dropped or removed before they were delivered");
        counter!("keystead_audit_delivery_gaps_total").increment(1);
    }
    let to_file = |(account, records): (String, Records)| {
        layout.log_file(&account, records).map(|(object, entry)| (account, object, entry))
    };
    Ok(Part {
        log_files: accounts.into_iter().map(to_file).collect::<io::Result<_>>()?,
        records,
        next,
    })
}
