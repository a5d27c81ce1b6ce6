//! Openraft's type configuration, and aliases for the types derived from it.

use std::fmt;

use bytes::Bytes;
use keystead_state_machine::Outcome;
use openraft::type_config::alias;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

openraft::declare_raft_types!(
    /// The types that this crate uses with openraft.
    pub TypeConfig:
        D = Proposal,
        R = EntryOutcome,
        NodeId = u64,
        Node = crate::membership::member::Member,
        AsyncRuntime = crate::runtime::SeedableRuntime,
);

/// A log id: the leader's term and node, and the index.
pub type LogId = alias::LogIdOf<TypeConfig>;

/// A leader or candidate, and its term.
pub type Vote = alias::VoteOf<TypeConfig>;

pub type Entry = alias::EntryOf<TypeConfig>;

/// The voters and learners of a cluster.
pub type Membership = openraft::Membership<u64, crate::membership::member::Member>;

/// A membership, and the id of the log entry that introduced it.
pub type StoredMembership = alias::StoredMembershipOf<TypeConfig>;

/// The last log id and the membership that a snapshot includes.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;

/// A snapshot's metadata, and a handle to its bytes.
pub type Snapshot<Data> = alias::SnapshotOf<TypeConfig, Data>;

pub type RpcError = openraft::errors::RPCError<TypeConfig>;

/// A failed snapshot transfer.
pub type StreamingError = openraft::errors::StreamingError<TypeConfig>;

/// Signals that replication to a node has ended.
pub type ReplicationClosed = openraft::errors::ReplicationClosed;

/// Log entries for a follower. An empty request is a heartbeat.
pub type AppendRequest = openraft::raft::AppendEntriesRequest<TypeConfig>;

/// The last entry of a request that a follower has on its disk, or why it rejected the request.
pub type AppendResponse = openraft::raft::AppendResult<TypeConfig>;

pub type VoteRequest = openraft::raft::VoteRequest<TypeConfig>;

pub type VoteResponse = openraft::raft::VoteResponse<TypeConfig>;

pub type SnapshotResponse = openraft::raft::SnapshotResponse<TypeConfig>;

pub type LeaderTransferRequest = openraft::raft::TransferLeaderRequest<TypeConfig>;

pub type LeaderTransferResponse = openraft::raft::TransferLeaderResponse<TypeConfig>;

pub(crate) type LeaderId = alias::LeaderIdOf<TypeConfig>;

pub(crate) type IoFlushed = openraft::storage::IOFlushed<TypeConfig>;

/// A command as stored in the log: encrypted once by the proposer, then only copied.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// A random id. The ciphertext decrypts only together with this id.
    pub id: [u8; 16],
    /// The encrypted command.
    pub sealed: Bytes,
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.sealed.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The outcome of applying an entry; `None` for an entry without a command.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct EntryOutcome(pub Option<Outcome>);

impl Serialize for EntryOutcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.as_ref().map(Outcome::encode_to_vec).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for EntryOutcome {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = Option::<Vec<u8>>::deserialize(deserializer)?;
        let outcome = bytes.map(|bytes| Outcome::decode(&bytes[..])).transpose();
        outcome.map(Self).map_err(serde::de::Error::custom)
    }
}
