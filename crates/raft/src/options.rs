//! The configuration of a node.

use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::keyring::Keyring;
use keystead_state::CLUSTER_VERSION;
use keystead_types::ClusterId;
use openraft::{Config, ConfigError, SnapshotPolicy};

use crate::disk::DiskGuard;
use crate::machine::SnapshotStore;
use crate::member::Member;
use crate::node_metadata::NodeMetadata;
use crate::traits::{
    Archive, Clock, Entropy, NoPeers, Store, SystemClock, SystemEntropy, Transport,
};

/// The dependencies and settings of a node.
#[derive(Debug)]
pub struct NodeOptions {
    /// The identity of the node.
    pub metadata: NodeMetadata,
    /// The store for the log and the state.
    pub store: Arc<dyn Store>,
    pub snapshots: SnapshotStore,
    /// Where the node saves a copy of its state if that state diverges from the other members'.
    pub archive: Option<Arc<dyn Archive>>,
    /// The keys that encrypt the log and the state.
    pub keyring: Arc<Keyring>,
    pub transport: Arc<dyn Transport>,
    /// The name of the node, and the address at which other nodes reach it.
    pub member: Member,
    /// The highest cluster version to report as supported. Only tests override the default.
    pub max_cluster_version: u32,
    pub clock: Arc<dyn Clock>,
    pub entropy: Arc<dyn Entropy>,
    pub disk_guard: DiskGuard,
    pub timings: Timings,
    pub read_consistency: ReadConsistency,
    /// How long a proposal may take before it fails with an unknown outcome.
    pub propose_timeout: Duration,
}

impl NodeOptions {
    /// Options for a single node, with system time and randomness and no disk monitoring.
    pub fn single_node(
        format: NodeMetadata,
        store: Arc<dyn Store>,
        snapshots: SnapshotStore,
        keyring: Arc<Keyring>,
    ) -> Self {
        Self {
            metadata: format,
            store,
            snapshots,
            archive: None,
            keyring,
            transport: Arc::new(NoPeers),
            member: Member::default(),
            max_cluster_version: CLUSTER_VERSION,
            clock: Arc::new(SystemClock),
            entropy: Arc::new(SystemEntropy),
            disk_guard: DiskGuard::disabled(),
            timings: Timings::default(),
            read_consistency: ReadConsistency::Strict,
            propose_timeout: Duration::from_secs(10),
        }
    }
}

/// How fresh the View of a request must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReadConsistency {
    /// The View includes everything acknowledged before the request arrived.
    #[default]
    Strict,
    /// The View includes everything acknowledged at least this long before the request arrived.
    Bounded(Duration),
}

/// Raft's timings and sizes.
///
/// After the leader is lost, the outage lasts up to twice `election_timeout_max`.
/// `heartbeat_interval` is also the timeout for a peer's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timings {
    pub heartbeat_interval: Duration,
    pub election_timeout_min: Duration,
    pub election_timeout_max: Duration,
    /// The minimum number of entries between two snapshots.
    pub snapshot_threshold: u64,
    /// The next snapshot also waits until the log has grown by one entry for this many rows of
    /// state. A larger state therefore gets fewer snapshots, and a longer log.
    pub snapshot_rows_per_entry: u64,
    /// How many log entries to keep even though a snapshot covers them. A briefly disconnected
    /// peer can then catch up without a snapshot.
    pub trailing_entries: u64,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(100),
            election_timeout_min: Duration::from_millis(200),
            election_timeout_max: Duration::from_millis(400),
            snapshot_threshold: 50_000,
            snapshot_rows_per_entry: 2,
            trailing_entries: 20_000,
        }
    }
}

/// How long sending and installing one snapshot may take.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

impl Timings {
    pub(crate) fn to_raft_config(&self, cluster_id: ClusterId) -> Result<Config, ConfigError> {
        Config {
            cluster_name: cluster_id.to_string(),
            heartbeat_interval: millis(self.heartbeat_interval),
            election_timeout_min: millis(self.election_timeout_min),
            election_timeout_max: millis(self.election_timeout_max),
            install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
            max_payload_entries: 1024,
            max_append_entries: Some(4096),
            // A peer that lags by this many entries or more receives a snapshot instead.
            replication_lag_threshold: self.snapshot_threshold.saturating_mul(2),
            // `background::make_snapshots` triggers the snapshots instead of Openraft.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.trailing_entries,
            enable_pre_vote: Some(true),
            // A leader that lost its majority pauses its heartbeats for this long, so that the
            // nodes it still reaches can elect another leader. Openraft's minimum is the leader
            // lease plus one election timeout.
            quorum_loss_probe_interval: Some(2 * millis(self.election_timeout_max)),
            // A restarted leader must be elected again before it leads.
            enable_leader_restore: Some(false),
            allow_log_reversion: None,
            ..Config::default()
        }
        .validate()
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
