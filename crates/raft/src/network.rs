//! Implements openraft's network traits on a [`Transport`].

use std::future::Future;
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

use crate::divergence::Divergence;
use crate::member::Member;
use crate::snapshot_data::SnapshotData;
use crate::traits::{ConnectionPurpose, NoAnswer, Peer, PeerSnapshot, Transport};
use crate::types::{AppendResponse, ReplicationClosed, RpcError, StreamingError, TypeConfig, Vote};

/// The membership, as Raft publishes it once it has started.
pub(crate) type WatchedMembership =
    Arc<OnceLock<WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>>>;

/// Creates one client for each combination of peer and [`ConnectionPurpose`].
#[derive(Clone)]
pub(crate) struct NetworkFactory {
    transport: Arc<dyn Transport>,
    divergence: Arc<Divergence>,
    membership: WatchedMembership,
}

impl NetworkFactory {
    pub(crate) fn new(
        transport: Arc<dyn Transport>,
        divergence: Arc<Divergence>,
        membership: WatchedMembership,
    ) -> Self {
        Self { transport, divergence, membership }
    }

    fn client(&self, target: u64, member: &Member, link: ConnectionPurpose) -> Client {
        let peer = self.transport.peer(Some(NodeId(target)), &member.address, link);
        Client { peer, target, address: member.address.clone(), link, factory: self.clone() }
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

/// Openraft's client for one peer.
pub(crate) struct Client {
    peer: Box<dyn Peer>,
    target: u64,
    address: String,
    link: ConnectionPurpose,
    factory: NetworkFactory,
}

impl Client {
    /// Follows a member that has moved: openraft keeps its clients when only an address changes.
    fn peer(&mut self) -> &mut dyn Peer {
        let moved = self.factory.membership.get().and_then(|watched| {
            let metrics = watched.borrow_watched();
            let member = metrics.membership_config.membership().get_node(&self.target);
            member.filter(|member| member.address != self.address).cloned()
        });
        if let Some(member) = moved {
            *self = self.factory.client(self.target, &member, self.link);
        }
        &mut *self.peer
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
            let responses = self.peer().append_stream(input.boxed(), option.hard_ttl()).await?;
            Ok(responses as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.peer().vote(request, false, option.hard_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.peer().vote(request, true, option.hard_ttl()).await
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
        self.peer().send_snapshot(vote, snapshot, Box::pin(cancel), option.hard_ttl()).await
    }

    /// Retries an unresponsive peer quickly. Openraft's default waits one second before each
    /// request, even when the peer is back.
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY_DELAY)))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        self.peer().transfer_leader(request, option.hard_ttl()).await
    }
}
