//! What `recover`, `cluster recover` and `backup restore` share: they begin a new incarnation.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_audit::{ArchivedRecords, AsText, Commit, Event, Operator, Parameters};
use keystead_config::Config;
use keystead_crypto::seal::{Seal, WrappedRootKey, file};
use keystead_install::install::installed_seal;
use keystead_install::packaged_service::{CONFIG_DIR, is_run_by_install};
use keystead_install::{ConfigArguments, SecretArguments};
use keystead_lifecycle::recovery::{Beginning, RecoveredNode, RecoverySource};
use keystead_node::audit::open_audit;
use keystead_node::setup::{ensure_join_secret, local_member};
use keystead_recovery::Survey;
use keystead_state_machine::proto::{ChooseHistory, IncarnationCause};
use keystead_state_machine::{AUDIT_VERSION, View};
use keystead_terminal::output::{escape_controls, print_json_result, print_line};
use keystead_terminal::prompt::eprint_line;
use keystead_types::Incarnation;
use serde_json::json;

use crate::recover::ending_tokens;
use crate::recover::seal_advice::advice_after_recovery;
use crate::recover::survey::Surveyed;

/// How to open the root key where no node runs.
#[derive(Args)]
pub struct RootKeyArguments {
    #[command(flatten)]
    pub config: ConfigArguments,
    #[command(flatten)]
    pub secrets: SecretArguments,
}

pub struct NewIncarnation {
    pub state: RecoverySource,
    pub cause: IncarnationCause,
    pub salvage_from: Vec<RecoverySource>,
    /// Whether to go on if there is no room for the audit records of the archive.
    pub may_lack_records: bool,
    /// The incarnations that still write to their archives. The new one does not replace them.
    pub running: BTreeSet<Incarnation>,
}

/// A new incarnation that only waits for the operator's confirmation.
pub struct Prepared {
    new: NewIncarnation,
    choice: ChooseHistory,
    records: Vec<(ArchivedRecords, u64)>,
}

/// Refuses if a member runs whose state the survey lacks. It may serve, or have later changes.
pub async fn ensure_members_stopped(surveyed: &Surveyed<'_>, state: &RecoverySource) -> Result<()> {
    let living = state.live_members(&surveyed.unheard_addresses).await;
    if living.is_empty() {
        return Ok(());
    }
    bail!(
        "members of this cluster are still running at {}; nothing was changed. If you can start a \
        majority, start it: the cluster then recovers by itself. Otherwise run `keystead recover` \
        here, which compares their states. A member that does not give its state must be upgraded, or \
        stopped and a copy of its data directory named with --from",
        living.join(", ")
    )
}

impl NewIncarnation {
    /// Tells the operator what to expect, and frees the other states of the survey.
    pub fn prepare(self, config: &Config, surveyed: Surveyed<'_>) -> Result<Prepared> {
        let Surveyed { mut survey, root_keys, .. } = surveyed;
        let view = self.state.view();
        check_seal_of_kit(config, view)?;
        let records = survey.take_records(view);
        if let Some(error) = records.iter().find_map(|(records, _)| records.failure()) {
            let dir = config.data_dir.display();
            let cause = format!("cannot keep the archive's audit records in {dir}: {error}");
            ensure!(
                self.may_lack_records,
                "{cause}; nothing was changed. `keystead backup restore --skip-damaged` and \
                 `keystead recover --choose` go on without them"
            );
            eprint_line(&format!("warning: {cause}."));
        }
        let roots = view.wrapped_root_keys();
        let is_known = |seal: &Seal| roots.iter().any(|root| seal.matches(root));
        if root_keys.seals().all(|seal| seal.kind().is_manual() && !is_known(seal)) {
            eprint_line(&format!(
                "warning: the seal that you gave is newer than this state, and will not unseal the node. \
                 You need an automatic seal in the configuration, or one of that time: {}.",
                Vec::from_iter(roots.iter().map(|root| &*root.seal_id)).join(", ")
            ));
        }
        print_notice(config, &survey, view);
        if let Some(original) = survey.outlasting_original(view) {
            eprint_line(&escape_controls(&format!(
                "warning: this state's timeline has replaced {original}, which went on until {}. If this \
                 state comes from a test, name that archive in `keystead backup restore` instead.",
                original.time
            )));
        }
        if self.cause != IncarnationCause::Drill {
            ending_tokens::describe(view).iter().for_each(|line| eprint_line(line));
        }
        warn_of_running(&survey, view, &self.running);
        let choice = match self.cause {
            IncarnationCause::Drill => ChooseHistory::default(),
            _ => survey.choice_sparing(view, &self.running),
        };
        Ok(Prepared { new: self, choice, records })
    }
}

impl Prepared {
    pub async fn begin(self, config: &Config) -> Result<()> {
        let Self { new: NewIncarnation { state, cause, salvage_from, .. }, choice, records } = self;
        let (clock, index) = (state.view().clock(), state.view().applied_index());
        let seals = usable_seals(config, state.view().wrapped_root_keys())?;
        let seal_advice = match cause {
            // The advice would be to remove a seal that the real cluster needs.
            IncarnationCause::Drill => Vec::new(),
            _ => advice_after_recovery(config, state.view().wrapped_root_keys(), &seals),
        };
        ensure_join_secret(config)?;
        let event = audit_event(config, state.view(), cause);
        let is_replicated = state.view().cluster_version() >= AUDIT_VERSION;
        let beginning = Beginning { cause, choice, salvage_from, event: Some(event.clone()) };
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
}

/// A restore adds the configured seals, and an old kit may bring one that was removed as stolen.
fn check_seal_of_kit(config: &Config, view: &View) -> Result<()> {
    let Some(seal) = installed_seal(Path::new(CONFIG_DIR)) else { return Ok(()) };
    let mut configured = config.seals.files.iter().filter_map(|path| file::open_source(path));
    let is_configured = configured.any(|one| one.id() == seal.id);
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

fn print_notice(config: &Config, survey: &Survey, view: &View) {
    eprint_line(&format!(
        "The state ends at log index {}, {}.",
        view.applied_index(),
        view.clock()
    ));
    if survey.is_end_of_archive(view) {
        eprint_line(
            "The archive has no later change. A running cluster writes there once a minute: if it ran \
             for over two minutes after that time, the end of the archive is missing.",
        );
    } else {
        eprint_line(
            "If the cluster made later changes, they are lost, and so are later revocations: disabled \
             keys, narrowed policies, revoked grants, deleted access keys, removed KMIP \
             certificates, revoked credentials and persons, and removed seals. Repeat them from the \
             audit trails. If a later backup turns up, `keystead cluster salvage FILE \
             --repeat-revocations` repeats those of credentials.",
        );
    }
    eprint_line(
        "All sessions end now, and so do transit tokens. Keys that are pending deletion are kept \
         for at least 7 days.",
    );
    eprint_line(
        "Copy the audit directories of lost members into `inherited`, or searches lack their records.",
    );
    if view.audit().checkpoint_key().is_none()
        && let Some(dir) = config.audit.directories(&config.data_dir).iter().find(|d| d.is_dir())
    {
        eprint_line(&format!(
            "This state has no key for the audit trail. If {} was signed, move it aside first.",
            dir.display()
        ));
    }
}

fn warn_of_running(survey: &Survey, view: &View, running: &BTreeSet<Incarnation>) {
    if running.is_empty() {
        return;
    }
    for timeline in running {
        eprint_line(&format!(
            "warning: timeline {timeline} still writes to its archive, so it is not replaced, and \
             can go on serving."
        ));
    }
    if survey.has_running_original(view, running) {
        eprint_line("This node becomes an undecided copy. For a test, use --drill instead.");
    }
    eprint_line(
        "Both clusters will alert until you run `keystead recover` on the one that shall go on, and \
         choose its history. With --replace-original, this command decides for the new cluster.",
    );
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
    let (mut seals, mut failures) = (Vec::new(), Vec::new());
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
