//! Handles requests from other nodes, independently of the transport.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use keystead_crypto::seal::WrappedRootKey;
use keystead_state_machine::{Outcome, StateDigest};
use keystead_types::{ClusterId, NodeId};
use openraft::errors::RaftError;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use crate::commit_index_guard;
use crate::election::election_grace::denied_pre_vote;
use crate::machine::SnapshotStore;
use crate::node_core::Core;
use crate::requests::{
    AckReport, DETAILED_HEALTH_QUESTION, HEALTH_QUESTION, HistoryReport, MemberInfo,
    MembershipChange, MembershipChangeError, MembershipStatus, NextRootKey, NotLeader,
    ProposeError, Unavailable,
};
use crate::traits::{AppendRequests, LeadershipConfirmation, NoAnswer, PeerSnapshot};
use crate::types::{AppendResponse, Proposal, TypeConfig, Vote};

/// The server side of a node. Each [`Peer`](crate::traits::Peer) request is handled by the method
/// with the same name.
#[derive(Clone)]
pub struct Inbox(Arc<Core>);

type Answer<T> = Result<T, NoAnswer>;

impl Inbox {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self(core)
    }

    pub fn node_id(&self) -> NodeId {
        self.0.node_id
    }

    pub fn cluster_id(&self) -> ClusterId {
        self.0.codec.cluster_id()
    }

    /// Returns whether a node is a voter, a learner or absent in the effective membership.
    pub fn membership_status(&self, id: NodeId) -> MembershipStatus {
        self.0.membership_status(id)
    }

    pub fn is_removed(&self, id: NodeId) -> bool {
        self.0.was_removed(id)
    }

    /// Whether a node's process runs on a copy of its data directory. `runs_as_other_process` finds
    /// out whether another process of that node answers at an address.
    pub async fn is_copy<F: Future<Output = bool>>(
        &self,
        caller: (NodeId, u128),
        runs_as_other_process: impl FnOnce(String) -> F,
    ) -> bool {
        let membership = self.0.membership();
        let Some(member) = membership.membership().get_node(&caller.0.0) else { return false };
        let verdict = self.0.copies.of(caller);
        *verdict.get_or_init(|| runs_as_other_process(member.address.clone())).await
    }

    pub(crate) fn own_vote(&self) -> Option<Vote> {
        self.0.log.vote()
    }

    pub(crate) fn snapshots(&self) -> &Arc<SnapshotStore> {
        &self.0.snapshots
    }

    /// Appends log entries. An empty request is a heartbeat.
    pub async fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Answer<AppendResponse> {
        self.0.check_against_new_leader(&request).await;
        self.0.admit_entries(&request)?;
        self.0.was_reached.store(true, Ordering::Relaxed);
        self.0
            .raft
            .append_entries(commit_index_guard::strip_later_leader_commit(request))
            .await
            .map_err(no_answer)
    }

    /// Appends log entries from a pipelined stream of requests.
    pub fn append_stream(
        &self,
        requests: AppendRequests,
    ) -> BoxStream<'static, Answer<AppendResponse>> {
        if let Err(error) = self.0.rollback_guard.ensure_verified() {
            return stream::iter([Err(error)]).boxed();
        }
        self.0.was_reached.store(true, Ordering::Relaxed);
        // The stream ends at a refused request, and the leader opens a new one.
        let core = Arc::clone(&self.0);
        let requests = stream::unfold((core, requests), |(core, mut requests)| async move {
            let request = requests.next().await?;
            core.check_against_new_leader(&request).await;
            core.admit_entries(&request).ok()?;
            Some((request, (core, requests)))
        });
        let answers =
            self.0.raft.stream_append(requests.map(commit_index_guard::strip_later_leader_commit));
        answers.map(|answer| answer.map_err(|error| NoAnswer(error.to_string()))).boxed()
    }

    /// Handles a vote request, or a pre-vote request if `pre` is set.
    pub async fn vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre: bool,
    ) -> Answer<VoteResponse<TypeConfig>> {
        self.0.rollback_guard.ensure_verified()?;
        if self.0.membership().voter_ids().next().is_none() {
            // Do not vote without a log: the disk may have been emptied after an earlier vote.
            return Err(NoAnswer("this node has no log yet".to_owned()));
        }
        if pre && self.0.election_grace.is_running() {
            return Ok(denied_pre_vote());
        }
        let raft = &self.0.raft;
        let rollback_guard = &self.0.rollback_guard;
        if rollback_guard.may_have_voted(&request.vote)
            || rollback_guard
                .must_yield_to_longer_log(request.last_log_id, self.0.clock.monotonic())
        {
            let own = raft.with_raft_state(|state| *state.vote_ref()).await;
            let own = own.map_err(|error| NoAnswer(error.to_string()))?;
            return Ok(VoteResponse::new(own, None, false));
        }
        let answer = if pre { raft.pre_vote(request).await } else { raft.vote(request).await };
        answer.map_err(no_answer)
    }

    /// Installs a complete snapshot.
    ///
    /// # Errors
    /// The node has stopped, has another history, or cannot save its diverged state.
    pub async fn install_snapshot(
        &self,
        vote: Vote,
        snapshot: PeerSnapshot,
    ) -> Answer<SnapshotResponse<TypeConfig>> {
        self.0.rollback_guard.ensure_verified()?;
        self.0.admit_snapshot(&vote, &snapshot.meta).await?;
        if self.0.divergence.has_diverged() {
            self.0.save_diverged_state().await?;
        }
        let installed = self.0.raft.install_full_snapshot(vote, snapshot).await;
        installed.map_err(|error| NoAnswer(error.to_string()))
    }

    pub async fn transfer_leader(
        &self,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Answer<TransferLeaderResponse<TypeConfig>> {
        self.0.rollback_guard.ensure_verified()?;
        let grace = &self.0.election_grace;
        if self.own_vote().as_ref() == Some(request.from_leader()) {
            grace.begin();
        }
        loop {
            match self.0.raft.handle_transfer_leader(request.clone()).await {
                // Openraft has waited for one election timeout, but a slow disk needs longer.
                Ok(Err(TransferLeaderError::LogNotFlushed { .. })) if grace.is_running() => {}
                answer => return answer.map_err(|error| NoAnswer(error.to_string())),
            }
        }
    }

    /// Returns whether this node's vote is still the leader's `vote`, and this node's wall clock.
    pub fn confirm_leadership(&self, vote: Vote) -> Answer<LeadershipConfirmation> {
        self.0.rollback_guard.ensure_verified()?;
        Ok(LeadershipConfirmation {
            follows_leader: self.0.confirming_vote() == Some(vote),
            clock: self.0.clock.unix_millis(),
        })
    }

    /// On the leader, returns an index that includes everything acknowledged before the call.
    /// `vote` is that of the `caller`.
    pub async fn read_index(
        &self,
        caller: NodeId,
        vote: Option<Vote>,
        limit: Duration,
    ) -> Answer<Result<u64, NotLeader>> {
        self.0.rollback_guard.ensure_not_forked()?;
        if !self.0.is_leader() {
            return Ok(Err(NotLeader { leader: self.0.leader().map(|(id, _)| id) }));
        }
        if let Some(vote) = vote
            && let Some(index) = self.0.read_index_confirmed_by(caller, vote).await
        {
            return Ok(Ok(index));
        }
        match self.0.read_index(self.0.clock.monotonic() + limit).await {
            Ok(index) => Ok(Ok(index)),
            Err(Unavailable::Stopped) => Err(NoAnswer(Unavailable::Stopped.to_string())),
            Err(_) => Ok(Err(NotLeader { leader: None })),
        }
    }

    pub fn member_info(&self) -> MemberInfo {
        self.0.member_info()
    }

    /// Returns the digest that the state had at a log index, if this node knows it.
    pub async fn state_digest(&self, index: u64) -> Option<StateDigest> {
        self.0.digest_at(index).await
    }

    /// Reports this node's history. `has_forked` says whether the caller knows of a fork.
    pub async fn history(&self, caller: NodeId, has_forked: bool) -> Answer<HistoryReport> {
        if has_forked && !self.is_removed(caller) {
            self.0.fork_claims.note(caller);
            self.0.fork_suspected.notify_one();
        }
        self.0.history_report().await
    }

    /// Returns a snapshot of the current state that includes the given log index.
    ///
    /// # Errors
    /// The node lags, has a full disk or has stopped.
    pub async fn fetch_snapshot(&self, at_least: u64) -> Answer<PeerSnapshot> {
        self.0.snapshot_for_repair(at_least).await
    }

    /// Reports the highest log index that member `of` has acknowledged, as far as this node knows.
    pub async fn ack_report(&self, of: NodeId) -> Answer<AckReport> {
        self.0.ack_report(of).await
    }

    /// Records the log index that each member has acknowledged, as sent by the leader of `term`.
    ///
    /// # Errors
    /// The disk failed, or this node has lost log entries that it had acknowledged.
    pub async fn record_acks(&self, acknowledged: &BTreeMap<u64, u64>, term: u64) -> Answer<()> {
        self.0.record_acks(acknowledged, term).await
    }

    /// Generates one-time keys for receiving an encrypted root key, and returns the public keys.
    pub fn new_receiver_keys(&self) -> Answer<Vec<u8>> {
        self.0.new_receiver_keys()
    }

    /// Keeps the next root key until it is activated. Returns that key, wrapped by each open seal.
    ///
    /// # Errors
    /// `next` is not encrypted for the keys from the latest call of `new_receiver_keys`.
    pub fn add_pending_root_key(&self, next: NextRootKey) -> Answer<Vec<WrappedRootKey>> {
        self.0.add_pending_root_key(next)
    }

    pub async fn call(&self, request: Bytes) -> Answer<Bytes> {
        let (service, request) = match request.strip_prefix(DETAILED_HEALTH_QUESTION) {
            Some(details) => (self.0.health_service.get(), request.slice_ref(details)),
            None if request == HEALTH_QUESTION => (self.0.health_service.get(), Bytes::new()),
            None => (self.0.member_service.get(), request),
        };
        service.ok_or_else(|| NoAnswer("it is still starting".to_owned()))?(request).await
    }

    /// On the leader, proposes a command that another member forwarded.
    pub async fn propose(
        &self,
        command: Proposal,
        limit: Duration,
    ) -> Result<(Outcome, u64), ProposeError> {
        self.0.propose_forwarded(command, limit).await
    }

    /// Changes the membership. A node that is not the leader forwards the change, unless
    /// `forwarded` is set.
    pub async fn change_membership(
        &self,
        change: MembershipChange,
        forwarded: bool,
    ) -> Result<MembershipStatus, MembershipChangeError> {
        if forwarded {
            self.0.change_membership_as_leader(change).await
        } else {
            self.0.change_membership(change).await
        }
    }
}

fn no_answer(error: RaftError<TypeConfig>) -> NoAnswer {
    NoAnswer(error.to_string())
}
