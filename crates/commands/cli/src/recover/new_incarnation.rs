//! Writes a new incarnation to this machine: its seals, its data directory and its audit trail.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_audit::{ArchivedRecords, AsText, Commit, Event, Operator, Parameters};
use keystead_config::Config;
use keystead_crypto::seal::{Seal, WrappedRootKey, file};
use keystead_install::install::installed_seal;
use keystead_install::packaged_service::{CONFIG_DIR, is_run_by_install};
use keystead_install::{ConfigArguments, SecretArguments};
use keystead_lifecycle::recovery::{Beginning, RecoveredNode};
use keystead_node::audit::open_audit;
use keystead_node::setup::{ensure_join_secret, local_member};
use keystead_recovery::procedures::NewIncarnation;
use keystead_state_machine::proto::IncarnationCause;
use keystead_state_machine::{AUDIT_VERSION, View};
use keystead_terminal::output::{print_json_result, print_line};
use keystead_terminal::prompt::eprint_line;
use serde_json::json;

use crate::recover::seal_advice::advice_after_recovery;

/// How to open the root key where no node runs.
#[derive(Args)]
pub struct RootKeyArguments {
    #[command(flatten)]
    pub config: ConfigArguments,
    #[command(flatten)]
    pub secrets: SecretArguments,
}

/// Refuses a seal of an old kit, and warns if the operator's secrets will not unseal the node.
pub fn check_seals<'a>(
    config: &Config,
    view: &View,
    mut opened: impl Iterator<Item = &'a Seal>,
) -> Result<()> {
    check_seal_of_kit(config, view)?;
    let roots = view.wrapped_root_keys();
    let is_known = |seal: &Seal| roots.iter().any(|root| seal.matches(root));
    if opened.all(|seal| seal.kind().is_manual() && !is_known(seal)) {
        eprint_line(&format!(
            "warning: the seal that you gave is newer than this state, and will not unseal the node. \
                 You need an automatic seal in the configuration, or one of that time: {}.",
            Vec::from_iter(roots.iter().map(|root| &*root.seal_id)).join(", ")
        ));
    }
    Ok(())
}

pub async fn begin(config: &Config, new: NewIncarnation) -> Result<()> {
    let NewIncarnation { state, beginning, records } = new;
    let cause = beginning.cause;
    let clock = state.view().clock();
    let index = state.view().applied_index();
    let seals = usable_seals(config, state.view().wrapped_root_keys())?;
    let seal_advice = match cause {
        // The advice would be to remove a seal that the real cluster needs.
        IncarnationCause::Drill => Vec::new(),
        _ => advice_after_recovery(config, state.view().wrapped_root_keys(), &seals),
    };
    ensure_join_secret(config)?;
    let event = audit_event(config, state.view(), cause);
    let is_replicated = state.view().cluster_version() >= AUDIT_VERSION;
    let beginning = Beginning { event: Some(event.clone()), ..beginning };
    let RecoveredNode { node, incarnation, salvaged_keys, old_data_dir, left_to_do } =
        state.recover_into(&config.data_dir, local_member(config, None), &seals, beginning)?;
    left_to_do.iter().chain(&seal_advice).for_each(|advice| eprint_line(advice));
    if !is_replicated && let Err(error) = record_locally(config, event).await {
        eprint_line(&format!("This is not in the audit trail: {error:#}"));
    }
    print_line(&format!("{} continues from {clock} as node {node},", config.region))?;
    print_line(&format!("in timeline {incarnation}."))?;
    if !salvaged_keys.is_empty() {
        print_line(&format!("Keys added from other histories: {}.", salvaged_keys.len()))?;
    }
    if let Some(folder) = &old_data_dir {
        print_line(&format!(
            "Delete {} when everything works, and `keystead cluster salvage` finds nothing in it.",
            folder.display()
        ))?;
    }
    restore_records(config, records).await.context(
        "the state is restored and the node can start, but its audit trail lacks archived records. \
             `keystead recover` shows the next steps. The records stay in the archive",
    )?;
    print_json_result(&json!({
        "Region": config.region.to_string(),
        "NodeId": node.to_string(),
        "Incarnation": incarnation.to_string(),
        "Index": index,
        "Time": clock.to_string(),
        "OldDataDirectory": old_data_dir.map(|folder| folder.display().to_string()),
    }))
}

/// A restore adds the configured seals, and an old kit may bring one that was removed as stolen.
fn check_seal_of_kit(config: &Config, view: &View) -> Result<()> {
    let Some(seal) = installed_seal(Path::new(CONFIG_DIR)) else { return Ok(()) };
    let mut configured = config.seals.files.iter().filter_map(|path| file::open_source(path));
    let is_configured = configured.any(|source| source.id() == seal.id);
    if !is_configured || !seal.may_be_removed(view.wrapped_root_keys(), view.clock()) {
        return Ok(());
    }
    let cause = format!(
        "the kit's seal file {} does not open this state, and may have been removed on purpose",
        seal.id
    );
    ensure!(
        !is_run_by_install(),
        "{cause}; nothing was restored. Run `keystead cluster prepare NEW-DIR --kit \
         recovery-kit.txt --replace seal-file`. Then, on each new machine, run `sudo rm \
         /etc/keystead/seal.key /etc/keystead/join.secret` and install its new folder"
    );
    // A member may go back to a time before its seal was added.
    eprint_line(&format!("warning: {cause}. If you go on, it opens the cluster again."));
    Ok(())
}

fn audit_event(config: &Config, view: &View, cause: IncarnationCause) -> Event {
    let operation = match cause {
        IncarnationCause::Recovery => "RecoverCluster",
        _ => "RestoreBackup",
    };
    let mut event =
        Operator::this_process().admin_call_event(operation, keystead_region::clock::now());
    let parameters = Parameters::new().text_if_any("stateTime", &view.clock().to_string());
    event.set_parameters(parameters.count("stateIndex", view.applied_index()));
    event.aws_region = Some(AsText(config.region.clone()));
    event.commit = Commit::Unreplicated;
    event
}

/// The later records are still in the state, and the node writes them when it starts.
async fn restore_records(config: &Config, records: Vec<(ArchivedRecords, u64)>) -> Result<()> {
    if records.is_empty() {
        return Ok(());
    }
    let trail = open_audit(config)?;
    for (records, through) in records {
        if records.failure().is_none() {
            records.add_to(&trail, through)?;
        }
    }
    Ok(trail.close().await?)
}

/// Opens the configured seals, and creates those that do not exist yet. Skips a seal that fails,
/// because its HSM or KMS may have been lost together with the cluster. Fails if all seals do.
fn usable_seals(config: &Config, roots: &[WrappedRootKey]) -> Result<Vec<Seal>> {
    let mut seals = Vec::new();
    let mut failures = Vec::new();
    for opened in config.seals.open_or_create(roots, true) {
        match opened {
            Ok(seal) => {
                if !roots.iter().any(|root| seal.matches(root)) {
                    let id = seal.id();
                    eprint_line(&format!("Seal {id} of this configuration opens it from now on."));
                }
                seals.push(seal);
            }
            Err(error) => failures.push(error),
        }
    }
    if seals.is_empty()
        && let Some(error) = failures.pop()
    {
        return Err(error)
            .context("cannot use any seal of this configuration; set another seal.path");
    }
    for error in failures {
        eprint_line(&format!("The cluster goes on without a seal of its configuration: {error}"));
    }
    Ok(seals)
}

async fn record_locally(config: &Config, event: Event) -> Result<()> {
    let trail = open_audit(config)?;
    trail.record_operator(event).await?;
    Ok(trail.close().await?)
}
