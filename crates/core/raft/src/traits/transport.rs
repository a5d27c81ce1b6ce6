//! The interface for requests to other nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use keystead_crypto::seal::WrappedRootKey;
use keystead_state_machine::{Outcome, StateDigest};
use keystead_types::{Incarnation, NodeId, UnixMillis};

use crate::requests::{
    AckReport, HistoryReport, MemberInfo, MembershipChange, MembershipChangeError,
    MembershipStatus, NextRootKey, NotLeader, ProposeError,
};
use crate::snapshot_data::{IncomingSnapshot, SnapshotData};
use crate::types::{Snapshot, TypeConfig};

/// Re-exports the message types, so that other crates can implement [`Transport`].
pub use crate::types::{
    AppendRequest, AppendResponse, LeaderTransferRequest, LeaderTransferResponse, Proposal,
    ReplicationClosed, RpcError, SnapshotResponse, StreamingError, Vote, VoteRequest, VoteResponse,
};

pub type PeerSnapshot = Snapshot<SnapshotData>;

/// A future that resolves when a snapshot transfer is no longer needed.
pub type CancelSignal = Pin<Box<dyn Future<Output = ReplicationClosed> + Send>>;

/// An ordered stream of append requests.
pub type AppendRequests = BoxStream<'static, AppendRequest>;

/// The responses to a stream of append requests, in the same order.
pub type AppendResponses = BoxStream<'static, Result<AppendResponse, RpcError>>;

/// The purpose of a connection. Each purpose has its own connection, so that a large transfer never
/// delays the small messages that keep a leader in office.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConnectionPurpose {
    /// Log entries.
    Replication,
    /// Heartbeats, votes, read index requests and leadership confirmations.
    Heartbeat,
    Snapshot,
    /// Commands and membership changes that are forwarded to the leader, and all other requests.
    Forwarding,
}

pub trait Transport: Send + Sync + fmt::Debug + 'static {
    /// Returns a client for the node at `address`. With `node_id`, the node must have that id.
    /// Without it, any member is accepted. The client connects on first use.
    fn peer(
        &self,
        node_id: Option<NodeId>,
        address: &str,
        link: ConnectionPurpose,
    ) -> Box<dyn Peer>;

    /// Returns the other incarnations of this cluster whose nodes this node has met lately.
    fn other_incarnations(&self) -> Vec<Incarnation> {
        Vec::new()
    }
}

/// A node did not respond. It may or may not have received the request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoAnswer(pub String);

/// Answers the request of another member.
pub type MemberService =
    Arc<dyn Fn(Bytes) -> BoxFuture<'static, Result<Bytes, NoAnswer>> + Send + Sync>;

/// A voter's response to [`Peer::confirm_leadership`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeadershipConfirmation {
    /// True unless the voter has seen a [`Vote`] that is greater than the leader's.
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
    /// Sends log entries without waiting for each response, and returns the responses in the same
    /// order. An empty request is a heartbeat. `limit` applies to opening the stream.
    async fn append_stream(
        &self,
        requests: AppendRequests,
        limit: Duration,
    ) -> Result<AppendResponses, RpcError>;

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

    /// Asks a voter whether it still follows the leader that `vote` identifies.
    async fn confirm_leadership(
        &self,
        vote: Vote,
        limit: Duration,
    ) -> Result<LeadershipConfirmation, NoAnswer>;

    /// Asks the leader for an index that includes everything acknowledged before the call.
    /// `vote` is that of this node, if it may confirm a leader.
    async fn read_index(
        &self,
        vote: Option<Vote>,
        limit: Duration,
    ) -> Result<Result<u64, NotLeader>, NoAnswer>;

    /// Asks a member which cluster version it supports, and whether it can lead.
    async fn member_info(&self, limit: Duration) -> Result<MemberInfo, NoAnswer>;

    /// Asks a member for the digest that its state had at a log index.
    async fn state_digest(
        &self,
        index: u64,
        limit: Duration,
    ) -> Result<Option<StateDigest>, NoAnswer>;

    /// Asks a member for its history. `has_forked` says whether this node knows of a fork.
    async fn history(&self, has_forked: bool, limit: Duration) -> Result<HistoryReport, NoAnswer>;

    /// Fetches a snapshot of a member's current state into `incoming`. The snapshot must include
    /// the log index `at_least`.
    async fn fetch_snapshot(
        &self,
        at_least: u64,
        incoming: IncomingSnapshot,
        limit: Duration,
    ) -> Result<PeerSnapshot, NoAnswer>;

    /// Asks a member for the highest log index that it knows the calling node to have acknowledged.
    async fn ack_report(&self, limit: Duration) -> Result<AckReport, NoAnswer>;

    /// Tells a member the highest log index that each node has acknowledged, so that a rolled-back
    /// disk can be detected. The leader of `term` calls this.
    async fn record_acks(
        &self,
        acknowledged: BTreeMap<u64, u64>,
        term: u64,
        limit: Duration,
    ) -> Result<(), NoAnswer>;

    /// Asks a member for one-time public keys. The caller encrypts the next root key with them.
    async fn new_receiver_keys(&self, limit: Duration) -> Result<Vec<u8>, NoAnswer>;

    /// Sends a member the next root key. Returns that key wrapped by each seal the member has open.
    async fn add_pending_root_key(
        &self,
        next: NextRootKey,
        limit: Duration,
    ) -> Result<Vec<WrappedRootKey>, NoAnswer>;

    /// Forwards a command to the leader. The command is already encrypted for the log, so it stays
    /// secret even from an attacker who has a recording of the connection and its TLS keys.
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

    /// Passes a request to the member's `MemberService`.
    async fn call(&self, _request: Bytes, _limit: Duration) -> Result<Bytes, NoAnswer> {
        Err(NoAnswer("this transport carries only the requests of Raft".to_owned()))
    }
}

/// The transport of a node that runs alone. Every request fails.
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
    async fn append_stream(
        &self,
        _requests: AppendRequests,
        _limit: Duration,
    ) -> Result<AppendResponses, RpcError> {
        Err(self.unreachable().into())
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

    async fn read_index(
        &self,
        _vote: Option<Vote>,
        _limit: Duration,
    ) -> Result<Result<u64, NotLeader>, NoAnswer> {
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

    async fn history(
        &self,
        _has_forked: bool,
        _limit: Duration,
    ) -> Result<HistoryReport, NoAnswer> {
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
