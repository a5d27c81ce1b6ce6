//! Gathers proposals into batches while the leader is busy.
//!
//! Each append costs every member a sync and several messages, however few entries it has. A few
//! proposals go at once. Further ones wait until those before them are applied, and then go together.

use std::iter;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use keystead_state_machine::{Command, Outcome};
use keystead_types::NodeId;
use openraft::Raft;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::machine::Machine;
use crate::own_commands::KeptCommands;
use crate::requests::ProposeError;
use crate::types::{Proposal, TypeConfig};

/// While so many proposals are in progress, new ones wait.
const MAX_PIPELINED: usize = 4;
const MAX_BATCH: usize = 1024;
/// How often the queue lets other tasks run while a batch still grows.
const MAX_YIELDS: usize = 4;

type Written = Result<(Outcome, u64), ProposeError>;

pub(crate) struct ProposalQueue(mpsc::UnboundedSender<Queued>);

/// The other end of a [`ProposalQueue`].
pub(crate) struct WaitingProposals(mpsc::UnboundedReceiver<Queued>);

/// What the queue needs of the node that leads.
pub(crate) trait Leader: Sync {
    fn raft(&self) -> &Raft<TypeConfig, Machine>;

    /// Turns the commands of one batch into payloads for the log, in the same order.
    fn prepare_batch(
        &self,
        commands: impl ExactSizeIterator<Item = Box<Command>>,
    ) -> Result<(Vec<Proposal>, KeptCommands<'_>), ProposeError>;
}

struct Queued {
    command: Box<Command>,
    deadline: Instant,
    reply: oneshot::Sender<Written>,
}

impl ProposalQueue {
    pub(crate) fn new() -> (Self, WaitingProposals) {
        let (queue, waiting) = mpsc::unbounded_channel();
        (Self(queue), WaitingProposals(waiting))
    }

    /// Appends a command to the log of this node, and waits until it is applied.
    pub(crate) async fn write(&self, command: Box<Command>, deadline: Instant) -> Written {
        let (reply, replied) = oneshot::channel();
        self.0.send(Queued { command, deadline, reply }).map_err(|_| ProposeError::Stopped)?;
        match timeout_at(deadline, replied).await {
            Ok(Ok(written)) => written,
            Ok(Err(_)) if Instant::now() < deadline => Err(ProposeError::Stopped),
            Ok(Err(_)) | Err(_) => Err(ProposeError::Timeout),
        }
    }
}

impl WaitingProposals {
    /// Serves the queue for as long as it exists.
    pub(crate) async fn write_batches(mut self, leader: Arc<impl Leader>) {
        let (mut batches, mut in_progress) = (FuturesUnordered::new(), 0_usize);
        loop {
            tokio::select! {
                biased;
                Some(ended) = batches.next() => in_progress -= ended,
                first = self.0.recv(), if in_progress < MAX_PIPELINED => {
                    let Some(first) = first else { return };
                    let batch = self.gather(first).await;
                    in_progress += batch.len();
                    batches.push(write_batch(&*leader, batch));
                }
            }
        }
    }

    /// Lets the requests that are ready to run add their commands. It waits for no others, because
    /// the replies of earlier batches wait meanwhile.
    async fn gather(&mut self, first: Queued) -> Vec<Queued> {
        for _ in 0..MAX_YIELDS {
            let before = self.0.len();
            tokio::task::yield_now().await;
            if self.0.len() == before {
                break;
            }
        }
        let others = iter::from_fn(|| self.0.try_recv().ok());
        iter::once(first).chain(others).take(MAX_BATCH).collect()
    }
}

/// Returns the size of the batch once all its callers have their results, or have given up.
async fn write_batch(leader: &impl Leader, batch: Vec<Queued>) -> usize {
    let (count, latest) = (batch.len(), batch.iter().map(|queued| queued.deadline).max());
    let awaited = batch.into_iter().filter(|queued| !queued.reply.is_closed());
    let (commands, replies): (Vec<_>, Vec<_>) = awaited.map(|one| (one.command, one.reply)).unzip();
    let Some(latest) = latest.filter(|_| !commands.is_empty()) else { return count };
    let (proposals, _kept) = match leader.prepare_batch(commands.into_iter()) {
        Ok(prepared) => prepared,
        Err(error) => {
            replies.into_iter().for_each(|reply| _ = reply.send(Err(error.clone())));
            return count;
        }
    };
    let raft = leader.raft();
    let writing = async {
        let Ok(mut results) = raft.client_write_many(proposals, WriteOption::default()).await
        else {
            return;
        };
        for reply in replies {
            let Some(Ok(result)) = results.next().await else { return };
            let written = result.map_err(to_propose_error).and_then(|applied| {
                // The outcome is never missing here: only blank and membership entries have none.
                Ok((applied.response.0.ok_or(ProposeError::Stopped)?, applied.log_id.index))
            });
            // The caller may have given up.
            let _ = reply.send(written);
        }
    };
    let _ = timeout_at(latest, writing).await;
    count
}

fn to_propose_error(error: ClientWriteError<TypeConfig>) -> ProposeError {
    match error {
        ClientWriteError::ForwardToLeader(forward) => {
            ProposeError::NoLeader { leader: forward.leader_id.map(NodeId) }
        }
        // This node discarded the entry, but another member may have it and still commit it.
        ClientWriteError::LogEntryDiscarded(_) => ProposeError::Timeout,
        _ => ProposeError::NoLeader { leader: None },
    }
}
