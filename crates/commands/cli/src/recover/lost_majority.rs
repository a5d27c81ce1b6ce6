//! `keystead cluster recover`: goes on with the history of this node, as far as any source has it.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use clap::Args;
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_raft::offline::Doubts;
use keystead_raft::{DiskVerdict, RolledBack};
use keystead_recovery::{SourceKind, Survey};
use keystead_state_machine::proto::IncarnationCause;
use keystead_terminal::output::{escape_controls, print_line};
use keystead_terminal::prompt::{confirm, eprint_line};

use crate::recover::new_incarnation::{NewIncarnation, RootKeyArguments, ensure_members_stopped};
use crate::recover::platform::{Chart, Step, lock_data_dir, machine};
use crate::recover::state_choice::{ensure_nothing_is_dropped, eprint_lines};
use crate::recover::survey::{self, Access, Scope, report};

/// Arguments of `keystead cluster recover`.
#[derive(Args)]
pub struct RecoverArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Go on with this node's state, although it was rolled back, has forked or has diverged, or other
    /// sources have more.
    #[arg(long)]
    choose_this_state: bool,
    /// Replace the original cluster even if it still writes to its archive.
    #[arg(long)]
    replace_original: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

pub async fn run(arguments: &RecoverArguments) -> Result<()> {
    let RecoverArguments { root_key_args: opening, choose_this_state, replace_original, yes } =
        arguments;
    let config = opening.config.harden_and_load()?;
    let _hold = lock_data_dir(&config)?;
    ensure!(
        boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?.is_some(),
        "{} does not belong to a cluster: there is nothing to recover. `keystead recover` also \
         searches the members, the archive and the backups",
        config.data_dir.display()
    );
    // This command refuses to run beside any member, so it needs none of their states.
    let scope = Scope { asks_members: false, ..Scope::everything(Access::Exclusive, &[]) };
    let surveyed = Box::pin(survey::take(&config, &opening.secrets, scope)).await?;
    let survey = &surveyed.survey;
    let Some(local) = survey.local_history() else {
        match survey.unread.iter().find(|unread| unread.kind == SourceKind::ThisNode) {
            Some(unread) => bail!("{unread}"),
            None => {
                bail!("this node has no state of its cluster: there is nothing to recover from")
            }
        }
    };
    ensure_members_stopped(&surveyed, &survey.histories[local].state).await?;
    eprint_lines(&report::gaps(survey));
    if let Some(doubt) = survey.local_node().and_then(|node| describe(&node.doubts)) {
        ensure!(
            *choose_this_state,
            "{doubt}; nothing was changed. Run `keystead recover`, which compares all sources. To go \
             on with this state, add --choose-this-state"
        );
        eprint_line(&format!("You have chosen this state, although {doubt}."));
    }
    let position = if *choose_this_state { local } else { continuation(survey, local) };
    ensure_nothing_is_dropped(survey, position, *choose_this_state, false)?;
    let history = &survey.histories[position];
    if position != local {
        let source = escape_controls(&history.sources[0].to_string());
        eprint_line(&format!("The recovery includes the later changes of {source}."));
    }
    let new = NewIncarnation {
        state: history.state.clone(),
        cause: IncarnationCause::Recovery,
        salvage_from: Vec::new(),
        may_lack_records: true,
        running: match *replace_original {
            true => BTreeSet::new(),
            false => surveyed.running_timelines(history.view()).await,
        },
    };
    let prepared = new.prepare(&config, surveyed)?;
    eprint_line("Continue only if the disks of a majority of the nodes are lost.");
    confirm(*yes, "Make this node the only member of the cluster?")?;
    prepared.begin(&config).await?;
    if let Some(chart) = Chart::detect(&config) {
        let lines = Step::list(&chart.after_beginning(false));
        return lines.iter().try_for_each(|line| print_line(line));
    }
    print_line(&machine::start_node(&config))?;
    machine::add_members(&config).iter().try_for_each(|step| print_line(step))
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
