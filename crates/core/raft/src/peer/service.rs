//! The gRPC service for other members, which passes their requests to the [`Inbox`].

use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future};
use keystead_types::NodeId;
use tonic::{Request, Response, Status, Streaming};

use super::proto::answer::Told;
use super::proto::question::Asked;
use super::{TARGET_NODE_HEADER, convert, proto, snapshot_stream};
use crate::inbox::Inbox;
use crate::requests::{MemberInfo, MembershipChange, MembershipStatus, NextRootKey};
use crate::traits::{NoAnswer, PeerSnapshot};
use crate::types::Vote;

/// The id of the calling node, taken from its client certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CallerNodeId(pub(super) NodeId);

/// How many requests of one stream are processed concurrently.
const MAX_CONCURRENT_REQUESTS: usize = 1024;

#[derive(Clone)]
pub(super) struct PeerService {
    inbox: Inbox,
}

impl PeerService {
    pub(super) fn new(inbox: Inbox) -> Self {
        Self { inbox }
    }

    /// Returns the caller's id. Rejects a removed node, which may still have a valid certificate.
    fn authorise_caller<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let caller = self.authenticate(request)?;
        self.refuse_if_removed(caller)?;
        Ok(caller)
    }

    /// Streams check this for each message, because the caller may be removed while they are open.
    fn refuse_if_removed(&self, caller: NodeId) -> Result<(), Status> {
        if self.inbox.is_removed(caller) {
            return Err(Status::permission_denied(format!("node {caller} was removed")));
        }
        Ok(())
    }

    /// Returns the caller's id. Rejects a call that is addressed to another node.
    fn authenticate<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let own = self.inbox.node_id().to_string();
        if request
            .metadata()
            .get(TARGET_NODE_HEADER)
            .is_some_and(|to| to.as_bytes() != own.as_bytes())
        {
            return Err(Status::failed_precondition(format!("this is node {own}")));
        }
        let caller = request.extensions().get::<CallerNodeId>();
        caller.map(|caller| caller.0).ok_or_else(|| Status::unauthenticated("no certificate"))
    }

    /// Rejects a caller that is not a member, such as a node that is still joining.
    fn require_member(&self, caller: NodeId) -> Result<(), Status> {
        match self.inbox.membership_status(caller) {
            MembershipStatus::Absent => {
                Err(Status::permission_denied(format!("node {caller} is not a member")))
            }
            MembershipStatus::Learner | MembershipStatus::Voter => Ok(()),
        }
    }

    /// Handles one request of the `ask` stream. Answers a failure too, so the stream stays open.
    async fn answer_question(
        self,
        caller: NodeId,
        question: proto::Question,
    ) -> Result<proto::Answer, Status> {
        let told = self.dispatch(caller, question.asked).await;
        let told = told.unwrap_or_else(|status| Told::Refused(status.message().into()));
        Ok(proto::Answer { id: question.id, told: Some(told) })
    }

    async fn dispatch(&self, caller: NodeId, asked: Option<Asked>) -> Result<Told, Status> {
        self.refuse_if_removed(caller)?;
        match asked.ok_or_else(|| invalid_argument(convert::malformed("an empty question")))? {
            Asked::Confirm(asked) => {
                let vote = convert::decode_vote(asked.vote).map_err(invalid_argument)?;
                check_caller_vote(caller, &vote)?;
                let answer = self.inbox.confirm_leadership(vote).map_err(unavailable)?;
                let (follows, clock_ms) = (answer.follows_leader, answer.clock.0);
                Ok(Told::Confirm(proto::ConfirmResponse { follows, clock_ms }))
            }
            Asked::ReadIndex(asked) => {
                self.require_member(caller)?;
                let vote =
                    asked.vote.map(convert::decode_vote).transpose().map_err(invalid_argument)?;
                let answer = self
                    .inbox
                    .read_index(caller, vote, duration_from_millis(asked.limit_ms))
                    .await
                    .map_err(unavailable)?;
                Ok(Told::ReadIndex(convert::encode_read_index(answer)))
            }
            Asked::Understands(proto::UnderstandsRequest {}) => {
                self.require_member(caller)?;
                let MemberInfo {
                    software,
                    commit,
                    max_cluster_version: version,
                    is_short_of_space,
                    has_diverged,
                    has_unreadable_log,
                    ca_rotation_step: authority,
                } = self.inbox.member_info();
                let info = proto::UnderstandsResponse {
                    software,
                    commit,
                    version,
                    is_short_of_space,
                    authority,
                    has_diverged,
                    has_unreadable_log,
                };
                Ok(Told::Understands(info))
            }
            Asked::Digest(proto::DigestRequest { index }) => {
                self.require_member(caller)?;
                let digest = self.inbox.state_digest(index).await;
                let digest = digest.map(|digest| Bytes::copy_from_slice(&digest.to_bytes()));
                Ok(Told::Digest(proto::DigestResponse { digest }))
            }
            Asked::Testify(proto::TestifyRequest {}) => {
                let known = self.inbox.ack_report(caller).await.map_err(unavailable)?;
                Ok(Told::Testify(convert::encode_ack_report(&known)))
            }
            // No membership check: if this node was down, its membership may lack the new leader.
            Asked::Remember(proto::RememberRequest { acknowledged, term }) => {
                self.inbox.record_acks(&acknowledged, term).await.map_err(unavailable)?;
                Ok(Told::Remember(proto::RememberResponse {}))
            }
            Asked::LetterKeys(proto::LetterKeysRequest {}) => {
                self.require_member(caller)?;
                let keys = self.inbox.new_receiver_keys().map_err(unavailable)?.into();
                Ok(Told::LetterKeys(proto::LetterKeysResponse { keys }))
            }
            Asked::ExpectRoot(proto::ExpectRootRequest { letter, sealed }) => {
                self.require_member(caller)?;
                let sealed = sealed.into_iter().map(Into::into).collect();
                let next = NextRootKey { encrypted_key: letter.into(), wrapped_root_keys: sealed };
                let sealed = self.inbox.add_pending_root_key(next).map_err(unavailable)?;
                let sealed = sealed.into_iter().map(Into::into).collect();
                Ok(Told::ExpectRoot(proto::ExpectRootResponse { sealed }))
            }
            Asked::Propose(asked) => {
                self.require_member(caller)?;
                let limit = duration_from_millis(asked.limit_ms);
                let command = convert::decode_propose_request(asked).map_err(invalid_argument)?;
                let answer = self.inbox.propose(command, limit).await;
                Ok(Told::Propose(convert::encode_propose_response(answer)))
            }
        }
    }
}

/// Checks that the leader or candidate in `vote` is the caller: a node may act only for itself.
fn check_caller_vote(caller: NodeId, vote: &Vote) -> Result<(), Status> {
    if vote.leader_id.node_id == caller.0 {
        return Ok(());
    }
    let (named, caller) = (NodeId(vote.leader_id.node_id), caller);
    Err(Status::permission_denied(format!("node {caller} speaks for node {named}")))
}

fn invalid_argument(error: std::io::Error) -> Status {
    Status::invalid_argument(error.to_string())
}

fn unavailable(error: NoAnswer) -> Status {
    Status::unavailable(error.0)
}

#[tonic::async_trait]
impl proto::peer_server::Peer for PeerService {
    type AppendStream = BoxStream<'static, Result<proto::AppendResponse, Status>>;
    type FetchSnapshotStream = BoxStream<'static, Result<proto::SnapshotPart, Status>>;
    type AskStream = BoxStream<'static, Result<proto::Answer, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let caller = self.authorise_caller(&request)?;
        let service = self.clone();
        // The first invalid request ends the stream, and the leader opens a new one.
        let requests = request.into_inner().map(move |request| {
            service.refuse_if_removed(caller)?;
            let request = convert::decode_append_request(request?).map_err(invalid_argument)?;
            check_caller_vote(caller, &request.vote)?;
            Ok::<_, Status>(request)
        });
        let requests = requests
            .inspect(|request| {
                if let Err(status) = request {
                    tracing::debug!(%status, "a stream of entries ended");
                }
            })
            .take_while(|request| future::ready(request.is_ok()))
            .filter_map(|request| future::ready(request.ok()));
        let answers = self.inbox.append_stream(requests.boxed());
        let answers = answers.map(|answer| match answer {
            Ok(answer) => Ok(convert::encode_append_response(&answer)),
            Err(error) => Err(unavailable(error)),
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn heartbeat(
        &self,
        request: Request<proto::AppendRequest>,
    ) -> Result<Response<proto::AppendResponse>, Status> {
        let caller = self.authorise_caller(&request)?;
        let request =
            convert::decode_append_request(request.into_inner()).map_err(invalid_argument)?;
        check_caller_vote(caller, &request.vote)?;
        let answer = self.inbox.append(request).await.map_err(unavailable)?;
        Ok(Response::new(convert::encode_append_response(&answer)))
    }

    async fn vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        let caller = self.authorise_caller(&request)?;
        let pre = request.get_ref().pre;
        let request = convert::decode_vote_request(request.into_inner(), self.inbox.own_vote())
            .map_err(invalid_argument)?;
        check_caller_vote(caller, &request.vote)?;
        let answer = self.inbox.vote(request, pre).await.map_err(unavailable)?;
        Ok(Response::new(convert::encode_vote_response(&answer)))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Result<Response<proto::TransferLeaderResponse>, Status> {
        let caller = self.authorise_caller(&request)?;
        let request =
            convert::decode_transfer_request(request.into_inner()).map_err(invalid_argument)?;
        check_caller_vote(caller, request.from_leader())?;
        let answer = self.inbox.transfer_leader(request).await.map_err(unavailable)?;
        let refusal = answer.err().map(|error| error.to_string());
        Ok(Response::new(proto::TransferLeaderResponse { refusal }))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> Result<Response<proto::SnapshotResponse>, Status> {
        let caller = self.authorise_caller(&request)?;
        let mut parts = request.into_inner();
        let (vote, meta) = snapshot_stream::read_header(&mut parts).await?;
        let vote = convert::decode_vote(vote).map_err(invalid_argument)?;
        check_caller_vote(caller, &vote)?;
        let incoming = self.inbox.snapshots().new_incoming_snapshot();
        let incoming = incoming.map_err(|error| Status::internal(error.to_string()))?;
        let snapshot = snapshot_stream::receive(parts, incoming).await?;
        self.refuse_if_removed(caller)?;
        let snapshot = PeerSnapshot { meta, snapshot };
        let answer = self.inbox.install_snapshot(vote, snapshot).await.map_err(unavailable)?;
        Ok(Response::new(proto::SnapshotResponse { vote: convert::to_bytes(&answer.vote) }))
    }

    async fn fetch_snapshot(
        &self,
        request: Request<proto::FetchSnapshotRequest>,
    ) -> Result<Response<Self::FetchSnapshotStream>, Status> {
        let caller = self.authorise_caller(&request)?;
        self.require_member(caller)?;
        let snapshot = self.inbox.fetch_snapshot(request.get_ref().at_least).await;
        let parts =
            snapshot_stream::snapshot_messages(Bytes::new(), snapshot.map_err(unavailable)?);
        let service = self.clone();
        let parts = parts.map(move |part| service.refuse_if_removed(caller).map(|()| part));
        Ok(Response::new(parts.boxed()))
    }

    async fn ask(
        &self,
        request: Request<Streaming<proto::Question>>,
    ) -> Result<Response<Self::AskStream>, Status> {
        let caller = self.authorise_caller(&request)?;
        let service = self.clone();
        let answers = request
            .into_inner()
            .map_ok(move |question| service.clone().answer_question(caller, question))
            .try_buffer_unordered(MAX_CONCURRENT_REQUESTS);
        Ok(Response::new(answers.boxed()))
    }

    async fn change(
        &self,
        request: Request<proto::ChangeRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        // Accept a removed node here, so that the response can report its removal.
        let caller = self.authenticate(&request)?;
        let change =
            convert::decode_change_request(request.into_inner()).map_err(invalid_argument)?;
        let is_member = self.inbox.membership_status(caller) != MembershipStatus::Absent;
        let own = matches!(change, MembershipChange::Enrol { id, .. } | MembershipChange::CheckMembership(id) if id == caller);
        if !own && !is_member {
            return Err(Status::permission_denied(
                "a node that is not a member may only enrol itself",
            ));
        }
        // A member sends its change to the node that it takes for the leader: do not forward again.
        let answer = self.inbox.change_membership(change, is_member).await;
        Ok(Response::new(convert::encode_change_response(answer)))
    }

    async fn history(
        &self,
        request: Request<proto::HistoryRequest>,
    ) -> Result<Response<proto::HistoryResponse>, Status> {
        let caller = self.authenticate(&request)?;
        let report = self.inbox.history(caller, request.get_ref().has_forked).await;
        Ok(Response::new(convert::encode_history_report(&report.map_err(unavailable)?)))
    }

    async fn call(
        &self,
        request: Request<proto::CallMessage>,
    ) -> Result<Response<proto::CallMessage>, Status> {
        self.require_member(self.authorise_caller(&request)?)?;
        let body = self.inbox.call(request.into_inner().body).await.map_err(unavailable)?;
        Ok(Response::new(proto::CallMessage { body }))
    }
}

fn duration_from_millis(millis: u32) -> Duration {
    Duration::from_millis(millis.into())
}
