//! The configuration of a node.

use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::keyring::Keyring;
use keystead_state_machine::CLUSTER_VERSION;

use crate::disk::DiskGuard;
use crate::machine::SnapshotStore;
use crate::membership::member::Member;
use crate::node_metadata::NodeMetadata;
use crate::timings::Timings;
use crate::traits::{
    Clock, DivergedStateStore, Entropy, NoPeers, Store, SystemClock, SystemEntropy, Transport,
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
    pub diverged_states: Option<Arc<dyn DivergedStateStore>>,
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
            diverged_states: None,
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
