//! The gRPC client for other members: one HTTP/2 connection per peer and kind of traffic.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures::future::{self, Either};
use futures::{FutureExt, Stream, StreamExt, TryFutureExt, stream};
use keystead_crypto::seal::WrappedRootKey;
use keystead_state_machine::{Outcome, StateDigest};
use keystead_types::{Incarnation, NodeId, UnixMillis};
use openraft::errors::{NetworkError, Unreachable};
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::time::timeout;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};

use super::connector::Connector;
use super::last_addresses::LastAddresses;
use super::link::{LastHandshake, Link};
use super::proto::answer::Told;
use super::proto::peer_client::PeerClient;
use super::proto::question::Asked;
use super::{NodeTlsIdentity, TARGET_NODE_HEADER, convert, proto, snapshot_stream};
use crate::requests::{
    AckReport, HistoryReport, MemberInfo, MembershipChange, MembershipChangeError,
    MembershipStatus, NextRootKey, NotLeader, ProposeError,
};
use crate::snapshot_data::IncomingSnapshot;
use crate::timings::Timings;
use crate::traits::{
    AppendRequests, AppendResponses, CancelSignal, ConnectionPurpose, LeadershipConfirmation,
    NoAnswer, Peer, PeerSnapshot, Transport,
};
use crate::types::{Proposal, RpcError, StreamingError, TypeConfig, Vote};

/// How long a peer may take to put entries on its disk.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);

/// The gRPC transport to other members. It cannot connect until it has this node's TLS identity.
#[derive(Default)]
pub struct GrpcTransport {
    identity: Arc<ArcSwapOption<NodeTlsIdentity>>,
    seeds: Arc<[String]>,
    last_addresses: Arc<LastAddresses>,
    timings: Timings,
}

impl GrpcTransport {
    /// Creates a transport that has no certificate or connections yet. If a member is not at the
    /// address that the membership records, the transport looks for it at the addresses `seeds`.
    pub fn new(seeds: &[String], timings: Timings) -> Self {
        Self { seeds: seeds.into(), timings, ..Self::default() }
    }

    /// Also looks for each member at its last IP address.
    #[must_use]
    pub fn with_last_addresses(self, last_addresses: Arc<LastAddresses>) -> Self {
        Self { last_addresses, ..self }
    }

    pub fn set_identity(&self, identity: Arc<NodeTlsIdentity>) {
        self.identity.store(Some(identity));
    }
}

impl fmt::Debug for GrpcTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GrpcTransport").field("identity", &self.identity.load()).finish()
    }
}

impl Transport for GrpcTransport {
    fn other_incarnations(&self) -> Vec<Incarnation> {
        self.identity.load().as_ref().map(|own| own.other_incarnations()).unwrap_or_default()
    }

    fn peer(
        &self,
        node_id: Option<NodeId>,
        address: &str,
        _link: ConnectionPurpose,
    ) -> Box<dyn Peer> {
        let connector = Connector {
            identity: Arc::clone(&self.identity),
            address: address.to_owned(),
            node_id,
            seeds: Arc::clone(&self.seeds),
            tcp_timeout: self.timings.call_timeout(),
            seed_search: Arc::default(),
            last_addresses: Arc::clone(&self.last_addresses),
        };
        Box::new(GrpcPeer { node_id, link: Link::new(connector) })
    }
}

struct GrpcPeer {
    node_id: Option<NodeId>,
    link: Link,
}

impl GrpcPeer {
    fn client(&self) -> Result<PeerClient<Channel>, NoAnswer> {
        self.link.connection().client()
    }

    /// Builds a request whose metadata names the target node.
    fn addressed_request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(id) = self.node_id
            && let Ok(value) = MetadataValue::try_from(id.to_string())
        {
            request.metadata_mut().insert(TARGET_NODE_HEADER, value);
        }
        request
    }

    async fn send_multiplexed(&self, asked: Asked, limit: Duration) -> Result<Told, NoAnswer> {
        let connection = self.link.connection();
        let open = |questions| {
            let (mut client, request) = (connection.client()?, self.addressed_request(questions));
            Ok(async move { client.ask(request).await })
        };
        connection.multiplexer.request(asked, limit, open).await
    }
}

fn mismatched_response_error() -> NoAnswer {
    NoAnswer("the answer is to another question".into())
}

/// Waits for the response to a call, for at most `limit`.
async fn await_response<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, NoAnswer> {
    match timeout(limit, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(NoAnswer(format!("{}: {}", status.code(), status.message()))),
        Err(_) => Err(NoAnswer(format!("no answer within {limit:?}"))),
    }
}

/// Calls a gRPC method of a peer with a timeout.
macro_rules! call {
    ($peer:expr, $method:ident, $message:expr, $limit:expr) => {{
        let (mut client, request) = ($peer.client()?, $peer.addressed_request($message));
        await_response($limit, client.$method(request)).await
    }};
}

impl From<io::Error> for NoAnswer {
    fn from(error: io::Error) -> Self {
        Self(error.to_string())
    }
}

impl From<NoAnswer> for Unreachable<TypeConfig> {
    fn from(error: NoAnswer) -> Self {
        Self::from_string(error.0)
    }
}

impl From<NoAnswer> for RpcError {
    fn from(error: NoAnswer) -> Self {
        Unreachable::from(error).into()
    }
}

impl From<NoAnswer> for StreamingError {
    fn from(error: NoAnswer) -> Self {
        Unreachable::from(error).into()
    }
}

#[async_trait::async_trait]
impl Peer for GrpcPeer {
    async fn append_stream(
        &self,
        requests: AppendRequests,
        limit: Duration,
    ) -> Result<AppendResponses, RpcError> {
        let connection = self.link.connection();
        let mut client = connection.client()?;
        let handshake = Arc::clone(&connection.handshake);
        let request =
            self.addressed_request(EncodedAppends { requests, handshake, has_begun: false });
        let call = client.append(request);
        Ok(decode_append_responses(await_response(limit.max(APPEND_TIMEOUT), call).await?))
    }

    async fn vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre: bool,
        limit: Duration,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let message = convert::encode_vote_request(&request, pre);
        let answer = call!(self, vote, message, limit)?;
        Ok(convert::decode_vote_response(answer).map_err(NoAnswer::from)?)
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: PeerSnapshot,
        cancel: CancelSignal,
        limit: Duration,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError> {
        let parts = snapshot_stream::snapshot_messages(convert::to_bytes(&vote), snapshot);
        let sending = async { call!(self, snapshot, parts, limit) };
        match future::select(sending.boxed(), cancel).await {
            Either::Left((answer, _)) => {
                let vote = convert::decode_vote(answer?.vote).map_err(NoAnswer::from)?;
                Ok(SnapshotResponse::new(vote))
            }
            Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &self,
        request: TransferLeaderRequest<TypeConfig>,
        limit: Duration,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let message = convert::encode_transfer_request(&request);
        let answer = call!(self, transfer_leader, message, limit)?;
        match answer.refusal {
            None => Ok(Ok(())),
            Some(why) => Err(NetworkError::from_string(why).into()),
        }
    }

    async fn confirm_leadership(
        &self,
        vote: Vote,
        limit: Duration,
    ) -> Result<LeadershipConfirmation, NoAnswer> {
        let asked = Asked::Confirm(proto::ConfirmRequest { vote: convert::to_bytes(&vote) });
        let Told::Confirm(answer) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        Ok(LeadershipConfirmation {
            follows_leader: answer.follows,
            clock: UnixMillis(answer.clock_ms),
        })
    }

    async fn read_index(
        &self,
        vote: Option<Vote>,
        limit: Duration,
    ) -> Result<Result<u64, NotLeader>, NoAnswer> {
        let vote = vote.as_ref().map(convert::to_bytes);
        let asked = Asked::ReadIndex(proto::ReadIndexRequest { limit_ms: millis(limit), vote });
        let Told::ReadIndex(answer) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        Ok(convert::decode_read_index(answer)?)
    }

    async fn member_info(&self, limit: Duration) -> Result<MemberInfo, NoAnswer> {
        let asked = Asked::Understands(proto::UnderstandsRequest {});
        let Told::Understands(answer) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        let proto::UnderstandsResponse {
            version,
            is_short_of_space,
            authority,
            has_diverged,
            has_unreadable_log,
            software,
            commit,
        } = answer;
        Ok(MemberInfo {
            software,
            commit,
            max_cluster_version: version,
            is_short_of_space,
            has_diverged,
            has_unreadable_log,
            ca_rotation_step: authority,
        })
    }

    async fn state_digest(
        &self,
        index: u64,
        limit: Duration,
    ) -> Result<Option<StateDigest>, NoAnswer> {
        let asked = Asked::Digest(proto::DigestRequest { index });
        let Told::Digest(answer) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        let bytes = answer.digest.map(|bytes| bytes[..].try_into()).transpose();
        Ok(bytes.map_err(|_| convert::malformed("a digest"))?.map(StateDigest::from_bytes))
    }

    async fn history(&self, has_forked: bool, limit: Duration) -> Result<HistoryReport, NoAnswer> {
        let answer = call!(self, history, proto::HistoryRequest { has_forked }, limit)?;
        Ok(convert::decode_history_report(answer)?)
    }

    async fn fetch_snapshot(
        &self,
        at_least: u64,
        incoming: IncomingSnapshot,
        limit: Duration,
    ) -> Result<PeerSnapshot, NoAnswer> {
        let mut client = self.client()?;
        let request = self.addressed_request(proto::FetchSnapshotRequest { at_least });
        let fetching = async move {
            let answer =
                client.fetch_snapshot(request).await.map_err(|status| match status.code() {
                    Code::Unimplemented => Status::unimplemented("its version is older than 0.3.0"),
                    _ => status,
                });
            let mut parts = answer?.into_inner();
            let (_, meta) = snapshot_stream::read_header(&mut parts).await?;
            let snapshot = snapshot_stream::receive(parts, incoming).await?;
            Ok(Response::new(PeerSnapshot { meta, snapshot }))
        };
        await_response(limit, fetching).await
    }

    async fn ack_report(&self, limit: Duration) -> Result<AckReport, NoAnswer> {
        let asked = Asked::Testify(proto::TestifyRequest {});
        let Told::Testify(answer) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        Ok(convert::decode_ack_report(answer)?)
    }

    async fn record_acks(
        &self,
        acknowledged: BTreeMap<u64, u64>,
        term: u64,
        limit: Duration,
    ) -> Result<(), NoAnswer> {
        let asked = Asked::Remember(proto::RememberRequest { acknowledged, term });
        let Told::Remember(_) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        Ok(())
    }

    async fn new_receiver_keys(&self, limit: Duration) -> Result<Vec<u8>, NoAnswer> {
        let asked = Asked::LetterKeys(proto::LetterKeysRequest {});
        let Told::LetterKeys(answer) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        Ok(answer.keys.into())
    }

    async fn add_pending_root_key(
        &self,
        next: NextRootKey,
        limit: Duration,
    ) -> Result<Vec<WrappedRootKey>, NoAnswer> {
        let sealed = next.wrapped_root_keys.into_iter().map(Into::into).collect();
        let asked = proto::ExpectRootRequest { letter: next.encrypted_key.into(), sealed };
        let answer = self.send_multiplexed(Asked::ExpectRoot(asked), limit).await?;
        let Told::ExpectRoot(answer) = answer else { return Err(mismatched_response_error()) };
        Ok(answer.sealed.into_iter().map(Into::into).collect())
    }

    async fn propose(
        &self,
        command: Proposal,
        limit: Duration,
    ) -> Result<Result<(Outcome, u64), ProposeError>, NoAnswer> {
        let asked = Asked::Propose(convert::encode_propose_request(command, millis(limit)));
        let Told::Propose(answer) = self.send_multiplexed(asked, limit).await? else {
            return Err(mismatched_response_error());
        };
        Ok(convert::decode_propose_response(answer)?)
    }

    async fn change_membership(
        &self,
        change: MembershipChange,
        limit: Duration,
    ) -> Result<Result<MembershipStatus, MembershipChangeError>, NoAnswer> {
        let message = convert::encode_change_request(change);
        Ok(convert::decode_change_response(call!(self, change, message, limit)?)?)
    }

    async fn call(&self, body: Bytes, limit: Duration) -> Result<Bytes, NoAnswer> {
        let request = self.addressed_request(proto::CallMessage { body });
        let (mut client, too_old) = (self.client()?, "its version does not have this call");
        let called = client.call(request).map_err(|status| match status.code() {
            Code::Unimplemented => Status::unimplemented(too_old),
            _ => status,
        });
        Ok(await_response(limit, called).await?.body)
    }
}

/// A stream that converts append requests to their wire form. `StreamExt::map` would not do: the
/// compiler cannot prove that the mapped stream is `Send`.
///
/// It ends early if its connection is outdated. Openraft then sends the rest on a new stream.
struct EncodedAppends {
    requests: AppendRequests,
    handshake: Arc<LastHandshake>,
    /// The first request is always sent, because a heartbeat has no other.
    has_begun: bool,
}

impl Stream for EncodedAppends {
    type Item = proto::AppendRequest;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.has_begun && self.handshake.is_outdated() {
            self.requests = stream::empty().boxed();
        }
        let next = self.requests.poll_next_unpin(cx);
        self.has_begun |= next.is_ready();
        next.map(|request| request.map(|request| convert::encode_append_request(&request)))
    }
}

fn decode_append_responses(answers: Streaming<proto::AppendResponse>) -> AppendResponses {
    let answers = stream::unfold(Some(answers), |answers| async {
        let mut answers = answers?;
        let answer = match answers.next().await? {
            Ok(answer) => convert::decode_append_response(answer).map_err(NoAnswer::from),
            Err(status) => Err(NoAnswer(format!("{}: {}", status.code(), status.message()))),
        };
        // End the stream at the first failure, because the later results are unknown.
        let rest = answer.is_ok().then_some(answers);
        Some((answer.map_err(RpcError::from), rest))
    });
    answers.boxed()
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
