//! The reasons to distrust a history, beyond what the other histories show that it lacks.

use std::fmt;

use keystead_raft::{DiskVerdict, RolledBack};
use keystead_state_machine::View;
use keystead_types::Incarnation;

use crate::descent::has_older_root_key;
use crate::history::History;
use crate::source::{Claim, NodeReport, Problem, Source, SourceKind, Unread};
use crate::survey::Survey;

/// The end of an idle cluster's archive may be so much older than a backup that has no more changes.
const ARCHIVE_IDLE_MS: u64 = 120_000;

/// With any of these, only the operator's choice takes the history.
#[derive(Debug, Clone)]
pub enum Caution {
    SeveralClusters,
    /// Damaged files were skipped, or the state is of a member that has diverged.
    Inexact,
    /// A source that exists may have later changes.
    Unread(Unread),
    /// A node knows that there were changes which no source has.
    KnownLoss(String),
    /// The history of this name was written at the same time.
    Rival(String),
    /// This history was restored beside the one of this name, and has not replaced it.
    IsCopy(String),
    /// The history of this name was restored beside this one, and has not replaced it.
    HasCopy(String),
    /// The history of this name was meant to serve in place of this one.
    Superseded(String),
    /// This machine belongs to an earlier incarnation, and no member of this one answers.
    MayServeElsewhere(Incarnation),
    /// The history of this name serves.
    OtherServes(String),
    /// The history of this name has replaced the root key, which therefore proves nothing.
    OlderRootKey(String),
    /// This node is a drill, and would take the place of the real cluster.
    EndsDrill,
}

impl Survey {
    pub fn cautions(&self, position: usize) -> Vec<Caution> {
        let history = &self.histories[position];
        let mut found = Vec::new();
        if self.clusters_in_question().iter().any(|one| Some(*one) != history.view().cluster_id()) {
            found.push(Caution::SeveralClusters);
        }
        if !history.is_exact {
            found.push(Caution::Inexact);
        }
        let unread = self.unread.iter().filter(|unread| may_have_more(unread, history));
        found.extend(unread.cloned().map(Caution::Unread));
        if !history.serves() {
            let loss =
                self.nodes().find_map(|(source, node)| self.known_loss(history, source, node));
            found.extend(loss.map(Caution::KnownLoss));
        }
        let has_own_node =
            history.nodes().any(|(source, _)| source.incarnation == history.view().incarnation());
        for (at, other) in self.others(position) {
            if other.succeeds(history) {
                found.push(Caution::Superseded(self.name_of(at)));
            } else if other.serves() {
                found.push(Caution::OtherServes(self.name_of(at)));
            } else if history.rivals(other) && !history.has_abandoned(other) {
                found.push(Caution::Rival(self.name_of(at)));
            }
            // A cluster that serves would replace the copy without asking whether it runs.
            let matters = || history.serves() || !other.is_unused_copy_of(history);
            if history.is_undecided_copy_beside(other) {
                found.push(Caution::IsCopy(self.name_of(at)));
            } else if other.is_undecided_copy_beside(history) && matters() {
                found.push(Caution::HasCopy(self.name_of(at)));
            }
            if has_older_root_key(history.view(), other.view())
                && !history.has_source(SourceKind::ThisNode)
            {
                found.push(Caution::OlderRootKey(self.name_of(at)));
            }
        }
        let ancestry = history.view().lineage().ancestry();
        let is_replaced = |source: &Source| ancestry.replacement_of(source.incarnation).is_some();
        if !has_own_node && self.nodes().any(|(source, _)| is_replaced(source)) {
            found.push(Caution::MayServeElsewhere(history.view().incarnation()));
        }
        if let Some(local) = self.local_history().filter(|local| *local != position)
            && self.histories[local].view().lineage().is_drill()
        {
            found.push(Caution::EndsDrill);
        }
        found
    }

    /// Says what a node has recorded about changes that `history` may lack.
    fn known_loss(&self, history: &History, source: &Source, node: &NodeReport) -> Option<String> {
        let view = history.view();
        if source.incarnation != view.incarnation() {
            return None;
        }
        match &node.doubts.verdict {
            Some(DiskVerdict::RolledBack(RolledBack { acknowledged, .. })) => {
                let end = view.applied_index();
                (*acknowledged > end).then(|| {
                    format!(
                        "{source} was rolled back from log entry {acknowledged}, and this history \
                         ends at {end}"
                    )
                })
            }
            Some(DiskVerdict::Forked(fork)) if fork.is_archive => source.reaches(view).then(|| {
                format!(
                    "{source} has found changes that it lacks in the archive in {}",
                    fork.witness
                )
            }),
            Some(DiskVerdict::Forked(_)) => {
                let has_answered = |id| self.nodes().any(|(_, other)| other.id == id);
                let silent = node.members.iter().find(|member| !has_answered(member.id))?;
                Some(format!(
                    "the members have different histories, and {} does not answer. If it still has \
                     its disk, start it",
                    silent.name
                ))
            }
            None => {
                let is_only_source =
                    history.sources.iter().filter(|one| one.reaches(view)).count() == 1;
                (node.doubts.has_lost_data && source.reaches(view) && is_only_source)
                    .then(|| format!("{source} has lost the end of its log, or has damaged files"))
            }
        }
    }
}

/// A source that does not answer at all is only named: that is what a lost source does.
fn may_have_more(unread: &Unread, history: &History) -> bool {
    let mut archives = history.sources.iter().filter(|source| source.kind == SourceKind::Archive);
    let is_up_to_date = history.serves() || archives.any(|archive| archive.reaches(history.view()));
    let Some(claim) = unread.claim else {
        return match unread.problem {
            Problem::Missing(_) | Problem::NoAnswer(_) => unread.is_named,
            Problem::Withheld(_) => !history.serves(),
            Problem::Locked(_) => unread.kind != SourceKind::OldData || unread.is_named,
            Problem::Unusable(_) if unread.kind == SourceKind::Place => !history.serves(),
            Problem::Unusable(_) => unread.kind == SourceKind::ThisNode || unread.is_named,
            Problem::Damaged(_) if unread.kind == SourceKind::ThisNode => !is_up_to_date,
            Problem::Damaged(_) => unread.is_named,
        };
    };
    if Some(claim.cluster) != history.view().cluster_id() {
        return false;
    }
    match claim.index {
        Some(index) => !is_past(history.view(), claim, index),
        None if unread.kind == SourceKind::Archive => {
            let ancestry = history.view().lineage().ancestry();
            !history.serves() && ancestry.replacement_of(claim.incarnation).is_none()
        }
        None => {
            let delay = if is_up_to_date { ARCHIVE_IDLE_MS } else { 0 };
            !history.serves() && claim.time > history.view().clock().plus(delay)
        }
    }
}

/// Whether a state has got beyond a log index of some incarnation, or has knowingly left it behind.
fn is_past(view: &View, claim: Claim, index: u64) -> bool {
    if claim.incarnation == view.incarnation() {
        return index <= view.applied_index();
    }
    match view.lineage().ancestry().replacement_of(claim.incarnation) {
        Some(replaced) => index <= replaced.last_index,
        None => index < view.applied_index() && claim.time <= view.clock(),
    }
}

impl fmt::Display for Caution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SeveralClusters => write!(f, "the sources are of several clusters"),
            Self::Inexact => write!(
                f,
                "its state is not exact, because files of the archive were left out or its member \
                 has diverged"
            ),
            Self::Unread(unread) => write!(f, "later changes may exist, because {unread}"),
            Self::KnownLoss(evidence) => f.write_str(evidence),
            Self::Rival(other) => write!(
                f,
                "history {other} was written beside it, so one of the two is of a drill or a clone \
                 of the cluster"
            ),
            Self::IsCopy(other) => write!(
                f,
                "it is a copy that was restored while its original ran, and has not replaced history \
                 {other}"
            ),
            Self::HasCopy(other) => write!(
                f,
                "history {other} is a copy that was restored while its original ran, and clients \
                 may have used it"
            ),
            Self::Superseded(other) => write!(f, "history {other} was begun to replace it"),
            Self::MayServeElsewhere(incarnation) => write!(
                f,
                "its timeline {incarnation} has replaced that of the nodes here, and may serve elsewhere. \
                 If it does, choose nothing here: leave this node stopped, or name the members that \
                 serve in cluster.seeds and repeat this command. If it was only a test restore, choose the \
                 history of the nodes here instead"
            ),
            Self::OlderRootKey(other) => {
                write!(f, "it is under a root key that history {other} has replaced")
            }
            Self::EndsDrill => write!(
                f,
                "this node is a drill, and would become a part of the real cluster or replace it. \
                 For another drill, empty the data directory and add --drill"
            ),
            Self::OtherServes(other) => write!(f, "history {other} serves"),
        }
    }
}
