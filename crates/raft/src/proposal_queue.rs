//! Gathers proposals into batches while the leader is busy.
//!
//! Each append costs every member a sync and several messages, however few entries it has. A few
//! proposals go at once. Further ones wait until those before them are applied, and then go together.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use keystead_state::Outcome;
use keystead_types::NodeId;
use openraft::Raft;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::machine::Machine;
use crate::requests::ProposeError;
use crate::types::{Proposal, TypeConfig};

/// While so many proposals are in progress, new ones wait.
const MAX_PIPELINED: usize = 4;
const MAX_BATCH: usize = 1024;

type Written = Result<(Outcome, u64), ProposeError>;

pub(crate) struct ProposalQueue(mpsc::UnboundedSender<Queued>);

struct Queued {
    proposal: Proposal,
    deadline: Instant,
    reply: oneshot::Sender<Written>,
}

impl ProposalQueue {
    /// Returns the queue, and the task that serves it.
    pub(crate) fn new(raft: Raft<TypeConfig, Machine>) -> (Self, impl Future<Output = ()> + Send) {
        let (queue, waiting) = mpsc::unbounded_channel();
        (Self(queue), write_batches(raft, waiting))
    }

    /// Appends a proposal to the log of this node, and waits until it is applied.
    pub(crate) async fn write(&self, proposal: Proposal, deadline: Instant) -> Written {
        let (reply, replied) = oneshot::channel();
        self.0.send(Queued { proposal, deadline, reply }).map_err(|_| ProposeError::Stopped)?;
        match timeout_at(deadline, replied).await {
            Ok(Ok(written)) => written,
            Ok(Err(_)) if Instant::now() < deadline => Err(ProposeError::Stopped),
            Ok(Err(_)) | Err(_) => Err(ProposeError::Timeout),
        }
    }
}

async fn write_batches(
    raft: Raft<TypeConfig, Machine>,
    mut waiting: mpsc::UnboundedReceiver<Queued>,
) {
    let (mut batches, mut in_progress) = (FuturesUnordered::new(), 0_usize);
    loop {
        let mut batch = Vec::new();
        tokio::select! {
            biased;
            Some(ended) = batches.next() => in_progress -= ended,
            count = waiting.recv_many(&mut batch, MAX_BATCH), if in_progress < MAX_PIPELINED => {
                if count == 0 {
                    return;
                }
                in_progress += count;
                batches.push(write_batch(&raft, batch));
            }
        }
    }
}

/// Returns the size of the batch once all its callers have their results, or have given up.
async fn write_batch(raft: &Raft<TypeConfig, Machine>, batch: Vec<Queued>) -> usize {
    let (count, latest) = (batch.len(), batch.iter().map(|queued| queued.deadline).max());
    let awaited = batch.into_iter().filter(|queued| !queued.reply.is_closed());
    let (proposals, replies): (Vec<_>, Vec<_>) =
        awaited.map(|one| (one.proposal, one.reply)).unzip();
    let Some(latest) = latest.filter(|_| !proposals.is_empty()) else { return count };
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
