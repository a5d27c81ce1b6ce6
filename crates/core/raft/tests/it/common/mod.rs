//! Shared test helpers: a node with fast timings, and commands whose order can be checked.

use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::keyring::{DomainKey, Keyring, RootKey};
use keystead_raft::traits::{Clock, Store};
use keystead_raft::{Node, NodeMetadata, NodeOptions, SnapshotStore, StartError, Timings};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{CreateAccount, DomainKeyRecord, Initialise, Tick, outcome};
use keystead_state_machine::{Command, Outcome, View};
use keystead_types::{AccountId, ClusterId, Incarnation, NodeId, UnixMillis};
use tokio::time::Instant;

/// Part of every secret that the tests store. It must never be found in plaintext.
pub const PLAINTEXT_MARKER: &[u8] = b"plain-marker-4711";

/// A clock that stands still, so that replaying the commands gives the same timestamps.
#[derive(Debug)]
struct FrozenClock;

impl Clock for FrozenClock {
    fn unix_millis(&self) -> UnixMillis {
        UnixMillis(1)
    }
}

/// A cluster's identity and keys, which outlive its nodes' processes.
#[derive(Clone)]
pub struct TestCluster {
    pub keyring: Arc<Keyring>,
    pub metadata: NodeMetadata,
    pub timings: Timings,
    pub wrapped_domain_key: Vec<u8>,
}

impl TestCluster {
    pub fn new() -> Self {
        Self::with_root_key(&RootKey::generate().unwrap())
    }

    pub fn with_root_key(root: &RootKey) -> Self {
        let keyring = Keyring::new(root).unwrap();
        let wrapped = keyring.wrap_domain_key(&DomainKey::generate(1).unwrap()).unwrap();
        let format = NodeMetadata {
            cluster_id: ClusterId::new([7; 16]),
            node_id: NodeId(0x1234_5678_9abc_def0),
            region: "eu-central-1".parse().unwrap(),
            wrapped_root_keys: Vec::new(),
            incarnation: Incarnation::FIRST,
        };
        let timings = Timings {
            heartbeat_interval: Duration::from_millis(20),
            election_timeout_min: Duration::from_millis(60),
            election_timeout_max: Duration::from_millis(120),
            snapshot_threshold: 1_000_000,
            snapshot_rows_per_entry: u64::MAX,
            trailing_entries: 0,
        };
        Self { keyring: Arc::new(keyring), metadata: format, timings, wrapped_domain_key: wrapped }
    }

    pub fn options(&self, store: Arc<dyn Store>, snapshots: SnapshotStore) -> NodeOptions {
        let format = self.metadata.clone();
        let mut options =
            NodeOptions::single_node(format, store, snapshots, Arc::clone(&self.keyring));
        options.timings = self.timings.clone();
        options.clock = Arc::new(FrozenClock);
        options
    }

    /// Starts a node on this store, with its snapshots in memory.
    pub async fn start(&self, store: Arc<dyn Store>) -> Result<Node, StartError> {
        Node::start(self.options(store, SnapshotStore::in_memory())).await
    }

    /// Starts a node on an empty store, and initialises the cluster and the Region.
    pub async fn bootstrap(&self, store: Arc<dyn Store>) -> Node {
        let node = self.start(store).await.unwrap();
        node.initialise().await.unwrap();
        node.propose(self.init_command()).await.unwrap();
        node
    }

    /// Returns the Region's first command.
    pub fn init_command(&self) -> Command {
        let domain_key = DomainKeyRecord {
            epoch: 1,
            wrapped: self.wrapped_domain_key.clone(),
            ..DomainKeyRecord::default()
        };
        command(Operation::Initialise(Initialise {
            cluster_id: self.metadata.cluster_id.bytes().to_vec(),
            region: self.metadata.region.to_string(),
            sealed_roots: self.metadata.wrapped_root_keys.iter().cloned().map(Into::into).collect(),
            domain_key: Some(domain_key),
        }))
    }
}

pub fn command(operation: Operation) -> Command {
    Command { version: 1, time_ms: 1, operation: Some(operation), ..Command::default() }
}

pub fn tick() -> Command {
    command(Operation::Tick(Tick {}))
}

/// Returns a `CreateAccount` command. Its log index becomes the version of the access key.
pub fn create_account(number: u64) -> Command {
    let mut request_id = vec![0; 32];
    request_id[..8].copy_from_slice(&number.to_be_bytes());
    let operation = Operation::CreateAccount(CreateAccount {
        account: number,
        access_key_id: access_key(number),
        sealed_secret: [PLAINTEXT_MARKER, &number.to_be_bytes()].concat(),
        service: String::new(),
    });
    Command { request_id, ..command(operation) }
}

pub fn access_key(number: u64) -> String {
    format!("AK{number}")
}

/// The log index at which the account was created, if it was.
pub fn creation_index(view: &View, number: u64) -> Option<u64> {
    view.account(AccountId::from_number(number)?)?;
    let id = access_key(number).parse().unwrap();
    view.access_key(&id).map(|credential| credential.version)
}

pub fn is_done(outcome: &Outcome) -> bool {
    matches!(outcome.result, Some(outcome::Result::Done(_)))
}

pub fn test_deadline() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

pub async fn wait_until(mut reached: impl FnMut() -> bool) {
    let deadline = test_deadline();
    while !reached() {
        assert!(Instant::now() < deadline, "it did not happen");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns all rows in plaintext.
pub fn rows(view: &View) -> Vec<(Vec<u8>, Vec<u8>)> {
    view.rows().collect()
}

/// Rebuilds the state by applying the commands found in `view` to an empty View, one by one, at
/// their original indexes.
pub fn replay(cluster: &TestCluster, view: &View) -> View {
    let mut commands: Vec<(u64, Command)> = view
        .accounts()
        .map(|account| account.id.number())
        .map(|number| (creation_index(view, number).unwrap(), create_account(number)))
        .collect();
    commands.sort_by_key(|(index, _)| *index);
    let mut oracle = View::empty();
    if view.is_initialised() {
        // Index 2 follows the membership entry and the first leader's blank entry.
        keystead_state_machine::apply(&mut oracle, 2, &cluster.init_command()).unwrap();
    }
    for (index, command) in commands {
        keystead_state_machine::apply(&mut oracle, index, &command).unwrap();
    }
    oracle
}

/// Checks that the state has all acknowledged commands, and equals their replay.
pub fn check_state(cluster: &TestCluster, view: &View, acknowledged: &[(u64, u64)]) {
    for &(number, index) in acknowledged {
        assert_eq!(creation_index(view, number), Some(index), "acknowledged account {number}");
        assert!(view.applied_index() >= index);
    }
    assert_eq!(rows(view), rows(&replay(cluster, view)));
}
