//! Delivers a real node's trail to a faulty store. The judge reads only the store, the public key and
//! the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use flate2::read::GzDecoder;
use keystead_audit::{AuditTrail, TrailOptions};
use keystead_audit_store::{LogName, Retention};
use keystead_crypto::digest::sha256;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_object_store::testkit::{Faults, MemoryStore, Refusal};
use keystead_object_store::{ErrorKind, Operation, S3Location};
use keystead_region::clock;
use keystead_types::{MessageType, SigningAlgorithm, lower_hex};
use metrics_exporter_prometheus::PrometheusBuilder;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, timeout};

use crate::{CloudTrail, DeliveryOptions, keys};

const INTERVAL: Duration = Duration::from_secs(1);
const ACCOUNTS: [&str; 2] = ["111111111111", "222222222222"];
const LAST_DIGESTS: &str = "AWSLogs/222222222222/CloudTrail-Digest/";

struct World {
    service: Arc<CloudTrail>,
    store: MemoryStore,
    key: KeyMaterial,
    /// Each account has this many records, whose ids count from zero.
    records: u64,
    _dir: TempDir,
}

impl World {
    /// Starts a node, and then pauses time.
    async fn new(seed: u64) -> Self {
        let name = "eu-central-1".parse().unwrap();
        let seals = [Seal::in_memory().unwrap()];
        let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
        let region = Arc::new(setup.open_or_initialise().await.unwrap());
        let dir = TempDir::new().unwrap();
        let retention = Retention {
            keep_requests_for: 86_400,
            keep_changes_for: 86_400,
            max_bytes: 64 << 20,
            drops_at_limit: false,
        };
        let mut options = TrailOptions::new(region.name().clone(), clock::now);
        options.store = Some((dir.path().join("trail"), retention));
        let key = keys::open_or_create(&region, keys::DIGEST_KEY).await.unwrap();
        let service = CloudTrail::new(region, Arc::new(AuditTrail::open(options).unwrap()), None);
        service.start_signing().await.unwrap();
        tokio::time::pause();
        let mut world = Self { service, store: MemoryStore::new(seed), key, records: 0, _dir: dir };
        world.restart();
        world
    }

    /// Forgets all that the delivery has in memory.
    fn restart(&mut self) {
        let location = S3Location {
            bucket: "audit".into(),
            prefix: String::new(),
            region: None,
            endpoint: None,
        };
        let options = Some(DeliveryOptions { location, interval: INTERVAL });
        self.service =
            CloudTrail::new(self.service.region.clone(), self.service.trail.clone(), options);
        let delivered = Arc::get_mut(&mut self.service).unwrap().delivered.as_mut().unwrap();
        delivered.storage = self.store.storage("node").for_node();
    }

    fn add_records(&mut self) {
        for account in ACCOUNTS {
            let record = json!({
                "eventTime": clock::now().to_string(),
                "eventID": self.records.to_string(),
                "recipientAccountId": account,
            });
            let log = self.service.store().unwrap().log(LogName::Requests);
            log.append(format!("{record}\n").as_bytes(), None).unwrap();
        }
        self.records += 1;
    }

    /// Delivers for some time, and returns whether the metric then shows a failure.
    async fn fails_after(&self, milliseconds: u64) -> bool {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _recording = metrics::set_default_local_recorder(&recorder);
        let _ = timeout(
            Duration::from_millis(milliseconds),
            self.service.clone().run_delivery(INTERVAL),
        )
        .await;
        recorder.handle().render().contains("keystead_audit_delivery_failing 1")
    }

    fn text(&self, path: &str) -> String {
        std::io::read_to_string(GzDecoder::new(&self.store.get(path).unwrap()[..])).unwrap()
    }

    fn hash(&self, path: &str) -> String {
        lower_hex(&sha256(self.text(path).as_bytes()))
    }

    /// Checks a digest's signature and its link to the one before, as CloudTrail documents them.
    fn verified_digest(&self, path: &str) -> Value {
        let digest: Value = serde_json::from_str(&self.text(path)).unwrap();
        let end = digest["digestEndTime"].as_str().unwrap();
        let chained = digest["previousDigestSignature"].as_str().unwrap_or("null");
        let signed = format!("{end}\naudit/{path}\n{}\n{chained}", self.hash(path));
        let hex = self.store.metadata(path, "signature").unwrap();
        let byte_at = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let signature = Vec::from_iter((0..hex.len()).step_by(2).map(byte_at));
        let algorithm = SigningAlgorithm::RsassaPkcs1V15Sha256;
        self.key.verify(algorithm, MessageType::Raw, signed.as_bytes(), &signature).unwrap();
        if let Some(previous) = digest["previousDigestS3Object"].as_str() {
            assert_eq!(digest["previousDigestHashValue"], self.hash(previous));
            assert_eq!(chained, self.store.metadata(previous, "signature").unwrap());
        }
        digest
    }

    /// Checks that the chains have each record once. Returns the objects that they do not reach.
    fn judge(&self) -> Vec<String> {
        let mut strays = self.store.paths();
        for account in ACCOUNTS {
            let digests = format!("AWSLogs/{account}/CloudTrail-Digest/");
            let mut next = strays.iter().rfind(|path| path.starts_with(&digests)).cloned();
            let mut ids = Vec::<u64>::new();
            while let Some(path) = next {
                let digest = self.verified_digest(&path);
                for entry in digest["logFiles"].as_array().unwrap() {
                    let file = entry["s3Object"].as_str().unwrap();
                    assert_eq!(entry["hashValue"], self.hash(file));
                    let log: Value = serde_json::from_str(&self.text(file)).unwrap();
                    for record in log["Records"].as_array().unwrap() {
                        ids.push(record["eventID"].as_str().unwrap().parse().unwrap());
                    }
                    strays.retain(|stray| stray != file);
                }
                strays.retain(|stray| *stray != path);
                next = digest["previousDigestS3Object"].as_str().map(str::to_owned);
            }
            ids.sort_unstable();
            assert_eq!(ids, Vec::from_iter(0..self.records), "{account}");
        }
        strays
    }

    /// Leaves a delivery whose last digest is not uploaded, and restarts.
    async fn interrupt_delivery(&mut self) {
        self.add_records();
        self.store.set_faults(refusing(None, LAST_DIGESTS, ErrorKind::NoAnswer));
        assert!(self.fails_after(3000).await);
        self.restart();
    }
}

fn refusing(operation: Option<Operation>, prefix: &str, kind: ErrorKind) -> Faults {
    let refusals = vec![Refusal { operation, prefix: prefix.to_owned(), kind }];
    Faults { refusals, refuses_overwrites: true, ..Faults::default() }
}

#[tokio::test]
async fn all_records_arrive_once_through_random_faults_and_restarts() {
    let world = deliver_through_random_faults(false).await;
    assert_eq!(world.store.overwritten(), [""; 0]);
}

/// A read that is refused for expired credentials looks like one that the credentials do not allow.
/// A resumed delivery then writes its objects again.
#[tokio::test]
async fn no_object_changes_if_credentials_expire_among_random_faults() {
    deliver_through_random_faults(true).await;
}

/// Checks that each record arrives once, and that no object changes its contents.
async fn deliver_through_random_faults(credentials_expire: bool) -> World {
    let mut first_contents = BTreeMap::new();
    let mut assert_unchanged = |store: &MemoryStore| {
        for path in store.paths() {
            let contents = store.get(&path).unwrap();
            let first = first_contents.entry(path.clone()).or_insert_with(|| contents.clone());
            assert_eq!(*first, contents, "{path}");
        }
    };
    let seed = std::env::var("KEYSTEAD_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut rng = Rng::with_seed(seed);
    let mut world = World::new(seed).await;
    for _ in 0..100 {
        world.add_records();
        let mut faults = Faults::default();
        match rng.u8(..7) {
            0 => faults.lost_replies = 0.7,
            1 => faults.throttling = 0.5,
            2 => faults.hangs = true,
            3 if credentials_expire => world.store.expire_credentials(),
            4 => faults = refusing(None, LAST_DIGESTS, ErrorKind::NoAnswer),
            5 => faults = refusing(Some(Operation::Write), "", ErrorKind::Refused),
            _ => {}
        }
        faults.latency_ms = 1..=400;
        faults.broken_downloads = 0.5;
        faults.refuses_overwrites = rng.bool();
        world.store.set_faults(faults);
        world.fails_after(rng.u64(100..6000)).await;
        assert_unchanged(&world.store);
        if rng.bool() {
            world.restart();
        }
    }
    world.store.set_faults(Faults::default());
    assert!(!world.fails_after(30_000).await);
    assert_eq!(world.judge(), [""; 0]);
    assert_unchanged(&world.store);
    world
}

#[tokio::test]
async fn a_lasting_failure_shows_in_the_metric_and_costs_few_requests() {
    let mut world = World::new(0).await;
    let mut outages = vec![Faults { hangs: true, ..Faults::default() }];
    for kind in [ErrorKind::Refused, ErrorKind::Throttled] {
        outages.push(refusing(None, "", kind));
        outages.push(refusing(Some(Operation::Write), "", kind));
        outages.push(refusing(Some(Operation::Write), LAST_DIGESTS, kind));
    }
    for faults in outages {
        world.add_records();
        world.store.set_faults(faults.clone());
        let settled = Instant::now() + Duration::from_secs(5);
        assert!(world.fails_after(65_000).await, "{faults:?}");
        let requests = world.store.requests().iter().filter(|one| one.at > settled).count();
        assert!((1..=12).contains(&requests), "{requests} requests in a minute: {faults:?}");
        world.store.set_faults(Faults::default());
        assert!(!world.fails_after(15_000).await, "{faults:?}");
        assert_eq!(world.judge(), [""; 0]);
    }
}

#[tokio::test]
async fn delivery_goes_on_in_a_bucket_that_refuses_overwrites() {
    let mut world = World::new(0).await;
    for faults in [
        // Some stores refuse an overwrite with a plain AccessDenied.
        refusing(Some(Operation::Write), "AWSLogs/111111111111/", ErrorKind::Refused),
        // The credentials only allow writes, or the objects are in cold storage.
        refusing(Some(Operation::Read), "", ErrorKind::Refused),
        refusing(Some(Operation::Read), "", ErrorKind::Unreadable),
    ] {
        world.interrupt_delivery().await;
        world.store.set_faults(faults.clone());
        assert!(!world.fails_after(30_000).await, "{faults:?}");
        assert_eq!(world.judge(), [""; 0]);
    }
}

#[tokio::test]
async fn a_digest_whose_name_is_taken_gets_the_next_name() {
    let mut world = World::new(0).await;
    world.interrupt_delivery().await;
    let taken = world.store.requests().pop().unwrap().path;
    world.store.put(&taken, "something else");
    world.store.change_faults(|faults| faults.refusals.clear());
    world.add_records();
    assert!(!world.fails_after(10_000).await);
    assert_eq!(world.judge(), [taken]);
}
