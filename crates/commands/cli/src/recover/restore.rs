//! `keystead backup restore`: begins a new incarnation from an archive or a backup.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_backups::archive::find_archives;
use keystead_config::Config;
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_lifecycle::recovery::RecoverySource;
use keystead_recovery::{Caution, History, Problem, SourceKind, Survey};
use keystead_state_machine::View;
use keystead_state_machine::proto::IncarnationCause;
use keystead_terminal::output::{escape_controls, print_line, print_section};
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::UnixMillis;
use serde_json::json;

use crate::recover::archive;
use crate::recover::new_incarnation::{NewIncarnation, RootKeyArguments, ensure_members_stopped};
use crate::recover::platform::{Chart, Step, lock_data_dir, machine};
use crate::recover::state_choice::{ensure_nothing_is_dropped, eprint_lines};
use crate::recover::survey::{self, Access, Scope, report};

/// Arguments of `keystead backup restore`.
#[derive(Args)]
pub struct RestoreArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Backup file or s3://BUCKET/KEY; of a directory or a prefix, the archive or else the newest
    /// scheduled backup.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Leave out the archive's changes after this time, such as 2026-12-24T18:00:00Z, and list them first.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<UnixMillis>,
    /// Go on without the files of the archive that are missing, altered or foreign.
    #[arg(long)]
    skip_damaged: bool,
    /// Backup file to which the archive is applied if its own base backup is lost.
    #[arg(long, value_name = "FILE")]
    base: Option<PathBuf>,
    /// Go on with this state, although other sources have more.
    #[arg(long)]
    choose_this_state: bool,
    /// Restore as a drill, which writes to no storage location and replaces no cluster.
    #[arg(long)]
    drill: bool,
    /// Replace the original cluster even if it still writes to its archive.
    #[arg(long, conflicts_with = "drill")]
    replace_original: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

fn parse_time(text: &str) -> Result<UnixMillis> {
    text.parse().ok().context("expected a date, a time and a zone, such as 2026-12-24T18:00:00Z")
}

pub async fn run(arguments: &RestoreArguments) -> Result<()> {
    let config = arguments.root_key_args.config.harden_and_load()?;
    fs::create_dir_all(&config.data_dir)?;
    let _hold = lock_data_dir(&config)?;
    if boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?.is_some() {
        bail!("{} already belongs to a cluster; nothing was changed", config.data_dir.display());
    }
    let scope = Scope {
        reads_configured_places: !arguments.drill,
        // This command refuses to run beside any member, so it needs none of their states.
        asks_members: false,
        until: arguments.until,
        base: arguments.base.as_deref(),
        ..Scope::everything(Access::Exclusive, std::slice::from_ref(&arguments.file))
    };
    let surveyed = Box::pin(survey::take(&config, &arguments.root_key_args.secrets, scope)).await?;
    let survey = &surveyed.survey;
    let position = named_history(survey)?;
    let history = &survey.histories[position];
    if !arguments.drill {
        ensure_members_stopped(&surveyed, &history.state).await?;
    }
    if history.sources[0].kind == SourceKind::Backup {
        mention_archive(&config, arguments, history).await;
    }
    let state = match arguments.until {
        Some(until) => earlier_state(arguments, survey, position, until)?,
        None => {
            ensure_whole(arguments, survey, position)?;
            history.state.clone()
        }
    };
    if !arguments.choose_this_state {
        // What is refused even for a copy needs no wait for the original's answer.
        ensure_nothing_is_dropped(survey, position, false, true)?;
    }
    let running = match arguments.drill || arguments.replace_original {
        true => BTreeSet::new(),
        false => surveyed.running_timelines(state.view()).await,
    };
    let is_copy = arguments.drill || survey.has_running_original(state.view(), &running);
    ensure_nothing_is_dropped(survey, position, arguments.choose_this_state, is_copy)?;
    let cause = if arguments.drill {
        IncarnationCause::Drill
    } else if state.view().applied_index() < history.view().applied_index() {
        IncarnationCause::EarlierTime
    } else {
        IncarnationCause::Restore
    };
    let may_lack_records = arguments.skip_damaged;
    let new = NewIncarnation { state, cause, salvage_from: Vec::new(), may_lack_records, running };
    let prepared = new.prepare(&config, surveyed)?;
    if !is_copy {
        eprint_line("The original cluster must be gone for good. For a test, add --drill.");
    }
    confirm(arguments.yes, "Restore it?")?;
    prepared.begin(&config).await?;
    if let Some(chart) = Chart::detect(&config) {
        let lines = Step::list(&chart.after_beginning(arguments.drill));
        return lines.iter().try_for_each(|line| print_line(line));
    }
    print_line(&machine::start_node(&config))?;
    if !arguments.drill && !config.cluster.seeds.is_empty() {
        machine::add_members(&config).iter().try_for_each(|step| print_line(step))?;
    }
    Ok(())
}

/// Returns the position of the best history among those that the operator's source has.
fn named_history(survey: &Survey) -> Result<usize> {
    let Some(position) = survey.propose(History::is_named) else {
        let unread = survey.unread.iter().filter(|unread| unread.is_named);
        let causes = Vec::from_iter(unread.map(ToString::to_string));
        if causes.is_empty() {
            eprint_lines(&report::gaps(survey));
            bail!("the source has no state that can be read; nothing was changed");
        }
        bail!("{}", causes.join("; "));
    };
    eprint_lines(&report::gaps(survey));
    if survey.clusters_in_question().len() > 1 {
        eprint_lines(&report::histories(survey));
        bail!("the source is of several clusters; nothing was changed. Name one archive or backup");
    }
    Ok(position)
}

/// Refuses if the source has later changes that cannot be read, unless the operator skips them.
fn ensure_whole(arguments: &RestoreArguments, survey: &Survey, position: usize) -> Result<()> {
    let mut is_whole = survey.histories[position].is_exact;
    for caution in survey.cautions(position) {
        let Caution::Unread(unread) = caution else { continue };
        if !unread.is_named {
            continue;
        }
        is_whole = false;
        match unread.problem {
            Problem::Locked(_) if !arguments.skip_damaged => {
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
        arguments.skip_damaged,
        "the source is damaged; nothing was changed. Bring these files from another copy or from cold \
         storage, or run `keystead recover`, which reads all storage locations. Otherwise --skip-damaged goes on \
         without them, and --until stops before them"
    );
    eprint_line("warning: keys and revocations that only the skipped files had are lost.");
    Ok(())
}

/// Returns the state that a history had at a time, and lists what that leaves out.
fn earlier_state(
    arguments: &RestoreArguments,
    survey: &Survey,
    position: usize,
    until: UnixMillis,
) -> Result<RecoverySource> {
    let history = &survey.histories[position];
    // A damaged archive is a history of its own beside a backup that continues it.
    let related = survey.histories.iter().filter(|other| history.continues(other));
    let states = related.flat_map(|one| &one.sources).filter_map(|one| one.earlier_state.as_ref());
    // An earlier incarnation counts only until its successor began. Retention may have removed the
    // successor's files of that time.
    let was_current = |view: &View| {
        let origins = &history.view().lineage().ancestry().origins;
        let successor = origins.iter().find(|origin| origin.parent == view.incarnation().0);
        view.incarnation() == history.view().incarnation()
            || successor.is_some_and(|origin| until.0 < origin.began_ms)
    };
    let latest = states
        .filter(|one| was_current(one.state.view()))
        .max_by_key(|one| (one.state.view().applied_index(), one.is_complete));
    let earlier = latest.with_context(|| {
        format!(
            "the archive begins after {until}; nothing was changed. For the time before an earlier \
             restore, name the folder archive-… of that time"
        )
    })?;
    let view = earlier.state.view();
    print_left_out(view, history.view())?;
    for key in view.deletions_cancelled_in(history.view()) {
        eprint_line(&format!(
            "warning: key {key} is pending deletion again: the cancellation is left out."
        ));
    }
    crate::recover::salvage::warn_of_stored_keys(view, history.view());
    if !history.is_exact {
        eprint_line("warning: these lists lack what was in the files that cannot be read.");
    }
    if !earlier.is_complete {
        ensure_whole(arguments, survey, position)?;
        ensure!(
            arguments.skip_damaged,
            "the archive is damaged before {until}; nothing was changed. --skip-damaged goes on \
             without the damaged files"
        );
    }
    Ok(earlier.state.clone())
}

/// Says why a backup is taken where there is an archive, too.
async fn mention_archive(config: &Config, arguments: &RestoreArguments, history: &History) {
    let backup = &history.sources[0];
    if Path::new(&backup.location) == arguments.file {
        return mention_archive_beside(config, &arguments.file).await;
    }
    eprint_line(&format!("The newest backup is {}.", escape_controls(&backup.location)));
    if history.has_source(SourceKind::Archive) {
        eprint_line("The archive ends before that backup.");
    }
}

/// This is only a hint, so a place that cannot be listed is no error.
async fn mention_archive_beside(config: &Config, backup: &Path) {
    let Some(Ok(place)) = backup.parent().map(|parent| archive::parse_place(config, parent)) else {
        return;
    };
    if find_archives(place.storage(), &config.region, false)
        .await
        .is_ok_and(|found| !found.is_empty())
    {
        eprint_line(&format!(
            "warning: {place} also has an archive. Name that storage location to get the changes after this backup."
        ));
    }
}

fn print_left_out(restored: &View, end: &View) -> Result<()> {
    let losses = restored.losses(end).into_iter().map(|loss| {
        let own = restored.key(&loss.key.id).map_or(&[][..], |key| &key.materials);
        let materials = loss.key.materials.iter().filter(|one| {
            one.is_present() && !own.iter().any(|own| own.id == one.id && own.is_present())
        });
        json!({
            "KeyId": loss.key.id.to_string(),
            "Account": loss.key.account.to_string(),
            "LeftOut": loss.what_is_missing(),
            "StoredKeys": loss.missing_stored_keys,
            "Materials": Vec::from_iter(materials.map(|one| one.id.to_string())),
        })
    });
    let columns = ["KeyId", "Account", "LeftOut", "StoredKeys", "Materials"];
    print_section("Keys and key material that are left out", &columns, &Vec::from_iter(losses))?;
    let revocations =
        restored.revocations_in(end).into_iter().filter(|one| !one.ends_only_sessions());
    let revocations =
        revocations.map(|one| json!({ "Kind": one.kind, "Later": one.there, "Name": one.name }));
    print_section(
        "Revocations that are left out",
        &["Kind", "Later", "Name"],
        &Vec::from_iter(revocations),
    )
}
