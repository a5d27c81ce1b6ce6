//! Proposes the history that loses least, and says what this machine must do to go on with it.

use std::cmp::Reverse;

use keystead_raft::DiskVerdict;

use crate::caution::Caution;
use crate::history::{History, Shortfall};
use crate::source::{NodeReport, SourceKind};
use crate::survey::{LocalDisk, Survey};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// This node serves, and there is no other history to decide about.
    Nothing,
    /// This node serves. Its cluster adds the keys of the other histories, and records the choice.
    Keep,
    /// The cluster needs no recovery, and this node's data directory can stay.
    Start,
    /// The cluster needs no recovery, but this node must set its data aside and join again.
    Rejoin,
    /// This node becomes the only member of a new incarnation.
    Begin,
}

pub struct Plan {
    /// The position of the history in the survey.
    pub history: usize,
    pub action: Action,
    pub shortfalls: Vec<Shortfall>,
    pub cautions: Vec<Caution>,
    /// The other members that serve another history. They must be stopped first.
    pub must_stop: Vec<String>,
}

/// What the operator must do before a plan can be carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The members in [`Plan::must_stop`] must be stopped.
    OtherHistoryServes,
    /// This machine's node must be stopped.
    NodeRuns,
}

/// Orders histories, the best one first. Earlier fields weigh more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_of_other_cluster: bool,
    is_out_of_service: bool,
    is_drill: bool,
    is_undecided_copy: bool,
    is_superseded: bool,
    serving_members: Reverse<usize>,
    is_of_clone: bool,
    is_outlived: bool,
    is_behind_another: bool,
    /// Missing keys can be salvaged, but an operator must repeat each of these.
    lost_revocations: usize,
    missing_keys: usize,
    is_inexact: bool,
    time: Reverse<u64>,
}

impl Plan {
    /// Whether the operator must choose the history by its name. A confirmation is not enough.
    pub fn needs_choice(&self) -> bool {
        let changes_something = !matches!(self.action, Action::Nothing | Action::Start);
        changes_something && !(self.shortfalls.is_empty() && self.cautions.is_empty())
    }

    /// `is_running` says whether this machine's node runs.
    pub fn obstacle(&self, is_running: bool) -> Option<Obstacle> {
        match self.action {
            Action::Nothing | Action::Keep => None,
            _ if !self.must_stop.is_empty() => Some(Obstacle::OtherHistoryServes),
            Action::Start => None,
            Action::Rejoin | Action::Begin => is_running.then_some(Obstacle::NodeRuns),
        }
    }
}

impl Survey {
    /// Names the members on which the operator must run the command next, if this node serves.
    pub fn members_to_recover(&self, plan: &Plan) -> Vec<&str> {
        let members = self.nodes().filter(|(source, _)| source.kind == SourceKind::Member);
        members
            .filter(|(source, node)| !node.serves || plan.must_stop.contains(&source.location))
            .map(|(source, _)| source.location.as_str())
            .collect()
    }

    /// Returns the position of the best history among those that qualify.
    /// A command must not recommend it if it has [contenders](Self::contenders).
    pub fn propose(&self, qualifies: impl Fn(&History) -> bool) -> Option<usize> {
        let positions = (0..self.histories.len()).filter(|at| qualifies(&self.histories[*at]));
        positions.min_by_key(|position| self.rank(*position))
    }

    fn rank(&self, position: usize) -> Rank {
        let history = &self.histories[position];
        let view = history.view();
        let shortfalls = self.shortfalls(position);
        let others = || self.others(position).map(|(_, other)| other);
        Rank {
            is_of_other_cluster: view
                .cluster_id()
                .is_none_or(|cluster| !self.clusters_in_question().contains(&cluster)),
            is_out_of_service: !history.serves(),
            is_drill: view.lineage().is_drill() && !history.has_source(SourceKind::ThisNode),
            is_undecided_copy: others().any(|one| history.is_undecided_copy_beside(one)),
            is_superseded: others().any(|one| one.succeeds(history) || one.has_abandoned(history)),
            is_behind_another: others()
                .any(|one| one.continues(history) && !history.continues(one)),
            serving_members: Reverse(history.nodes().filter(|(_, node)| node.serves).count()),
            is_outlived: others()
                .any(|one| history.is_outlived_by(one) && !history.has_abandoned(one)),
            is_of_clone: others().any(|one| history.looks_like_clone_of(one)),
            lost_revocations: shortfalls.iter().map(|one| one.revocations.len()).sum(),
            missing_keys: shortfalls.iter().map(|one| one.keys.len()).sum(),
            is_inexact: !history.is_exact,
            time: Reverse(view.clock().0),
        }
    }

    /// A recovery salvages one history after another, so the stored keys of two of them can conflict.
    fn shortfalls_in_turn(&self, position: usize) -> Vec<Shortfall> {
        let ours = self.histories[position].view();
        let (mut expected, mut shortfalls) =
            (ours.stored_keys().clone(), self.shortfalls(position));
        for shortfall in &mut shortfalls {
            if shortfall.keys.iter().any(|loss| loss.missing_stored_keys > 0) {
                let theirs = self.histories[shortfall.other].view();
                shortfall.keys = ours.losses_after(&expected, theirs);
                for loss in shortfall.keys.iter().filter(|loss| loss.is_added_by_default()) {
                    ours.expect_salvage(&mut expected, theirs, loss);
                }
            }
        }
        shortfalls
    }

    pub fn plan(&self, position: usize) -> Plan {
        let mut plan = Plan {
            history: position,
            action: Action::Begin,
            shortfalls: self.shortfalls_in_turn(position),
            cautions: self.cautions(position),
            must_stop: Vec::new(),
        };
        let history = &self.histories[position];
        if serves_here(history) && history.view().lineage().is_drill() {
            // A drill replaces nothing, so the real cluster must not be stopped for it.
            return Plan { action: Action::Nothing, ..plan };
        }
        for (_, other) in self.histories.iter().enumerate().filter(|(at, _)| *at != position) {
            let members = other.sources.iter().filter(|one| one.kind == SourceKind::Member);
            plan.must_stop
                .extend(members.filter(|one| one.serves()).map(|one| one.location.clone()));
        }
        plan.action = self.action(&plan);
        plan
    }

    fn action(&self, plan: &Plan) -> Action {
        let history = &self.histories[plan.history];
        if serves_here(history) {
            let choice = self.choice_for(history.view());
            let is_decided = choice.replaced.is_empty() && choice.abandoned.is_empty();
            return if is_decided { Action::Nothing } else { Action::Keep };
        }
        if !history.serves() && !self.can_resume(plan) {
            return Action::Begin;
        }
        if self.fits_local_disk(history) { Action::Start } else { Action::Rejoin }
    }

    /// Whether Raft can go on with this history: a majority is intact, and has its last change.
    fn can_resume(&self, plan: &Plan) -> bool {
        let history = &self.histories[plan.history];
        // The cluster can add the keys of old data once it serves.
        let is_old_data = |shortfall: &Shortfall| {
            let other = &self.histories[shortfall.other];
            let is_dormant =
                other.nodes().next().is_none() && !other.has_source(SourceKind::Archive);
            is_dormant && !other.continues(history)
        };
        // A node that starts asks its archive and its members itself, perhaps with better credentials.
        let is_asked_at_start = |caution: &Caution| match caution {
            Caution::Unread(unread) => {
                matches!(unread.kind, SourceKind::Place | SourceKind::Member)
            }
            _ => false,
        };
        if !plan.shortfalls.iter().all(is_old_data) || !plan.cautions.iter().all(is_asked_at_start)
        {
            return false;
        }
        let mut intact: Vec<&NodeReport> = Vec::new();
        let mut latest = None;
        for other in self.histories.iter().filter(|other| history.continues(other)) {
            for (source, node) in other.nodes() {
                if source.incarnation != history.view().incarnation() {
                    continue;
                }
                // Such a node stops every member that it meets.
                if matches!(node.doubts.verdict, Some(DiskVerdict::Forked(_))) {
                    return false;
                }
                if !node.is_intact() {
                    continue;
                }
                intact.push(node);
                if source.reaches(history.view()) && latest.is_none_or(|(at, _)| at < source.index)
                {
                    latest = Some((source.index, node));
                }
            }
        }
        let Some((_, latest)) = latest else { return false };
        let voters = || latest.members.iter().filter(|member| member.is_voter);
        let connected = nodes_that_reach(latest, intact);
        let present = voters().filter(|voter| connected.iter().any(|node| node.id == voter.id));
        2 * present.count() > voters().count()
    }

    /// Whether this node can take part in the history with its data directory as it is.
    fn fits_local_disk(&self, history: &History) -> bool {
        let view = history.view();
        match self.local_disk {
            LocalDisk::Empty => true,
            LocalDisk::Unreadable => false,
            LocalDisk::Admitted(cluster, incarnation) => {
                Some(cluster) == view.cluster_id() && incarnation == view.incarnation()
            }
            LocalDisk::Read => {
                let Some(position) = self.local_history() else { return false };
                let Some(node) = self.local_node() else { return false };
                let local = &self.histories[position];
                let was_removed = history.nodes().any(|(_, other)| {
                    other.serves && other.members.iter().all(|member| member.id != node.id)
                });
                node.is_intact()
                    && !was_removed
                    && local.view().incarnation() == view.incarnation()
                    && history.continues(local)
            }
        }
    }
}

/// Returns `latest` and the nodes that know it as a member, directly or through one another.
/// A node that starts asks only the members that it knows, and gives no vote before they answer.
fn nodes_that_reach<'a>(
    latest: &'a NodeReport,
    mut others: Vec<&'a NodeReport>,
) -> Vec<&'a NodeReport> {
    let mut connected = vec![latest];
    loop {
        let is_connected = |id| connected.iter().any(|node| node.id == id);
        let knows_one = |node: &&NodeReport| node.members.iter().any(|one| is_connected(one.id));
        let Some(position) = others.iter().position(knows_one) else { return connected };
        connected.push(others.swap_remove(position));
    }
}

fn serves_here(history: &History) -> bool {
    history.sources.iter().any(|one| one.kind == SourceKind::ThisNode && one.serves())
}
