//! `keystead backup restore`: begins a new incarnation from an archive or a backup.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use keystead_lifecycle::recovery::RecoverySource;
use keystead_state_machine::View;
use keystead_state_machine::proto::IncarnationCause;
use keystead_types::UnixMillis;

use super::environment::{Machine, Operator};
use super::new_incarnation::{Decision, ensure_members_stopped};
use super::salvage::warn_of_stored_keys;
use super::state_choice::ensure_nothing_is_dropped;
use super::survey::Surveyed;
use crate::caution::Caution;
use crate::history::History;
use crate::report;
use crate::source::{Problem, SourceKind};
use crate::survey::Survey;

#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// `--until`
    pub until: Option<UnixMillis>,
    /// `--skip-damaged`
    pub skips_damaged: bool,
    /// `--choose-this-state`
    pub is_chosen: bool,
    /// `--drill`
    pub is_drill: bool,
    /// `--replace-original`
    pub replaces_original: bool,
}

/// The parts of the output that need files or tables.
pub trait Guide {
    /// Says why a backup is taken where there is an archive, too.
    fn mention_archive(&self, history: &History) -> impl Future<Output = ()>;

    /// Lists the keys and the revocations that `end` has, and `restored` lacks.
    fn print_left_out(&self, restored: &View, end: &View) -> Result<()>;
}

pub async fn run(
    surveyed: Surveyed,
    options: Options,
    machine: &mut impl Machine,
    operator: &impl Operator,
    guide: &impl Guide,
) -> Result<()> {
    let survey = &surveyed.survey;
    let position = named_history(survey, operator)?;
    let history = &survey.histories[position];
    if !options.is_drill {
        ensure_members_stopped(machine, &history.state).await?;
    }
    if history.sources[0].kind == SourceKind::Backup {
        guide.mention_archive(history).await;
    }
    let state = match options.until {
        Some(until) => earlier_state(survey, position, until, options, operator, guide)?,
        None => {
            ensure_whole(survey, position, options, operator)?;
            history.state.clone()
        }
    };
    if !options.is_chosen {
        // What is refused even for a copy needs no wait for the original's answer.
        ensure_nothing_is_dropped(survey, position, false, true, operator)?;
    }
    let running = match options.is_drill || options.replaces_original {
        true => BTreeSet::new(),
        false => surveyed.running_timelines(state.view(), machine.now(), operator).await,
    };
    let is_copy = options.is_drill || survey.has_running_original(state.view(), &running);
    ensure_nothing_is_dropped(survey, position, options.is_chosen, is_copy, operator)?;
    let cause = if options.is_drill {
        IncarnationCause::Drill
    } else if state.view().applied_index() < history.view().applied_index() {
        IncarnationCause::EarlierTime
    } else {
        IncarnationCause::Restore
    };
    let may_lack_records = options.skips_damaged;
    let decision = Decision { state, cause, salvage_from: Vec::new(), may_lack_records, running };
    let new = decision.prepare(surveyed.survey, machine, operator)?;
    if !is_copy {
        operator.notify("The original cluster must be permanently gone. For a test, add --drill.");
    }
    operator.confirm("Restore it?")?;
    machine.begin(new).await
}

/// Returns the position of the best history among those that the operator's source has.
fn named_history(survey: &Survey, operator: &impl Operator) -> Result<usize> {
    let Some(position) = survey.propose(History::is_named) else {
        let unread = survey.unread.iter().filter(|unread| unread.is_named);
        let causes = Vec::from_iter(unread.map(ToString::to_string));
        if causes.is_empty() {
            operator.notify_all(&report::gaps(survey));
            bail!("the source has no state that can be read; nothing was changed");
        }
        bail!("{}", causes.join("; "));
    };
    operator.notify_all(&report::gaps(survey));
    if survey.clusters_in_question().len() > 1 {
        operator.notify_all(&report::histories(survey));
        bail!("the source is of several clusters; nothing was changed. Name one archive or backup");
    }
    Ok(position)
}

/// Refuses if the source has later changes that cannot be read, unless the operator skips them.
fn ensure_whole(
    survey: &Survey,
    position: usize,
    options: Options,
    operator: &impl Operator,
) -> Result<()> {
    let mut is_whole = survey.histories[position].is_exact;
    for caution in survey.cautions(position) {
        let Caution::Unread(unread) = caution else { continue };
        if !unread.is_named {
            continue;
        }
        is_whole = false;
        match unread.problem {
            Problem::Locked(_) if !options.skips_damaged => {
                bail!("{unread}; nothing was changed. Repeat the command with such a seal")
            }
            Problem::NoAnswer(_) => bail!("{unread}; nothing was changed"),
            _ => {}
        }
    }
    if is_whole {
        return Ok(());
    }
    ensure!(
        options.skips_damaged,
        "the source is damaged; nothing was changed. Bring these files from another copy or from cold \
         storage, or run `keystead recover`, which reads all storage locations. Otherwise --skip-damaged goes on \
         without them, and --until stops before them"
    );
    operator.notify("warning: keys and revocations that only the skipped files had are lost.");
    Ok(())
}

/// Returns the state that a history had at a time, and lists what that leaves out.
fn earlier_state(
    survey: &Survey,
    position: usize,
    until: UnixMillis,
    options: Options,
    operator: &impl Operator,
    guide: &impl Guide,
) -> Result<RecoverySource> {
    let history = &survey.histories[position];
    // A damaged archive is a history of its own beside a backup that continues it.
    let related = survey.histories.iter().filter(|other| history.continues(other));
    let sources = related.flat_map(|history| &history.sources);
    let states = sources.filter_map(|source| source.earlier_state.as_ref());
    // An earlier incarnation counts only until its successor began. Retention may have removed the
    // successor's files of that time.
    let was_current = |view: &View| {
        let origins = &history.view().lineage().ancestry().origins;
        let successor = origins.iter().find(|origin| origin.parent == view.incarnation().0);
        view.incarnation() == history.view().incarnation()
            || successor.is_some_and(|origin| until.0 < origin.began_ms)
    };
    let latest = states
        .filter(|earlier| was_current(earlier.state.view()))
        .max_by_key(|earlier| (earlier.state.view().applied_index(), earlier.is_complete));
    let earlier = latest.with_context(|| {
        format!(
            "the archive begins after {until}; nothing was changed. For the time before an earlier \
             restore, name the folder archive-… of that time"
        )
    })?;
    let view = earlier.state.view();
    guide.print_left_out(view, history.view())?;
    for key in view.deletions_cancelled_in(history.view()) {
        operator.notify(&format!(
            "warning: key {key} is pending deletion again: the cancellation is left out."
        ));
    }
    warn_of_stored_keys(view, history.view(), operator);
    if !history.is_exact {
        operator.notify("warning: these lists lack what was in the files that cannot be read.");
    }
    if !earlier.is_complete {
        ensure_whole(survey, position, options, operator)?;
        ensure!(
            options.skips_damaged,
            "the archive is damaged before {until}; nothing was changed. --skip-damaged goes on \
             without the damaged files"
        );
    }
    Ok(earlier.state.clone())
}
