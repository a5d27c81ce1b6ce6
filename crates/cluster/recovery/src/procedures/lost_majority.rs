//! `keystead cluster recover`: goes on with the history of this node, as far as any source has it.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use keystead_raft::offline::Doubts;
use keystead_raft::{DiskVerdict, RolledBack};
use keystead_state_machine::proto::IncarnationCause;

use super::environment::{Machine, Operator};
use super::new_incarnation::{Decision, ensure_members_stopped};
use super::state_choice::ensure_nothing_is_dropped;
use super::survey::Surveyed;
use crate::report;
use crate::source::SourceKind;
use crate::survey::Survey;

#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// `--choose-this-state`
    pub is_chosen: bool,
    /// `--replace-original`
    pub replaces_original: bool,
}

pub async fn run(
    surveyed: Surveyed,
    options: Options,
    machine: &mut impl Machine,
    operator: &impl Operator,
) -> Result<()> {
    let survey = &surveyed.survey;
    let Some(local) = survey.local_history() else {
        match survey.unread.iter().find(|unread| unread.kind == SourceKind::ThisNode) {
            Some(unread) => bail!("{unread}"),
            None => {
                bail!("this node has no state of its cluster: there is nothing to recover from")
            }
        }
    };
    ensure_members_stopped(machine, &survey.histories[local].state).await?;
    operator.notify_all(&report::gaps(survey));
    if let Some(doubt) = survey.local_node().and_then(|node| describe(&node.doubts)) {
        ensure!(
            options.is_chosen,
            "{doubt}; nothing was changed. Run `keystead recover`, which compares all sources. To go \
             on with this state, add --choose-this-state"
        );
        operator.notify(&format!("You have chosen this state, although {doubt}."));
    }
    let position = if options.is_chosen { local } else { continuation(survey, local) };
    ensure_nothing_is_dropped(survey, position, options.is_chosen, false, operator)?;
    let history = &survey.histories[position];
    if position != local {
        let source = &history.sources[0];
        operator.notify(&format!("The recovery includes the later changes of {source}."));
    }
    let decision = Decision {
        state: history.state.clone(),
        cause: IncarnationCause::Recovery,
        salvage_from: Vec::new(),
        may_lack_records: true,
        running: match options.replaces_original {
            true => BTreeSet::new(),
            false => surveyed.running_timelines(history.view(), machine.now(), operator).await,
        },
    };
    let new = decision.prepare(surveyed.survey, machine, operator)?;
    operator.notify("Continue only if the disks of a majority of the nodes are lost.");
    operator.confirm("Make this node the only member of the cluster?")?;
    machine.begin(new).await
}

/// Returns the history that has this node's state and the most changes after it, in its incarnation.
fn continuation(survey: &Survey, local: usize) -> usize {
    let own = &survey.histories[local];
    let best = survey.propose(|other| {
        other.is_exact
            && other.view().incarnation() == own.view().incarnation()
            && other.continues(own)
    });
    best.unwrap_or(local)
}

/// Says what the node had recorded against its own state.
fn describe(doubts: &Doubts) -> Option<String> {
    Some(match &doubts.verdict {
        Some(DiskVerdict::RolledBack(RolledBack { acknowledged, present })) => {
            format!(
                "the disk of this node was rolled back from log entry {acknowledged} to {present}"
            )
        }
        Some(DiskVerdict::Forked(fork)) if fork.is_archive => {
            format!("the archive in {} has changes that this node lacks", fork.witness)
        }
        Some(DiskVerdict::Forked(_)) => {
            "the members have different histories, and the other one may \
            have keys and revocations that this node lacks"
                .to_owned()
        }
        None => {
            let index = doubts.diverged_at?;
            format!("the state of this node differs from the majority's since log entry {index}")
        }
    })
}
