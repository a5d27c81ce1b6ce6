//! Delivers this node's log `requests` to S3, in CloudTrail's layout. Each account has its own
//! files and its own chain of digests.
//!
//! A delivery is planned on disk before its first upload. After a failure or a crash the same plan
//! gives the same objects, so no record arrives twice and no chain forks.

mod objects;

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, io};

use keystead_audit_store::{LogName, Position, Record, Store, replace_file};
use keystead_crypto::material::KeyMaterial;
use keystead_lifecycle::s3::Bucket;
use keystead_region::clock;
use keystead_state::AUDIT_VERSION;
use keystead_types::{AccountId, UnixMillis};
use metrics::{counter, gauge};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::keys;
use crate::service::{CloudTrail, DeliveryOptions};
use objects::{Layout, Link, Object, Records, SIGNATURE_ALGORITHM};

pub(crate) use objects::trail_name;

const STATE_FILE: &str = "delivery.json";
/// The account in whose files the records without an account are.
const NO_ACCOUNT: &str = "000000000000";
/// How many bytes of records are in memory at one time, and how many such parts a delivery has.
const PART_BYTES: usize = 16 << 20;
const MAX_PARTS: usize = 64;
/// An account without new records still gets a digest this often, as in CloudTrail.
const MAX_DIGEST_INTERVAL_MS: u64 = 3_600_000;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// Digests are named by the second.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct State {
    /// Everything before this place is delivered.
    position: Position,
    chains: BTreeMap<String, Link>,
    /// The time and the end of the delivery that has begun.
    plan: Option<(u64, Position)>,
}

impl State {
    fn read(store: &Store) -> io::Result<Self> {
        match fs::read(store.dir().join(STATE_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            text => serde_json::from_slice(&text?).map_err(|error| {
                io::Error::other(format!(
                    "{STATE_FILE}: {error}; remove it to deliver all records again"
                ))
            }),
        }
    }
}

struct Delivery<'a> {
    service: &'a CloudTrail,
    options: &'a DeliveryOptions,
    bucket: Bucket,
    key: KeyMaterial,
    state: State,
}

impl CloudTrail {
    pub(crate) async fn run_delivery(&self) {
        let Some(options) = &self.delivery else { return };
        let (mut delivery, mut is_failing) = (None, false);
        loop {
            let result = self.deliver_once(options, &mut delivery).await;
            if let (Err(error), false) = (&result, is_failing) {
                tracing::warn!(%error, "cannot deliver the audit trail; the node tries again");
            }
            is_failing = result.is_err();
            gauge!("keystead_audit_delivery_failing").set(u8::from(is_failing));
            sleep(match result {
                Ok(true) => MIN_INTERVAL,
                Ok(false) => options.interval,
                Err(_) => options.interval.min(MAX_RETRY_DELAY),
            })
            .await;
        }
    }

    /// Returns whether to go on at once.
    async fn deliver_once<'a>(
        &'a self,
        options: &'a DeliveryOptions,
        delivery: &mut Option<Delivery<'a>>,
    ) -> io::Result<bool> {
        if let Some(delivery) = delivery {
            return delivery.deliver().await;
        }
        if self.region.view().cluster_version() >= AUDIT_VERSION
            && self.region.node().leader().is_some()
        {
            let key = keys::open_or_create(&self.region, keys::DIGEST_KEY)
                .await
                .map_err(io::Error::other)?;
            let (bucket, state) =
                (Bucket::open(&options.location).await?, self.with_store(State::read).await?);
            *delivery = Some(Delivery { service: self, options, bucket, key, state });
        }
        Ok(true)
    }
}

impl Delivery<'_> {
    /// Makes one delivery. Returns whether it had to leave records for the next.
    async fn deliver(&mut self) -> io::Result<bool> {
        let (time, end) = match self.state.plan {
            Some(plan) => plan,
            None => {
                let last = self.state.chains.values().map(|link| link.end_ms + 1000).max();
                let time = (clock::now().seconds() * 1000).max(last.unwrap_or_default());
                let end = self.service.store()?.log(LogName::Requests).end();
                if end <= self.state.position && self.silent_accounts(time).is_empty() {
                    return Ok(false);
                }
                self.save(State { plan: Some((time, end)), ..self.state.clone() }).await?;
                (time, end)
            }
        };
        let location = &self.options.location;
        let own = self
            .service
            .members()
            .into_iter()
            .find(|one| one.id == self.service.region.node().id());
        let layout = Layout {
            bucket: location.bucket.clone(),
            prefix: location.prefix.clone(),
            region: self.service.region.name().to_string(),
            trail: trail_name(
                &own.ok_or_else(|| io::Error::other("the node is no member"))?.member.name,
            ),
            time: UnixMillis(time),
        };
        let mut files: BTreeMap<_, _> =
            self.silent_accounts(time).into_iter().map(|one| (one, Vec::new())).collect();
        let (mut position, mut parts) = (self.state.position, 0);
        while position < end && parts < MAX_PARTS {
            let layout = layout.clone();
            let read =
                self.service.with_store(move |store| read_part(store, &layout, position, end));
            let Part { log_files, next } = read.await?;
            for (account, object, entry) in log_files {
                self.upload(object, &[]).await?;
                files.entry(account).or_default().push(entry);
            }
            (position, parts) = (if next > position { next } else { end }, parts + 1);
        }
        let mut chains = self.state.chains.clone();
        for (account, files) in files {
            let (object, link) =
                layout.digest(&account, (&files, chains.get(&account)), &self.key)?;
            let metadata =
                [("signature", &link.signature[..]), ("signature-algorithm", SIGNATURE_ALGORITHM)];
            self.upload(object, &metadata).await?;
            chains.insert(account, link);
        }
        self.save(State { position, chains, plan: None }).await?;
        // After an outage, the plan is old.
        Ok(position < end
            || clock::now().0.saturating_sub(time) > self.options.interval.as_millis() as u64)
    }

    fn silent_accounts(&self, time: u64) -> Vec<String> {
        let chains = self.state.chains.iter();
        let due = chains.filter(|(_, link)| link.end_ms + MAX_DIGEST_INTERVAL_MS <= time);
        due.map(|(account, _)| account.clone()).collect()
    }

    async fn upload(&self, object: Object, metadata: &[(&str, &str)]) -> io::Result<()> {
        let uploaded =
            timeout(UPLOAD_TIMEOUT, self.bucket.put_bytes(&object.name, object.gzipped, metadata));
        uploaded.await.map_err(|_| io::Error::other("the object storage does not answer"))?
    }

    async fn save(&mut self, state: State) -> io::Result<()> {
        let text = serde_json::to_vec(&state)?;
        let saved = self.service.with_store(move |store| {
            // A plan must not name records that a power cut can take back.
            store.sync()?;
            replace_file(&store.dir().join(STATE_FILE), &text)
        });
        saved.await.map(|()| self.state = state)
    }
}

struct Part {
    /// The account, the log file, and the file's entry in the digest.
    log_files: Vec<(String, Object, Value)>,
    next: Position,
}

fn read_part(store: &Store, layout: &Layout, start: Position, end: Position) -> io::Result<Part> {
    let (mut accounts, mut bytes) = (BTreeMap::<String, Records>::new(), 0);
    let (next, has_skipped) = store.log(LogName::Requests).read(start, end, |line| {
        if let Some(record) = Record::parse(line) {
            let account = &*record.recipient_account_id;
            let account = if account.parse::<AccountId>().is_ok() { account } else { NO_ACCOUNT };
            accounts.entry(account.to_owned()).or_default().add(line, &record.event_time);
        }
        bytes += line.len();
        bytes < PART_BYTES
    })?;
    if has_skipped {
        tracing::error!("audit records were dropped or removed before they were delivered");
        counter!("keystead_audit_delivery_gaps_total").increment(1);
    }
    let to_file = |(account, records): (String, Records)| {
        layout.log_file(&account, records).map(|(object, entry)| (account, object, entry))
    };
    Ok(Part { log_files: accounts.into_iter().map(to_file).collect::<io::Result<_>>()?, next })
}
