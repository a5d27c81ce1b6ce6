//! `keystead backup restore`: begins a new incarnation from an archive or a backup.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;
use keystead_backups::archive::find_archives;
use keystead_config::Config;
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_recovery::procedures::restore::{self, Guide, Options};
use keystead_recovery::{History, SourceKind};
use keystead_state_machine::View;
use keystead_terminal::output::{escape_controls, print_line, print_section};
use keystead_terminal::prompt::eprint_line;
use keystead_types::UnixMillis;
use serde_json::json;

use crate::recover::archive;
use crate::recover::local_machine::{self, Terminal};
use crate::recover::new_incarnation::RootKeyArguments;
use crate::recover::platform::{Chart, Step, lock_data_dir, machine};
use crate::recover::survey::{Access, Scope};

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
        bail!(
            "{} already belongs to a cluster; nothing was changed. A restore needs an empty data \
             directory, and `keystead recover --plan` compares this one with the backups",
            config.data_dir.display()
        );
    }
    let scope = Scope {
        reads_configured_places: !arguments.drill,
        // This command refuses to run beside any member, so it needs none of their states.
        asks_members: false,
        until: arguments.until,
        base: arguments.base.as_deref(),
        ..Scope::everything(Access::Exclusive, std::slice::from_ref(&arguments.file))
    };
    let (surveyed, mut this_machine) =
        Box::pin(local_machine::survey(&config, &arguments.root_key_args.secrets, scope)).await?;
    let options = Options {
        until: arguments.until,
        skips_damaged: arguments.skip_damaged,
        is_chosen: arguments.choose_this_state,
        is_drill: arguments.drill,
        replaces_original: arguments.replace_original,
    };
    let terminal = Terminal { is_confirmed: arguments.yes };
    let guide = TerminalGuide { config: &config, arguments };
    Box::pin(restore::run(surveyed, options, &mut this_machine, &terminal, &guide)).await?;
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

struct TerminalGuide<'a> {
    config: &'a Config,
    arguments: &'a RestoreArguments,
}

impl Guide for TerminalGuide<'_> {
    async fn mention_archive(&self, history: &History) {
        let backup = &history.sources[0];
        if Path::new(&backup.location) == self.arguments.file {
            return mention_archive_beside(self.config, &self.arguments.file).await;
        }
        eprint_line(&format!("The newest backup is {}.", escape_controls(&backup.location)));
        if history.has_source(SourceKind::Archive) {
            eprint_line("The archive ends before that backup.");
        }
    }

    fn print_left_out(&self, restored: &View, end: &View) -> Result<()> {
        let losses = restored.losses(end).into_iter().map(|loss| {
            let kept = restored.key(&loss.key.id).map_or(&[][..], |key| &key.materials);
            let materials = loss.key.materials.iter().filter(|material| {
                material.is_present()
                    && !kept.iter().any(|copy| copy.id == material.id && copy.is_present())
            });
            json!({
                "KeyId": loss.key.id.to_string(),
                "Account": loss.key.account.to_string(),
                "LeftOut": loss.what_is_missing(),
                "StoredKeys": loss.missing_stored_keys,
                "Materials": Vec::from_iter(materials.map(|material| material.id.to_string())),
            })
        });
        let columns = ["KeyId", "Account", "LeftOut", "StoredKeys", "Materials"];
        print_section(
            "Keys and key material that are left out",
            &columns,
            &Vec::from_iter(losses),
        )?;
        let revocations = restored
            .revocations_in(end)
            .into_iter()
            .filter(|revocation| !revocation.ends_only_sessions());
        let revocations = revocations.map(|revocation| {
            json!({ "Kind": revocation.kind, "Later": revocation.there, "Name": revocation.name })
        });
        print_section(
            "Revocations that are left out",
            &["Kind", "Later", "Name"],
            &Vec::from_iter(revocations),
        )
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
