//! The interface for requests to other nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use futures::stream::BoxStream;
use keystead_crypto::seal::WrappedRootKey;
use keystead_state::{Outcome, StateDigest};
use keystead_types::{NodeId, UnixMillis};

use crate::requests::{
    AckReport, MemberInfo, MembershipChange, MembershipChangeError, MembershipStatus, NextRootKey,
    NotLeader, ProposeError,
};
use crate::snapshot_data::{IncomingSnapshot, SnapshotData};
use crate::types::{Snapshot, TypeConfig};

/// The messages, so that a transport outside of this crate can name them.
pub use crate::types::{
    AppendRequest, AppendResponse, LeaderTransferRequest, LeaderTransferResponse, Proposal,
    ReplicationClosed, RpcError, SnapshotResponse, StreamAppendResponse, StreamingError, Vote,
    VoteRequest, VoteResponse,
};

pub type PeerSnapshot = Snapshot<SnapshotData>;

/// A future that resolves when a snapshot transfer is no longer needed.
pub type CancelSignal = Pin<Box<dyn Future<Output = ReplicationClosed> + Send>>;

/// An ordered stream of append requests.
pub type AppendRequests = BoxStream<'static, AppendRequest>;

/// The responses to a stream of append requests, in the same order.
pub type AppendResponses = BoxStream<'static, Result<StreamAppendResponse, RpcError>>;

/// The purpose of a connection. Each purpose has its own connection, so that a large transfer never
/// delays the small messages that keep a leader in office.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConnectionPurpose {
    /// Log entries and votes.
    Replication,
    /// Heartbeats and the confirmation of reads.
    Heartbeat,
    Snapshot,
    /// Commands and membership changes that are forwarded to the leader.
    Forwarding,
}

pub trait Transport: Send + Sync + fmt::Debug + 'static {
    /// Returns a handle to the node with this id and address or, without an id, to any member at
    /// the address. The handle connects on first use.
    fn peer(
        &self,
        node_id: Option<NodeId>,
        address: &str,
        link: ConnectionPurpose,
    ) -> Box<dyn Peer>;
}

/// A node did not respond. It may or may not have received the request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoAnswer(pub String);

/// A voter's response to a leadership confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeadershipConfirmation {
    /// Whether the voter has seen no vote above the leader's.
    pub follows_leader: bool,
    /// The voter's wall clock.
    pub clock: UnixMillis,
}

/// A client for another node.
///
/// Every method fails with `Unreachable` or [`NoAnswer`] if the node does not respond within
/// `limit`. In particular, a missing response never counts as a granted vote.
#[async_trait::async_trait]
pub trait Peer: Send + Sync + 'static {
    /// Sends log entries. An empty request is a heartbeat.
    async fn append(
        &self,
        request: AppendRequest,
        limit: Duration,
    ) -> Result<AppendResponse, RpcError>;

    /// Returns the pipelined form of `append`, whose `limit` applies to each response. Returns
    /// `None` if the transport does not keep the order; requests are then sent one by one.
    fn pipeline(&self) -> Option<&dyn Pipeline>;

    /// Requests a vote, or a pre-vote if `pre` is set.
    async fn vote(
        &self,
        request: VoteRequest,
        pre: bool,
        limit: Duration,
    ) -> Result<VoteResponse, RpcError>;

    /// Sends a whole snapshot and waits until it is installed.
    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: PeerSnapshot,
        cancel: CancelSignal,
        limit: Duration,
    ) -> Result<SnapshotResponse, StreamingError>;

    /// Asks the node to become leader.
    async fn transfer_leader(
        &self,
        request: LeaderTransferRequest,
        limit: Duration,
    ) -> Result<LeaderTransferResponse, RpcError>;

    /// Asks a voter whether it still follows the leader with this vote.
    async fn confirm_leadership(
        &self,
        vote: Vote,
        limit: Duration,
    ) -> Result<LeadershipConfirmation, NoAnswer>;

    /// Asks the leader for an index that includes everything acknowledged before the call.
    async fn read_index(&self, limit: Duration) -> Result<Result<u64, NotLeader>, NoAnswer>;

    /// Asks a member which cluster version it supports, and whether it can lead.
    async fn member_info(&self, limit: Duration) -> Result<MemberInfo, NoAnswer>;

    /// Asks a member for the digest that its state had at a log index.
    async fn state_digest(
        &self,
        index: u64,
        limit: Duration,
    ) -> Result<Option<StateDigest>, NoAnswer>;

    /// Asks a member for a snapshot of its present state that includes a log index, and receives it into
    /// `incoming`.
    async fn fetch_snapshot(
        &self,
        at_least: u64,
        incoming: IncomingSnapshot,
        limit: Duration,
    ) -> Result<PeerSnapshot, NoAnswer>;

    /// Asks a member up to which index this node has acknowledged the log.
    async fn ack_report(&self, limit: Duration) -> Result<AckReport, NoAnswer>;

    /// Sends a member the log index that each node has acknowledged. Called by the leader of
    /// `term`.
    async fn record_acks(
        &self,
        acknowledged: BTreeMap<u64, u64>,
        term: u64,
        limit: Duration,
    ) -> Result<(), NoAnswer>;

    /// Asks a member for new public keys, with which the next root key is encrypted for it.
    async fn new_receiver_keys(&self, limit: Duration) -> Result<Vec<u8>, NoAnswer>;

    /// Sends a member the next root key. Returns the key wrapped by that member's open seals.
    async fn add_pending_root_key(
        &self,
        next: NextRootKey,
        limit: Duration,
    ) -> Result<Vec<WrappedRootKey>, NoAnswer>;

    /// Forwards a command to the leader. It is encrypted as in the log, so even a recording of the
    /// connection with its TLS keys does not reveal it.
    async fn propose(
        &self,
        command: Proposal,
        limit: Duration,
    ) -> Result<Result<(Outcome, u64), ProposeError>, NoAnswer>;

    /// Forwards a membership change to the leader.
    async fn change_membership(
        &self,
        change: MembershipChange,
        limit: Duration,
    ) -> Result<Result<MembershipStatus, MembershipChangeError>, NoAnswer>;
}

/// Pipelined replication: sends append requests without waiting for each response.
#[async_trait::async_trait]
pub trait Pipeline: Send + Sync {
    /// Sends the requests as they arrive, and returns their responses in the same order.
    async fn append_stream(
        &self,
        requests: AppendRequests,
        limit: Duration,
    ) -> Result<AppendResponses, RpcError>;
}

/// The transport of a single node. Every request fails.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoPeers;

impl Transport for NoPeers {
    fn peer(
        &self,
        _node_id: Option<NodeId>,
        address: &str,
        _link: ConnectionPurpose,
    ) -> Box<dyn Peer> {
        Box::new(UnreachablePeer { address: address.to_owned() })
    }
}

struct UnreachablePeer {
    address: String,
}

impl UnreachablePeer {
    fn error_text(&self) -> String {
        format!("{:?} cannot be reached: this node has no transport", self.address)
    }

    fn unreachable(&self) -> openraft::errors::Unreachable<TypeConfig> {
        openraft::errors::Unreachable::from_string(self.error_text())
    }
}

#[async_trait::async_trait]
impl Peer for UnreachablePeer {
    async fn append(
        &self,
        _request: AppendRequest,
        _limit: Duration,
    ) -> Result<AppendResponse, RpcError> {
        Err(self.unreachable().into())
    }

    fn pipeline(&self) -> Option<&dyn Pipeline> {
        None
    }

    async fn vote(
        &self,
        _request: VoteRequest,
        _pre: bool,
        _limit: Duration,
    ) -> Result<VoteResponse, RpcError> {
        Err(self.unreachable().into())
    }

    async fn send_snapshot(
        &self,
        _vote: Vote,
        _snapshot: PeerSnapshot,
        _cancel: CancelSignal,
        _limit: Duration,
    ) -> Result<SnapshotResponse, StreamingError> {
        Err(self.unreachable().into())
    }

    async fn transfer_leader(
        &self,
        _request: LeaderTransferRequest,
        _limit: Duration,
    ) -> Result<LeaderTransferResponse, RpcError> {
        Err(self.unreachable().into())
    }

    async fn confirm_leadership(
        &self,
        _vote: Vote,
        _limit: Duration,
    ) -> Result<LeadershipConfirmation, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn read_index(&self, _limit: Duration) -> Result<Result<u64, NotLeader>, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn member_info(&self, _limit: Duration) -> Result<MemberInfo, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn state_digest(
        &self,
        _index: u64,
        _limit: Duration,
    ) -> Result<Option<StateDigest>, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn fetch_snapshot(
        &self,
        _at_least: u64,
        _incoming: IncomingSnapshot,
        _limit: Duration,
    ) -> Result<PeerSnapshot, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn ack_report(&self, _limit: Duration) -> Result<AckReport, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn record_acks(
        &self,
        _acknowledged: BTreeMap<u64, u64>,
        _term: u64,
        _limit: Duration,
    ) -> Result<(), NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn new_receiver_keys(&self, _limit: Duration) -> Result<Vec<u8>, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn add_pending_root_key(
        &self,
        _next: NextRootKey,
        _limit: Duration,
    ) -> Result<Vec<WrappedRootKey>, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn propose(
        &self,
        _command: Proposal,
        _limit: Duration,
    ) -> Result<Result<(Outcome, u64), ProposeError>, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }

    async fn change_membership(
        &self,
        _change: MembershipChange,
        _limit: Duration,
    ) -> Result<Result<MembershipStatus, MembershipChangeError>, NoAnswer> {
        Err(NoAnswer(self.error_text()))
    }
}
