//! Raft as openraft runs it, in large steps. The other models assume that openraft is right, and
//! build on this one. An election is one step, and so is a request of a leader with its answer.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use keystead_raft::Landmark;
use keystead_raft::decisions as product;

/// A node's position in `Cluster::nodes`, which is also its id.
pub type Id = usize;
/// A position in the log.
pub type Index = usize;

/// Openraft orders leaders by their term, and then by their id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Leader {
    pub term: u64,
    pub node: Id,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Vote {
    pub leader: Leader,
    /// Whether the node knows that this leader was elected.
    pub is_committed: bool,
}

impl Vote {
    pub fn to_product(self) -> product::Vote {
        let vote = product::Vote::new(self.leader.term, self.leader.node as u64);
        product::Vote { committed: self.is_committed, ..vote }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Payload {
    Blank,
    /// Each command has another number.
    Command(u8),
    /// A position in `Raft::memberships`.
    Membership(u8),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Entry {
    pub leader: Leader,
    pub payload: Payload,
}

pub fn log_id(leader: Leader, index: Index) -> product::LogId {
    let vote = Vote { leader, is_committed: true };
    product::LogId::new(vote.to_product().leader_id, index as u64)
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Node {
    pub vote: Vote,
    /// Never empty, because all nodes begin with the first membership.
    pub log: Vec<Entry>,
    pub committed: Index,
    /// While the node leads: the index up to which each node has stored its log.
    pub matched: Option<Vec<Index>>,
}

impl Node {
    pub fn leads(&self) -> bool {
        self.matched.is_some()
    }

    pub fn last_index(&self) -> Index {
        self.log.len() - 1
    }

    pub fn log_id(&self, index: Index) -> product::LogId {
        log_id(self.log[index].leader, index)
    }

    pub fn landmark(&self, index: Index) -> Landmark {
        let Entry { leader, payload } = self.log[index];
        let command =
            if let Payload::Command(number) = payload { Some([number; 16]) } else { None };
        Landmark::new(index as u64, (leader.term, leader.node as u64), command)
    }

    /// Returns the last membership up to the index `end`, and the index of its entry.
    pub fn membership_through(&self, end: Index) -> (usize, Index) {
        let mut index = end;
        loop {
            if let Payload::Membership(position) = self.log[index].payload {
                return (position.into(), index);
            }
            index -= 1;
        }
    }

    /// Returns the position of the effective membership in `Raft::memberships`.
    pub fn membership(&self) -> usize {
        self.membership_through(self.last_index()).0
    }

    /// Returns how many entries at the start of both logs have the same log ids.
    pub fn matching_entries(&self, other: &Self) -> usize {
        self.log
            .iter()
            .zip(&other.log)
            .take_while(|(own, other)| own.leader == other.leader)
            .count()
    }

    /// A leader that restarts must be elected again.
    pub fn restart(&mut self) {
        if self.matched.take().is_some() {
            self.vote.is_committed = false;
        }
    }

    fn log_rank(&self) -> (Leader, Index) {
        (self.log[self.last_index()].leader, self.last_index())
    }
}

#[derive(Clone, Copy)]
pub struct Membership {
    /// One set of voters, or two while the membership is joint.
    pub voters: &'static [&'static [Id]],
    pub learners: &'static [Id],
}

impl Membership {
    pub const fn of_voters(voters: &'static [&'static [Id]]) -> Self {
        Self { voters, learners: &[] }
    }

    pub fn is_voter(&self, node: Id) -> bool {
        self.voters.iter().any(|set| set.contains(&node))
    }

    pub fn has(&self, node: Id) -> bool {
        self.is_voter(node) || self.learners.contains(&node)
    }

    pub fn is_quorum(&self, agrees: impl Fn(Id) -> bool) -> bool {
        self.voters.iter().all(|set| 2 * set.iter().filter(|id| agrees(**id)).count() > set.len())
    }

    pub fn to_product(self, entry: Option<product::LogId>) -> Arc<product::StoredMembership> {
        let ids = |set: &[Id]| set.iter().map(|id| *id as u64).collect::<BTreeSet<u64>>();
        let voters = self.voters.iter().map(|set| ids(set)).collect();
        let membership = product::Membership::new_with_defaults(voters, ids(self.learners));
        Arc::new(product::StoredMembership::new(entry, membership))
    }
}

impl fmt::Debug for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "voters {:?}", self.voters)?;
        if self.learners.is_empty() {
            Ok(())
        } else {
            write!(f, " with learners {:?}", self.learners)
        }
    }
}

pub const THREE_VOTERS: &[Membership] = &[Membership::of_voters(&[&[0, 1, 2]])];

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub elections: u8,
    pub commands: u8,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The `voters` include the candidate.
    Elect {
        candidate: Id,
        voters: Vec<Id>,
    },
    Propose {
        leader: Id,
    },
    ChangeMembership {
        leader: Id,
    },
    Replicate {
        leader: Id,
        follower: Id,
    },
}

/// The bounds of Raft's part in a model.
#[derive(Debug, Clone, Copy)]
pub struct Raft {
    pub nodes: usize,
    /// The memberships through which the cluster goes, in their order.
    pub memberships: &'static [Membership],
    /// Node 0 leads at first, without an election.
    pub elections: u8,
    pub commands: u8,
}

impl Raft {
    pub fn first_state(&self) -> Cluster {
        let leader = Leader { term: 1, node: 0 };
        let follower = Node {
            vote: Vote { leader, is_committed: true },
            log: vec![Entry { leader, payload: Payload::Membership(0) }],
            committed: 0,
            matched: None,
        };
        let mut nodes = vec![follower; self.nodes];
        nodes[0].matched = Some(vec![0; self.nodes]);
        Cluster { nodes, elections: 0, commands: 0 }
    }

    /// Returns the steps that Raft allows. Any of them may also never happen, as in a partition.
    pub fn steps(&self, cluster: &Cluster) -> Vec<Step> {
        let mut steps = Vec::new();
        for (id, node) in cluster.nodes.iter().enumerate() {
            if node.leads() {
                self.add_steps_of_leader(cluster, id, &mut steps);
            } else if cluster.elections < self.elections {
                self.add_elections(cluster, id, &mut steps);
            }
        }
        steps
    }

    fn add_steps_of_leader(&self, cluster: &Cluster, leader: Id, steps: &mut Vec<Step>) {
        let node = &cluster.nodes[leader];
        if cluster.commands < self.commands {
            steps.push(Step::Propose { leader });
        }
        let effective = node.membership();
        let (committed, _) = node.membership_through(node.committed);
        let has_own_commit = node.log[node.committed].leader == node.vote.leader;
        if has_own_commit && effective == committed && effective + 1 < self.memberships.len() {
            steps.push(Step::ChangeMembership { leader });
        }
        for (follower, other) in cluster.nodes.iter().enumerate() {
            let is_member = self.memberships[effective].has(follower)
                || self.memberships[committed].has(follower);
            let is_current = other.vote == node.vote
                && other.log == node.log
                && other.committed == node.committed
                && node
                    .matched
                    .as_ref()
                    .is_some_and(|matched| matched[follower] == node.last_index());
            if follower != leader && is_member && other.vote <= node.vote && !is_current {
                steps.push(Step::Replicate { leader, follower });
            }
        }
    }

    /// A candidate wins with the least votes that suffice. Further voters would only refuse more.
    fn add_elections(&self, cluster: &Cluster, candidate: Id, steps: &mut Vec<Step>) {
        let node = &cluster.nodes[candidate];
        let membership = self.memberships[node.membership()];
        let leader = Leader { term: node.vote.leader.term + 1, node: candidate };
        let grants = |voter: &Id| {
            let voter = &cluster.nodes[*voter];
            voter.vote.leader < leader && voter.log_rank() <= node.log_rank()
        };
        let willing: Vec<Id> = (0..self.nodes).filter(grants).collect();
        for voters in subsets(&willing) {
            let wins_without = |absent: Option<Id>| {
                membership.is_quorum(|id| Some(id) != absent && voters.contains(&id))
            };
            let is_needed = |voter: &Id| *voter == candidate || !wins_without(Some(*voter));
            if membership.is_voter(candidate)
                && voters.contains(&candidate)
                && wins_without(None)
                && voters.iter().all(is_needed)
            {
                steps.push(Step::Elect { candidate, voters });
            }
        }
    }

    pub fn take(&self, cluster: &mut Cluster, step: &Step) {
        match *step {
            Step::Elect { candidate, ref voters } => {
                cluster.elections += 1;
                let term = cluster.nodes[candidate].vote.leader.term + 1;
                let leader = Leader { term, node: candidate };
                for voter in voters {
                    cluster.nodes[*voter].vote = Vote { leader, is_committed: *voter == candidate };
                    cluster.nodes[*voter].matched = None;
                }
                cluster.nodes[candidate].matched = Some(vec![0; self.nodes]);
                self.append(&mut cluster.nodes[candidate], Payload::Blank);
            }
            Step::Propose { leader } => {
                cluster.commands += 1;
                self.append(&mut cluster.nodes[leader], Payload::Command(cluster.commands));
            }
            Step::ChangeMembership { leader } => {
                let next = cluster.nodes[leader].membership() as u8 + 1;
                self.append(&mut cluster.nodes[leader], Payload::Membership(next));
            }
            Step::Replicate { leader, follower } => {
                let both = cluster.nodes.get_disjoint_mut([leader, follower]);
                let [sender, receiver] = both.expect("a leader does not replicate to itself");
                // Raft compares log ids alone, and removes entries only at a conflict.
                let matching = receiver.matching_entries(sender);
                if matching < sender.log.len() {
                    receiver.log.truncate(matching);
                    receiver.log.extend_from_slice(&sender.log[matching..]);
                }
                receiver.vote = sender.vote;
                receiver.matched = None;
                receiver.committed =
                    receiver.committed.max(sender.committed).min(receiver.last_index());
                self.note_stored(sender, follower);
            }
        }
    }

    fn append(&self, leader: &mut Node, payload: Payload) {
        leader.log.push(Entry { leader: leader.vote.leader, payload });
        self.note_stored(leader, leader.vote.leader.node);
    }

    /// Notes that a node has the leader's whole log, and commits what a quorum has.
    fn note_stored(&self, leader: &mut Node, node: Id) {
        let membership = self.memberships[leader.membership()];
        let last_index = leader.last_index();
        let Some(matched) = &mut leader.matched else { return };
        matched[node] = last_index;
        for index in leader.committed + 1..=last_index {
            let is_own = leader.log[index].leader == leader.vote.leader;
            if is_own && membership.is_quorum(|id| matched[id] >= index) {
                leader.committed = index;
            }
        }
    }
}

/// Returns all subsets of `ids`, from the empty one on.
pub fn subsets(ids: &[Id]) -> Vec<Vec<Id>> {
    let mut subsets = vec![Vec::new()];
    for id in ids {
        for position in 0..subsets.len() {
            subsets.push([&subsets[position][..], &[*id]].concat());
        }
    }
    subsets
}
