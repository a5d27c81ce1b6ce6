//! Proposes commands from any node: forwards them to the leader, and retries.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use keystead_state_machine::{Command, Outcome};
use keystead_types::{NodeId, UnixMillis};
use openraft::Raft;
use prost::Message;
use tokio::time::{Instant, sleep, timeout_at};

use crate::machine::Machine;
use crate::membership::member::Member;
use crate::node_core::Core;
use crate::own_commands::KeptCommands;
use crate::proposal_queue::Leader;
use crate::requests::ProposeError;
use crate::time::{ReplicatedClock, TimeProposer};
use crate::traits::ConnectionPurpose;
use crate::types::{Proposal, TypeConfig};

/// How long the first attempt may take on fast machines, before the leader is looked up again.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// A command may wait for the batch before its own, and each batch for a sync that has begun.
const STEPS_PER_ATTEMPT: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The signature of `TimeProposer::next_time` and `TimeProposer::majority_time`.
type TimeQuery = fn(
    &TimeProposer,
    (NodeId, UnixMillis),
    &[BTreeSet<u64>],
    ReplicatedClock,
    u64,
    Instant,
) -> UnixMillis;

impl Core {
    /// Proposes a command through the current leader, and waits until this node has applied it.
    ///
    /// A command with a request id is retried until it is acknowledged or times out. That is safe,
    /// because the state machine answers a repeated request id with the stored first result.
    pub(crate) async fn propose(
        &self,
        command: Box<Command>,
    ) -> Result<(Outcome, u64), ProposeError> {
        if self.disk.is_full(self.clock.monotonic()) {
            return Err(ProposeError::DiskFull);
        }
        if self.has_forked() {
            return Err(ProposeError::Forked);
        }
        if self.divergence.has_diverged() {
            return Err(ProposeError::Diverged);
        }
        // The caller of a change does not call again before it is committed.
        self.view_rounds.expect_one_less();
        let deadline = self.clock.monotonic() + self.propose_timeout;
        // Whether a failed attempt may have reached the log, and so may still be applied.
        let mut may_take_effect = false;
        let mut attempt_timeout = ATTEMPT_TIMEOUT + STEPS_PER_ATTEMPT * self.latencies.step();
        loop {
            let leader = self.leader();
            if self.is_stopping() || (leader.is_none() && self.health.failure().is_some()) {
                return Err(ProposeError::Stopped);
            }
            let here = leader.as_ref().is_some_and(|(id, _)| *id == self.node_id);
            let began = self.clock.monotonic();
            let limit = deadline.saturating_duration_since(began).min(attempt_timeout);
            let error = match self.propose_once(leader, &command, limit).await {
                Ok((outcome, index)) => {
                    let applied = timeout_at(deadline, self.view_publisher.wait_for(index));
                    applied.await.map_err(|_| ProposeError::Timeout)?;
                    return Ok((outcome, index));
                }
                Err(error) => error,
            };
            may_take_effect |= error.may_take_effect();
            let failed =
                error == ProposeError::EncryptionFailed || (here && error == ProposeError::Stopped);
            if failed
                || command.request_id.is_empty()
                || self.clock.monotonic() + RETRY_DELAY >= deadline
            {
                return Err(if may_take_effect && !error.may_take_effect() {
                    ProposeError::Timeout
                } else {
                    error
                });
            }
            if self.clock.monotonic() >= began + limit.mul_f32(0.9) {
                // The attempt has used up its time. The other members' disks may be slower than this one.
                attempt_timeout = 2 * limit;
            }
            tracing::debug!(%error, "a command is proposed once more");
            sleep(RETRY_DELAY).await;
        }
    }

    async fn propose_once(
        &self,
        leader: Option<(NodeId, Member)>,
        command: &Command,
        limit: Duration,
    ) -> Result<(Outcome, u64), ProposeError> {
        match leader {
            Some((id, _)) if id == self.node_id => {
                self.propose_as_leader(Box::new(command.clone()), limit).await
            }
            Some((id, member)) => self.forward_to_leader(id, &member, command, limit).await,
            None => Err(ProposeError::NoLeader { leader: None }),
        }
    }

    async fn forward_to_leader(
        &self,
        leader: NodeId,
        member: &Member,
        command: &Command,
        limit: Duration,
    ) -> Result<(Outcome, u64), ProposeError> {
        metrics::counter!("keystead_raft_forwarded_total").increment(1);
        let peer = self.peers.get(leader, member, ConnectionPurpose::Forwarding);
        let mut id = [0; 16];
        self.draw_ids(std::slice::from_mut(&mut id))?;
        peer.propose(self.encrypt(id, command)?, limit).await.unwrap_or_else(|error| {
            tracing::debug!(%error, %leader, "the leader gave no answer to a command");
            Err(ProposeError::Timeout)
        })
    }

    /// Proposes a command that another member forwarded. This node must be the leader.
    pub(crate) async fn propose_forwarded(
        &self,
        Proposal { id, sealed }: Proposal,
        limit: Duration,
    ) -> Result<(Outcome, u64), ProposeError> {
        // Decryption fails if this node has no root key yet, or if the payload is invalid.
        let unreadable = |_| ProposeError::NoLeader { leader: None };
        let plain = self.codec.decrypt_command(&id, &sealed).map_err(unreadable)?;
        let command = Command::decode(Bytes::from(plain))
            .map(Box::new)
            .map_err(|_| ProposeError::NoLeader { leader: None })?;
        self.propose_as_leader(command, limit).await
    }

    /// Adds a command to the next batch. This node must be the leader.
    async fn propose_as_leader(
        &self,
        command: Box<Command>,
        limit: Duration,
    ) -> Result<(Outcome, u64), ProposeError> {
        if self.is_stopping() {
            return Err(ProposeError::Stopped);
        }
        if self.disk.is_full(self.clock.monotonic()) {
            return Err(ProposeError::DiskFull);
        }
        // A diverged node could compute a wrong outcome. `NoLeader` makes the caller retry.
        if self.out_of_service().is_some() {
            return Err(ProposeError::NoLeader { leader: None });
        }
        self.proposals.write(command, self.clock.monotonic() + limit).await
    }

    /// Returns the time that the clocks of a majority have reached, as far as this node knows.
    pub(crate) fn majority_time(&self) -> UnixMillis {
        self.query_time(self.replicated_clock(), TimeProposer::majority_time)
    }

    pub(crate) fn replicated_clock(&self) -> ReplicatedClock {
        ReplicatedClock::of(&self.view_publisher.view())
    }

    fn query_time(&self, clock: ReplicatedClock, ask: TimeQuery) -> UnixMillis {
        let own = (self.node_id, self.clock.unix_millis());
        let membership = self.membership();
        let voters = membership.membership().get_joint_config();
        ask(&self.time, own, voters, clock, self.clock.test_offset_ms(), self.clock.boottime())
    }

    /// Returns an id that differs in each term, and in each process that starts on this disk or on a
    /// copy of it.
    fn tenure_id(&self) -> Result<u64, ProposeError> {
        let mut random = [0; 8];
        if self.tenure_seed.get().is_none() {
            self.entropy.fill(&mut random).map_err(|_| ProposeError::EncryptionFailed)?;
        }
        let seed = self.tenure_seed.get_or_init(|| u64::from_be_bytes(random));
        let term = self.log.vote().map_or(0, |vote| vote.leader_id.term);
        Ok(seed.wrapping_add(term).max(1))
    }

    /// One call of the random generator costs as much for many ids as for one.
    fn draw_ids(&self, ids: &mut [[u8; 16]]) -> Result<(), ProposeError> {
        self.entropy.fill(ids.as_flattened_mut()).map_err(|_| ProposeError::EncryptionFailed)
    }

    fn encrypt(&self, id: [u8; 16], command: &Command) -> Result<Proposal, ProposeError> {
        let plain = command.encode_to_vec();
        let sealed =
            self.codec.encrypt_command(&id, &plain).map_err(|_| ProposeError::EncryptionFailed)?;
        Ok(Proposal { id, sealed: Bytes::from(sealed) })
    }
}

impl Leader for Core {
    fn raft(&self) -> &Raft<TypeConfig, Machine> {
        &self.raft
    }

    /// All commands of a batch get the same time, so each member advances its clock only once.
    fn prepare_batch(
        &self,
        commands: impl ExactSizeIterator<Item = Box<Command>>,
    ) -> Result<(Vec<Proposal>, KeptCommands<'_>), ProposeError> {
        let clock = self.replicated_clock();
        let time = self.query_time(clock, TimeProposer::next_time);
        // The days that a test skips count as days that have passed.
        let can_leap = self.clock.test_offset_ms() == 0;
        let leap_ms = if can_leap { self.time.leap_ms(time, self.clock.boottime()) } else { 0 };
        let tenure = self.tenure_id()?;
        let mut ids = vec![[0; 16]; commands.len()];
        self.draw_ids(&mut ids)?;
        let mut batch = Vec::with_capacity(ids.len());
        for (mut command, id) in commands.zip(ids) {
            (command.time_ms, command.set_back_ms) = (time.0, clock.set_back_ms);
            (command.leap_ms, command.tenure) = (leap_ms, tenure);
            batch.push((self.encrypt(id, &command)?, command));
        }
        let proposals = batch.iter().map(|(proposal, _)| proposal.clone()).collect();
        Ok((proposals, self.codec.own_commands.keep(batch)))
    }
}
