//! A store in a temporary directory, with invented records.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use keystead_audit_store::{
    Anchor, Checkpoint, ClusterStage, Dropped, Finding, Gap, Incident, LogName, Progress, Query,
    Retention, Round, Search, Signer, Store, Verifier,
};
use keystead_crypto::material::KeyMaterial;
use keystead_types::{KeySpec, RequestId, UnixMillis};
use tempfile::TempDir;

pub const START: u64 = 1_800_000_000;
/// Its segments have 64 KiB, which is about 70 records.
pub const RETENTION: Retention = Retention {
    keep_requests_for: 1 << 20,
    keep_changes_for: 1 << 30,
    max_bytes: 1 << 20,
    drops_at_limit: true,
};

pub fn event_id(number: u64) -> String {
    RequestId::new(u128::from(number).to_be_bytes()).to_string()
}

/// Ten records have the same second, and every seventh has the same key.
pub fn record(number: u64) -> String {
    let (time, id, key) = (UnixMillis((START + number / 10) * 1000), event_id(number), number % 7);
    let agent = "agent ".repeat(120);
    format!(
        r#"{{"eventTime":"{time}","eventName":"Encrypt","userAgent":"{agent}","eventID":"{id}","resources":[{{"ARN":"arn:aws:kms:r:1:key/key-{key}"}}]}}"#
    )
}

pub fn later() -> Instant {
    Instant::now() + Duration::from_secs(600)
}

pub struct Trail {
    pub dir: TempDir,
    /// The newest first.
    pub keys: Vec<Vec<u8>>,
    notes: Vec<String>,
    /// What a cluster would have anchored.
    pub anchors: Vec<Checkpoint>,
}

impl Trail {
    pub fn new() -> Self {
        let mut trail = Self {
            dir: tempfile::tempdir().unwrap(),
            keys: Vec::new(),
            anchors: Vec::new(),
            notes: Vec::new(),
        };
        trail.add_key();
        trail
    }

    pub fn signer(&self) -> Signer {
        let decode =
            |key: &Vec<u8>| KeyMaterial::decode(KeySpec::EccNistEdwards25519, key).unwrap();
        let all = Vec::from_iter(self.keys.iter().map(decode));
        let verifier = Verifier::new("test", all.iter().map(|key| key.public_key().unwrap().der()));
        Signer::new(decode(&self.keys[0]), verifier.unwrap()).unwrap()
    }

    pub fn verifier(&self) -> Verifier {
        self.signer().verifier().clone()
    }

    pub fn open(&self) -> Store {
        let store = Store::open(self.dir.path(), RETENTION, None).unwrap();
        let anchor = |(checkpoint, note): (&Checkpoint, &String)| Anchor {
            checkpoint: checkpoint.clone(),
            note: note.clone(),
            time: START,
            is_own: true,
        };
        let anchors = self.anchors.iter().rev().zip(self.notes.iter().rev()).map(anchor);
        store.start_signing(self.signer(), anchors.collect(), START).unwrap();
        store
    }

    pub fn anchor(&mut self, store: &Store, closes: bool) {
        for (checkpoint, note) in store.checkpoint(closes).unwrap() {
            self.anchors.push(checkpoint);
            self.notes.push(note);
        }
    }

    pub fn add_key(&mut self) {
        self.keys.insert(
            0,
            KeyMaterial::generate(KeySpec::EccNistEdwards25519).unwrap().encode().to_vec(),
        );
    }

    /// Verifies the files as they are now, in as many steps as possible.
    pub fn findings(&self) -> Vec<Finding> {
        let (store, verifier) = (Store::open_read_only(self.dir.path()).unwrap(), self.verifier());
        let (mut findings, mut next) = (Vec::new(), Some(Progress::default()));
        while let Some(progress) = next {
            let report =
                store.verify((&verifier, &self.anchors), progress, Instant::now()).unwrap();
            findings.extend(report.findings);
            next = report.next;
        }
        findings
    }

    /// Returns the files of the log `requests` whose names end so, oldest first.
    pub fn files(&self, ending: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.dir.path().join("requests")).unwrap();
        let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        paths.retain(|path| path.to_string_lossy().ends_with(ending));
        paths.sort();
        paths
    }
}

pub fn append(store: &Store, log: LogName, numbers: impl IntoIterator<Item = u64>) {
    for number in numbers {
        store.log(log).append(format!("{}\n", record(number)).as_bytes(), None).unwrap();
    }
}

pub fn maintain(store: &Store, now: u64) -> Vec<Dropped> {
    while store.maintain(Round { now, stage: ClusterStage::Current, is_counting: false }).unwrap() {
    }
    let drop_of =
        |incident| if let Incident::Dropped(records) = incident { Some(records) } else { None };
    store.take_incidents().into_iter().filter_map(drop_of).collect()
}

/// Returns the records of all pages, and the number of gaps that are not retention.
pub fn search(store: &Store, mut query: Query, deadline: Instant) -> (Vec<String>, usize) {
    let missing = store.holdings().missing(&[]).into_iter().map(|one| one.gap);
    let (mut lines, mut gaps) = (Vec::new(), Vec::from_iter(missing.filter(|gap| !gap.is_expired)));
    loop {
        let mut search = Search::new(&query);
        search.add_store(store);
        let page = search.finish(deadline);
        assert!(page.records.len() <= query.limit);
        lines.extend(page.records.into_iter().map(|found| found.line));
        gaps.extend(page.gaps);
        query.after = page.next;
        if page.next.is_none() {
            Gap::merge(&mut gaps);
            return (lines, gaps.len());
        }
    }
}

pub fn remove_segment(journal: &Path) {
    for extension in ["tree", "index", "jsonl", "jsonl.zst"] {
        let _ = fs::remove_file(journal.with_extension(extension));
    }
}
