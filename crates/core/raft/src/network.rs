//! Implements openraft's network traits on a [`Transport`].

use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use keystead_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::base::{BoxFuture, BoxStream};
use openraft::metrics::RaftServerMetrics;
use openraft::network::{Backoff, RPCOption};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{RaftNetworkFactory, RaftNetworkV2};
use tokio::sync::watch;

use crate::election::election_grace::{ElectionGrace, MAX_GRACE_PERIOD, denied_pre_vote};
use crate::history::divergence::Divergence;
use crate::membership::member::Member;
use crate::peer_cache::PeerCache;
use crate::snapshot_data::SnapshotData;
use crate::traits::{ConnectionPurpose, NoAnswer, Peer, PeerSnapshot, Transport};
use crate::types::{AppendResponse, ReplicationClosed, RpcError, StreamingError, TypeConfig, Vote};

/// The membership, as Raft publishes it once it has started.
pub(crate) type WatchedMembership =
    Arc<OnceLock<WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>>>;

/// Creates one client for each combination of peer and [`ConnectionPurpose`].
#[derive(Clone)]
pub(crate) struct NetworkFactory {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) peers: Arc<PeerCache>,
    pub(crate) divergence: Arc<Divergence>,
    pub(crate) membership: WatchedMembership,
    pub(crate) election_grace: Arc<ElectionGrace>,
    pub(crate) is_leader_paused: Arc<AtomicBool>,
    /// Gets the id of each member to which a snapshot could not be sent.
    pub(crate) failed_snapshot_sends: watch::Sender<u64>,
}

impl NetworkFactory {
    fn client(&self, target: u64, member: &Member, link: ConnectionPurpose) -> Client {
        let peer = match link {
            ConnectionPurpose::Heartbeat => self.peers.get(NodeId(target), member, link),
            _ => self.transport.peer(Some(NodeId(target)), &member.address, link).into(),
        };
        Client { peer, target, member: member.clone(), link, factory: self.clone() }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = Client;

    async fn new_client(&mut self, target: u64, member: &Member) -> Client {
        self.client(target, member, ConnectionPurpose::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> Client {
        self.client(target, member, ConnectionPurpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, member: &Member) -> Client {
        self.client(target, member, ConnectionPurpose::Snapshot)
    }
}

/// The delay between two requests to a peer that does not respond.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The answer to a request of an election may wait for a sync, and is useful while that election lasts.
const ELECTION_CALL_TIMEOUT: Duration = MAX_GRACE_PERIOD;

/// Openraft's client for one peer.
pub(crate) struct Client {
    peer: Arc<dyn Peer>,
    target: u64,
    member: Member,
    link: ConnectionPurpose,
    factory: NetworkFactory,
}

impl Client {
    /// Follows a member that has moved: openraft keeps its clients when only an address changes.
    fn peer(&mut self) -> &dyn Peer {
        let moved = self.factory.membership.get().and_then(|watched| {
            let metrics = watched.borrow_watched();
            let member = metrics.membership_config.membership().get_node(&self.target);
            member.filter(|member| member.address != self.member.address).cloned()
        });
        if let Some(member) = moved {
            *self = self.factory.client(self.target, &member, self.link);
        }
        &*self.peer
    }

    fn ensure_not_paused(&self) -> Result<(), NoAnswer> {
        if self.factory.is_leader_paused.load(Ordering::Relaxed) {
            return Err(NoAnswer("this leader pauses, because no majority answers".to_owned()));
        }
        Ok(())
    }

    /// Returns the connection for the requests of an election. Openraft creates a client for each
    /// of them, and a new connection would cost two more round trips each time. This one stays open,
    /// and then carries the winner's heartbeats.
    fn election_peer(&self) -> Arc<dyn Peer> {
        self.factory.peers.get(NodeId(self.target), &self.member, ConnectionPurpose::Heartbeat)
    }
}

type StreamAppendOutput<'s> = Result<BoxStream<'s, Result<AppendResponse, RpcError>>, RpcError>;

/// Keep the `pre_vote` override: openraft's default grants the vote without asking the peer.
impl RaftNetworkV2<TypeConfig> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResponse, RpcError> {
        let mut responses = self.stream_append(stream::iter([request]), option).await?;
        responses.next().await.ok_or_else(|| NoAnswer("the stream has ended".to_owned()))?
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, StreamAppendOutput<'s>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            // Each heartbeat opens a stream. An open one gets no new entries once the lease has ended.
            self.ensure_not_paused()?;
            let responses = self.peer().append_stream(input.boxed(), option.hard_ttl()).await?;
            Ok(responses as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.election_peer().vote(request, false, ELECTION_CALL_TIMEOUT).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        if self.factory.election_grace.is_running() {
            return Ok(denied_pre_vote());
        }
        self.election_peer().vote(request, true, ELECTION_CALL_TIMEOUT).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: PeerSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError> {
        if self.factory.divergence.has_diverged() {
            return Err(NoAnswer("this node has diverged and sends no snapshot".to_owned()).into());
        }
        self.ensure_not_paused()?;
        let sent =
            self.peer().send_snapshot(vote, snapshot, Box::pin(cancel), option.hard_ttl()).await;
        if sent.is_err() {
            self.factory.failed_snapshot_sends.send_replace(self.target);
        }
        sent
    }

    /// Retries an unresponsive peer quickly. Openraft's default waits one second before each
    /// request, even when the peer is back.
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY_DELAY)))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        self.factory.election_grace.begin();
        self.election_peer().transfer_leader(request, ELECTION_CALL_TIMEOUT).await
    }
}
