//! What a node answers to other nodes, whatever the transport.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use keystead_crypto::seal::SealedRoot;
use keystead_state::{Outcome, StateDigest};
use keystead_types::{ClusterId, NodeId};
use openraft::errors::RaftError;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};

use crate::machine::SnapshotStore;
use crate::node_core::Core;
use crate::requests::{
    AckReport, Change, ChangeError, Condition, NextRoot, NotLeading, ProposeError, Standing,
    Unavailable,
};
use crate::seams::{Appends, Confirmation, NoAnswer, PeerSnapshot};
use crate::stale_commit;
use crate::types::{Proposal, TypeConfig, Vote};

/// The side of a node that its peers talk to: each method answers the one of the same name of
/// [`Peer`](crate::seams::Peer).
#[derive(Clone)]
pub struct Inbox(Arc<Core>);

type Answer<T> = Result<T, NoAnswer>;

impl Inbox {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self(core)
    }

    /// The node.
    pub fn node_id(&self) -> NodeId {
        self.0.node_id
    }

    /// Its cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.0.codec.cluster_id()
    }

    /// What another node is by the membership in effect here.
    pub fn standing(&self, id: NodeId) -> Standing {
        self.0.standing(id)
    }

    /// Whether a node was a member and is none any more.
    pub fn has_left(&self, id: NodeId) -> bool {
        self.0.departed.contains(id)
    }

    pub(crate) fn snapshots(&self) -> &Arc<SnapshotStore> {
        &self.0.snapshots
    }

    /// Log entries or, empty, a heartbeat.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Answer<AppendEntriesResponse<TypeConfig>> {
        self.0.doubt.check()?;
        self.0.raft.append_entries(stale_commit::remove(request)).await.map_err(no_answer)
    }

    /// The same as a pipeline.
    pub fn append_all(
        &self,
        requests: Appends,
    ) -> BoxStream<'static, Answer<StreamAppendResult<TypeConfig>>> {
        if let Err(doubt) = self.0.doubt.check() {
            return futures::stream::iter([Err(doubt)]).boxed();
        }
        let answers = self.0.raft.stream_append(requests.map(stale_commit::remove));
        answers.map(|answer| answer.map_err(|error| NoAnswer(error.to_string()))).boxed()
    }

    /// A vote or, with `pre`, whether it would be granted.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre: bool,
    ) -> Answer<VoteResponse<TypeConfig>> {
        self.0.doubt.check()?;
        if self.0.membership().voter_ids().next().is_none() {
            // It may have voted in another life of its disk.
            return Err(NoAnswer("this node has no log yet".to_owned()));
        }
        let raft = &self.0.raft;
        let doubt = &self.0.doubt;
        if doubt.is_about(&request.vote)
            || doubt.prefers_another(request.last_log_id, self.0.clock.monotonic())
        {
            let own = raft.with_raft_state(|state| *state.vote_ref()).await;
            let own = own.map_err(|error| NoAnswer(error.to_string()))?;
            return Ok(VoteResponse::new(own, None, false));
        }
        let answer = if pre { raft.pre_vote(request).await } else { raft.vote(request).await };
        answer.map_err(no_answer)
    }

    /// A whole snapshot, to be installed.
    ///
    /// # Errors
    /// The node has stopped, or cannot keep its diverged state.
    pub async fn snapshot(
        &self,
        vote: Vote,
        snapshot: PeerSnapshot,
    ) -> Answer<SnapshotResponse<TypeConfig>> {
        self.0.doubt.check()?;
        if self.0.divergence.has_diverged() {
            self.0.keep_state().await?;
        }
        let installed = self.0.raft.install_full_snapshot(vote, snapshot).await;
        installed.map_err(|error| NoAnswer(error.to_string()))
    }

    /// A request to become leader.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn transfer_leader(
        &self,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Answer<TransferLeaderResponse<TypeConfig>> {
        self.0.doubt.check()?;
        let answer = self.0.raft.handle_transfer_leader(request).await;
        answer.map_err(|error| NoAnswer(error.to_string()))
    }

    /// Whether this node has seen no vote above this one, and what its clock says.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn confirm(&self, vote: Vote) -> Answer<Confirmation> {
        self.0.doubt.check()?;
        let seen = self.0.raft.with_raft_state(|state| *state.vote_ref()).await;
        let seen = seen.map_err(|error| NoAnswer(error.to_string()))?;
        Ok(Confirmation { follows: seen == vote, clock: self.0.clock.unix_millis() })
    }

    /// As leader: an index that includes everything acknowledged before the call.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn read_index(&self, limit: Duration) -> Answer<Result<u64, NotLeading>> {
        if !self.0.leads() {
            return Ok(Err(NotLeading { leader: self.0.leader().map(|(id, _)| id) }));
        }
        match self.0.read_index(self.0.clock.monotonic() + limit).await {
            Ok(index) => Ok(Ok(index)),
            Err(Unavailable::Stopped) => Err(NoAnswer(Unavailable::Stopped.to_string())),
            Err(_) => Ok(Err(NotLeading { leader: None })),
        }
    }

    /// What this node says of itself.
    pub fn condition(&self) -> Condition {
        self.0.condition()
    }

    /// The digest that the state had at a log index, if this node knows it.
    pub async fn digest(&self, index: u64) -> Option<StateDigest> {
        self.0.digest_at(index).await
    }

    /// A snapshot of the present state that includes a log index.
    ///
    /// # Errors
    /// The node lags, has a full disk or has stopped.
    pub async fn fetch_snapshot(&self, at_least: u64) -> Answer<PeerSnapshot> {
        self.0.snapshot_for_repair(at_least).await
    }

    /// What this node knows of what another one acknowledged.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn testify(&self, of: NodeId) -> Answer<AckReport> {
        self.0.testify(of).await
    }

    /// Remembers up to which index each member has acknowledged the log, by the word of the leader of this
    /// term.
    ///
    /// # Errors
    /// The disk failed, or this node had acknowledged more than it has.
    pub async fn remember(&self, acknowledged: &BTreeMap<u64, u64>, term: u64) -> Answer<()> {
        self.0.remember(acknowledged, term).await
    }

    /// New keys, for one letter to this node.
    ///
    /// # Errors
    /// The library failed.
    pub fn letter_keys(&self) -> Answer<Vec<u8>> {
        self.0.letter_keys()
    }

    /// Keeps the next root key until the cluster uses it. Gives it under the seals that are open here.
    ///
    /// # Errors
    /// The letter is not for the keys that were made last.
    pub fn expect_root(&self, next: NextRoot) -> Answer<Vec<SealedRoot>> {
        self.0.expect_root(next)
    }

    /// As leader: proposes a command of another member.
    pub async fn propose(
        &self,
        command: Proposal,
        limit: Duration,
    ) -> Result<(Outcome, u64), ProposeError> {
        self.0.propose_forwarded(command, limit).await
    }

    /// Makes a change of the membership; a node that does not lead passes it on, once: `passed_on`
    /// says that it was.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn change(&self, change: Change, passed_on: bool) -> Result<Standing, ChangeError> {
        if passed_on { self.0.change_here(change).await } else { self.0.change(change).await }
    }
}

fn no_answer(error: RaftError<TypeConfig>) -> NoAnswer {
    NoAnswer(error.to_string())
}
