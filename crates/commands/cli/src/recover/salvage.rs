//! `keystead cluster salvage`: compares the cluster with another of its histories, adds keys, and
//! repeats revocations.

use std::path::{Path, PathBuf};
use std::slice;

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_config::SYSTEM_CONFIG;
use keystead_recovery::procedures::Operator;
use keystead_recovery::procedures::salvage::{
    Selection, add_keys, named_histories, warn_of_stored_keys,
};
use keystead_recovery::{Survey, report};
use keystead_state_machine::salvage::{Loss, note_on_source, repeating_command, spare_options};
use keystead_state_machine::{Revocation, SALVAGE_VERSION};
use keystead_terminal::output::{self, OutputFormat, escape_controls, print_section};
use keystead_terminal::prompt::eprint_line;
use keystead_types::{CredentialId, KeyArn, KeyId};
use serde_json::{Value, json};

use crate::recover::local_machine::{self, LocalCluster, Terminal};
use crate::recover::new_incarnation::RootKeyArguments;
use crate::recover::revocations::{SourceRevocations, lasting_name};
use crate::recover::survey::{Access, Scope};

/// Arguments of `keystead cluster salvage`.
#[derive(Args)]
pub struct SalvageArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Backup file, archive, or data directory of a stopped node, of the same cluster.
    #[arg(value_name = "SOURCE")]
    source: PathBuf,
    /// Add all missing keys, key material and stored keys, except what may have been deleted on purpose.
    #[arg(long)]
    all: bool,
    /// Add this key or its missing material, even if it was deleted on purpose; may be repeated.
    #[arg(long = "key", alias = "key-id", value_name = "KEY", value_parser = parse_key_id)]
    keys: Vec<KeyId>,
    /// Revoke the credentials, users and persons that the source has revoked; --all does not imply this.
    #[arg(long)]
    repeat_revocations: bool,
    /// Leave this access key or KMIP certificate working, with all that it has created; may be repeated.
    #[arg(long, value_name = "ID")]
    spare: Vec<CredentialId>,
    /// Show the plan, and change nothing.
    #[arg(long, conflicts_with = "yes")]
    plan: bool,
    /// Do not compare the members, the archive and the scheduled backups, which may take long.
    #[arg(long)]
    source_only: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

impl SalvageArguments {
    fn selection(&self) -> Selection<'_> {
        Selection { takes_all: self.all, keys: &self.keys }
    }
}

pub async fn run(arguments: SalvageArguments) -> Result<()> {
    let config = arguments.root_key_args.config.harden_and_load()?;
    let mut cluster = LocalCluster::connect(&config).await?;
    let scope = Scope {
        reads_configured_places: !arguments.source_only,
        asks_members: !arguments.source_only,
        ..Scope::everything(Access::ReadOnly, slice::from_ref(&arguments.source))
    };
    let survey = Box::pin(local_machine::survey(&config, &arguments.root_key_args.secrets, scope))
        .await?
        .0
        .survey;
    let terminal = Terminal { is_confirmed: arguments.yes };
    let position = survey.local_history().filter(|position| survey.histories[*position].serves());
    let position = position.context("this node does not serve; run `keystead recover`")?;
    let own = &survey.histories[position];
    let ours = own.view();
    let others = named_histories(&survey, own)?;
    terminal.notify_all(&report::gaps(&survey));
    let losses_by_history = arguments.selection().find_losses(ours, &others);
    let losses = losses_by_history.concat();
    let chosen = arguments.selection().choose(&losses)?;
    let revocations = others.iter().flat_map(|other| ours.revocations_in(other.view()));
    let source = lasting_name(&arguments.source);
    let repeatable = SourceRevocations::find(source, own, &others, &arguments.spare)?;
    print_comparison(&arguments, &losses, &Vec::from_iter(revocations), &repeatable)?;
    for key in others.iter().flat_map(|other| ours.deletions_cancelled_in(other.view())) {
        eprint_line(&format!(
            "warning: key {key} is pending deletion here, but not in the source."
        ));
    }
    for other in &others {
        warn_of_stored_keys(ours, other.view(), &terminal);
    }
    mention_other_sources(&survey, position);
    let repeats = arguments.repeat_revocations && repeatable.count() > 0;
    if repeats {
        repeatable.explain_plan();
    }
    if arguments.plan {
        eprint_line("Nothing was changed.");
        mention_left_revocations(&arguments, &repeatable);
        return Ok(());
    }
    ensure!(
        chosen.is_empty() || ours.cluster_version() >= SALVAGE_VERSION,
        "this needs cluster version {SALVAGE_VERSION}: upgrade all members first"
    );
    let mut questions = Vec::new();
    if !chosen.is_empty() {
        questions.push(format!("Add {} of these to the cluster?", chosen.len()));
    }
    if repeats {
        let count = repeatable.count();
        questions
            .push(format!("Repeat {count} revocations? Revoked credentials never work again."));
    }
    if !questions.is_empty() {
        terminal.confirm(&questions.join(" "))?;
    }
    if chosen.is_empty() {
        let hint = match losses.iter().any(|loss| loss.obstacle.is_none()) {
            true => " Choose keys with --all or --key.",
            false => "",
        };
        eprint_line(&format!("Nothing was added.{hint}"));
    } else {
        // The advice comes first, so that an interruption cannot lose it.
        repeatable.advise(&mut cluster.client).await?;
        let mut expected = ours.stored_keys().clone();
        for (other, losses) in others.iter().zip(&losses_by_history) {
            let chosen =
                Vec::from_iter(losses.iter().filter(|loss| arguments.selection().includes(loss)));
            add_keys(&mut cluster, own, &mut expected, other, &chosen).await?;
        }
        let complete = chosen.iter().filter(|loss| loss.conflicting_stored_keys.is_empty()).count();
        let (added, left) = (chosen.len(), losses.len() - complete);
        eprint_line(&format!("Added: {added}. Still missing: {left}."));
        eprint_line(
            "Keys arrive disabled, unpublished and without grants. Repeat the revocations of keys, \
             grants and policies yourself.",
        );
    }
    mention_left_revocations(&arguments, &repeatable);
    if arguments.repeat_revocations {
        repeatable.repeat(&mut cluster.client).await?;
    }
    Ok(())
}

fn mention_left_revocations(arguments: &SalvageArguments, repeatable: &SourceRevocations<'_>) {
    if arguments.repeat_revocations || repeatable.count() == 0 {
        return;
    }
    let RootKeyArguments { config, secrets } = &arguments.root_key_args;
    let mut options = Vec::new();
    if config.path() != Path::new(SYSTEM_CONFIG) {
        options.extend(["--config".to_owned(), lasting_name(config.path())]);
    }
    for file in secrets.files() {
        options.extend(["--secret-file".to_owned(), lasting_name(file)]);
    }
    if arguments.source_only {
        options.push("--source-only".to_owned());
    }
    options.extend(spare_options(&arguments.spare));
    eprint_line(&format!(
        "warning: what the source has revoked may still work here. Revocations of credentials left: \
         {}.{} This command shows a plan, and repeats them:",
        repeatable.count(),
        note_on_source(repeatable.source())
    ));
    let command = repeating_command(repeatable.source(), &options);
    eprint_line(&format!("  {}", escape_controls(&command)));
}

fn parse_key_id(text: &str) -> Result<KeyId, String> {
    let by_arn = text.parse::<KeyArn>().map(|arn| arn.id).ok();
    by_arn.or_else(|| text.parse().ok()).ok_or_else(|| "it is not a key id or ARN".to_owned())
}

fn mention_other_sources(survey: &Survey, position: usize) {
    for shortfall in survey.shortfalls(position) {
        let other = &survey.histories[shortfall.other];
        if !other.is_named() {
            let source = escape_controls(&other.sources[0].to_string());
            eprint_line(&format!(
                "warning: {source} also has changes that the cluster lacks. `keystead recover` lists them."
            ));
        }
    }
}

fn print_comparison(
    arguments: &SalvageArguments,
    losses: &[Loss],
    revocations: &[Revocation],
    repeatable: &SourceRevocations<'_>,
) -> Result<()> {
    let loss_row = |loss: &Loss| {
        let deleted = "it may have been deleted on purpose, so only --key adds it";
        let note = loss.obstacle.map(|why| why.to_string());
        let note = note.or_else(|| loss.may_be_deleted.then(|| deleted.to_owned()));
        let has_conflicts = !loss.conflicting_stored_keys.is_empty();
        json!({
            "KeyId": loss.key.id.to_string(),
            "Account": loss.key.account.to_string(),
            "Missing": loss.what_is_missing(),
            "Materials": loss.missing_materials,
            "StoredKeys": loss.missing_stored_keys,
            "ConflictingStoredKeys": loss.conflicting_stored_keys,
            "Chosen": arguments.selection().includes(loss),
            "Note": note.or_else(|| has_conflicts.then(|| report::conflicting_stored_keys(loss))),
        })
    };
    let revocation_row =
        |one: &Revocation| json!({ "Kind": one.kind, "InSource": one.there, "Name": one.name });
    let losses: Vec<Value> = losses.iter().map(loss_row).collect();
    let revocations: Vec<Value> = revocations.iter().map(revocation_row).collect();
    if arguments.output == OutputFormat::Json {
        let mut object = json!({ "Missing": losses, "Revocations": revocations });
        object["RevocationPlan"] = repeatable.plan_as_json();
        return output::print_object(true, &object);
    }
    let columns = ["KeyId", "Account", "Missing", "Materials", "StoredKeys", "Chosen", "Note"];
    print_section("Missing in the cluster", &columns, &losses)?;
    print_section("Perhaps revoked in the source", &["Kind", "InSource", "Name"], &revocations)?;
    if arguments.repeat_revocations {
        repeatable.print_plan()?;
    }
    repeatable.print_spared()
}
