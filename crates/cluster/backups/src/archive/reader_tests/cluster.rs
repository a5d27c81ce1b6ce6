//! A cluster that writes an archive as its members would, and remembers what it has committed.

use std::collections::BTreeSet;
use std::sync::Arc;

use keystead_crypto::keyring::{Keyring, Purpose, RootKey};
use keystead_crypto::seal::{Seal, WrappedRootKey};
use keystead_lifecycle::backup;
use keystead_lifecycle::backup::proto::{Landmark, LogEntry, SegmentHeader};
use keystead_object_store::testkit::MemoryStore;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{Ancestry, CreateAccount, Initialise};
use keystead_state_machine::{CLUSTER_VERSION, Command, View, apply};
use prost::Message;

use crate::archive::names::{BaseName, SegmentName};
use crate::archive::{ArchiveFolder, ArchiveId, ArchiveReader, ReadOptions, Replayed, segment};

const CLUSTER: [u8; 16] = [7; 16];

/// Each change creates an account with a random number. So the accounts of a restored state show which
/// changes it has, without any help from the reader.
#[derive(Clone)]
pub struct Cluster {
    pub store: MemoryStore,
    pub id: ArchiveId,
    pub keyring: Arc<Keyring>,
    pub view: View,
    pub accounts: BTreeSet<u64>,
    /// The chain of its segments, without those that only overlap.
    pub segments: Vec<SegmentName>,
    pub bases: Vec<BaseName>,
    pub ancestry: Option<Ancestry>,
    roots: Vec<WrappedRootKey>,
    unarchived: Vec<LogEntry>,
    archived_clock_ms: u64,
    landmarks: Vec<Landmark>,
    term: u64,
    /// It stays 0 in a cluster of version 0.4.0, which records no lineage.
    tenure: u64,
}

impl Cluster {
    pub fn new(seed: u64, has_lineage: bool) -> Self {
        fastrand::seed(seed);
        let operation = Some(Operation::Initialise(Initialise {
            cluster_id: CLUSTER.into(),
            region: "eu-central-1".into(),
            sealed_roots: Vec::new(),
            domain_key: Some(Default::default()),
        }));
        let version = if has_lineage { CLUSTER_VERSION } else { 11 };
        let mut view = View::empty();
        apply(&mut view, 1, &Command { version, operation, ..Command::default() }).unwrap();
        let mut cluster = Self {
            store: MemoryStore::new(seed),
            id: ArchiveId::of(&view).unwrap(),
            keyring: Arc::new(Keyring::new(&RootKey::decode(&[1; 32]).unwrap()).unwrap()),
            view,
            accounts: BTreeSet::new(),
            segments: Vec::new(),
            bases: Vec::new(),
            ancestry: None,
            roots: Vec::new(),
            unarchived: Vec::new(),
            archived_clock_ms: 0,
            landmarks: Vec::new(),
            term: 0,
            tenure: has_lineage.into(),
        };
        cluster.elect();
        assert_eq!(cluster.view.lineage().last_tenure().is_some(), has_lineage);
        cluster.start_from_base();
        cluster
    }

    /// Returns a clone, which has elected a leader and made one change.
    pub fn fork(&self) -> Self {
        let mut clone = self.clone();
        clone.elect();
        clone
    }

    pub fn elect(&mut self) {
        self.landmarks.push(self.last_landmark());
        self.term += 1;
        if self.tenure != 0 {
            self.tenure = fastrand::u64(1..);
        }
        self.commit_blank();
        self.landmarks.push(self.last_landmark());
        self.change();
        self.landmarks.push(self.last_landmark());
    }

    pub fn commit_blank(&mut self) {
        self.view = self.view.with_applied_index(self.view.applied_index() + 1);
        self.unarchived.push(LogEntry::default());
    }

    pub fn change(&mut self) {
        let account = fastrand::u64(1..999_999_999_999);
        let create =
            CreateAccount { account, access_key_id: format!("AK{account}"), ..Default::default() };
        let command = Command {
            principal: "system".into(),
            authorised_at: u64::MAX,
            time_ms: self.view.clock().0 + fastrand::u64(2..1_000_000),
            tenure: self.tenure,
            operation: Some(Operation::CreateAccount(create)),
            ..Command::default()
        };
        let index = self.view.applied_index() + 1;
        apply(&mut self.view, index, &command).unwrap();
        self.accounts.insert(account);
        let command_id = fastrand::u128(..).to_be_bytes().to_vec();
        let binding = [&CLUSTER[..], &command_id].concat();
        let sealed =
            self.keyring.encrypt_value(Purpose::LogPayload, &binding, &command.encode_to_vec());
        self.unarchived.push(LogEntry { command_id, sealed_command: sealed.unwrap() });
    }

    /// Writes so many segments with two changes each.
    pub fn run(&mut self, segments: usize) {
        for _ in 0..segments {
            self.change();
            self.change();
            self.write_segment();
        }
    }

    /// Makes a change, and does one of the things that members do.
    pub fn step(&mut self) {
        self.change();
        match fastrand::u8(..16) {
            0 => self.elect(),
            1 => self.commit_blank(),
            2 => self.start_from_base(),
            3 => self.write(None, false),
            // The segment after this base fails, and another member goes on from its log.
            4 => self.write_base(),
            // Another member writes, too, and the leader does not see it in time.
            5 | 6 => self.clone().write_segment(),
            7 => self.clone().start_from_base(),
            8 => {
                self.clone().write_segment();
                self.write_segment();
            }
            9 => {
                self.write_segment();
                self.write_base();
            }
            10 => {}
            _ => self.write_segment(),
        }
    }

    /// Writes all later segments under a new root key. Returns the id of its seal.
    pub fn rotate_root_key(&mut self) -> String {
        let root = self.keyring.generate_next_root_key().unwrap();
        self.roots = vec![Seal::in_memory().unwrap().wrap(&root, self.id.cluster).unwrap()];
        self.keyring = Arc::new(Keyring::new(&root).unwrap());
        self.roots[0].seal_id.clone()
    }

    pub fn backup(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        backup::write(&self.view, self.term, &self.keyring, &mut bytes).unwrap();
        bytes
    }

    pub fn write_base(&mut self) {
        let index = self.view.applied_index();
        let name = BaseName { index, time: self.view.clock(), id: fastrand::u64(..) };
        self.store.put(&self.path(name), self.backup());
        self.bases.push(name);
    }

    pub fn start_from_base(&mut self) {
        self.write_base();
        self.write(self.bases.last().copied(), true);
    }

    pub fn write_segment(&mut self) {
        self.write(None, true);
    }

    fn write(&mut self, base: Option<BaseName>, has_digest: bool) {
        let mut landmarks = self.landmarks[self.landmarks.len().saturating_sub(6)..].to_vec();
        landmarks.push(self.last_landmark());
        let mut entries = std::mem::take(&mut self.unarchived);
        entries.retain(|_| base.is_none());
        let mut state_digest = Vec::new();
        if has_digest {
            self.archived_clock_ms = self.view.clock().0;
            state_digest.extend(self.view.digest().to_bytes());
        }
        let last = self.view.applied_index();
        let name = SegmentName { last, count: entries.len() as u64, id: fastrand::u64(..) };
        let header = SegmentHeader {
            archive: self.id.to_string(),
            path: name.to_string(),
            previous: self.segments.last().map(ToString::to_string).unwrap_or_default(),
            base: base.map(|base| base.to_string()).unwrap_or_default(),
            clock_ms: self.archived_clock_ms,
            state_digest,
            landmarks,
            sealed_roots: self.roots.iter().cloned().map(Into::into).collect(),
            ancestry: self.ancestry.clone(),
            last_tenure: self.view.lineage().last_tenure().copied(),
            answers_roll_calls: false,
        };
        self.store.put(&self.path(name), segment::encode(&header, entries, &self.keyring).unwrap());
        self.segments.push(name);
    }

    fn last_landmark(&self) -> Landmark {
        let command_id = self.unarchived.last().cloned().unwrap_or_default().command_id;
        Landmark { index: self.view.applied_index(), term: self.term, leader: 1, command_id }
    }

    pub fn end(&self) -> SegmentName {
        *self.segments.last().unwrap()
    }

    pub fn path(&self, name: impl ToString) -> String {
        format!("{}/{}", self.id, name.to_string())
    }

    pub fn folder(&self) -> ArchiveFolder {
        ArchiveFolder::new(self.store.storage("reader"), self.path(""), self.id.clone())
    }

    pub async fn reader(&self) -> ArchiveReader {
        ArchiveReader::open(self.folder()).await.unwrap()
    }

    pub async fn histories_of(&self, reader: &ArchiveReader) -> Vec<Replayed> {
        let histories = reader.read_histories(&self.keyring, ReadOptions::default()).await.unwrap();
        histories.into_iter().map(|history| history.replayed).collect()
    }

    pub async fn histories(&self) -> Vec<Replayed> {
        self.histories_of(&self.reader().await).await
    }

    pub fn is_restored_by(&self, history: &Replayed) -> bool {
        history.is_complete && accounts(history.end.as_ref().unwrap()) == self.accounts
    }
}

pub fn accounts(view: &View) -> BTreeSet<u64> {
    view.accounts().map(|account| account.id.number()).collect()
}
