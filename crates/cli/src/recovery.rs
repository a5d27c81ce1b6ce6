//! `keystead cluster recover`, and what a restore shares with it: both begin a new incarnation.

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_audit::{AsText, Commit, Event, Operator, Parameters};
use keystead_config::Config;
use keystead_crypto::seal::{Seal, WrappedRootKey};
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_lifecycle::recovery::{RecoveredNode, RecoverySource};
use keystead_node::audit::open_audit;
use keystead_node::setup::{ensure_join_secret, local_member};
use keystead_server::admin::DataDirectoryLock;
use keystead_state::AUDIT_VERSION;
use keystead_types::UnixMillis;

use crate::output::print_line;
use crate::secret::{SecretArguments, confirm, eprint_line};
use crate::server::ConfigArguments;

/// How to open the root key where no node runs.
#[derive(Args)]
pub struct RootKeyArguments {
    #[command(flatten)]
    pub config: ConfigArguments,
    #[command(flatten)]
    pub secrets: SecretArguments,
}

/// Arguments of `keystead cluster recover`.
#[derive(Args)]
pub struct RecoverArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Go on with this node's state, although it was rolled back, has forked or has diverged.
    #[arg(long)]
    choose_this_state: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

/// Runs `keystead cluster recover`.
pub async fn recover(arguments: &RecoverArguments) -> Result<()> {
    let RecoverArguments { root_key_args: opening, choose_this_state, yes } = arguments;
    let config = opening.config.harden_and_load()?;
    let _hold = DataDirectoryLock::acquire(&config.data_dir)?;
    let format = boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?;
    let format = format.with_context(|| {
        format!(
            "{} does not belong to a cluster: there is nothing to recover",
            config.data_dir.display()
        )
    })?;
    let roots = &format.wrapped_root_keys;
    let seal = opening.secrets.open_seal(&config.seals, roots, format.cluster_id)?;
    let source = RecoverySource::from_data_dir(&config.data_dir, &format, &[seal])?;
    ensure_members_stopped(&config, &source).await?;
    if let Some(doubt) = source.doubt() {
        ensure!(
            *choose_this_state,
            "{doubt}; nothing was changed. Prefer a member without such a fault. To go on with \
             this state, add --choose-this-state"
        );
        eprint_line(&format!("You have chosen this state, although {doubt}."));
    }
    print_recovery_notice(&config, &source, "this node");
    eprint_line(
        "Continue only if the disks of a majority of the nodes are lost. Other nodes can join",
    );
    eprint_line(
        "again only with empty data directories. Keep theirs for `keystead cluster salvage`.",
    );
    for place in config.backups.iter().flat_map(|backups| &backups.archive_destinations) {
        eprint_line(&format!(
            "The archive in {place} may reach further: `keystead backup verify {place}` shows its end."
        ));
    }
    confirm(*yes, "Make this node the only member of the cluster?")?;
    recover_into_data_dir(&config, source, "RecoverCluster").await
}

pub async fn ensure_members_stopped(config: &Config, source: &RecoverySource) -> Result<()> {
    let living = source.live_members(&config.cluster.seeds).await;
    if living.is_empty() {
        return Ok(());
    }
    bail!(
        "members of this cluster are still running at {}; nothing was changed. If you can start a \
        majority, start it: the cluster then recovers by itself. Otherwise stop these members \
        first",
        living.join(", ")
    )
}

/// Prints the last log index of the recovered state, and which kinds of newer changes are lost.
pub fn print_recovery_notice(config: &Config, source: &RecoverySource, what: &str) {
    let view = source.view();
    let (index, clock) = (view.applied_index(), view.clock());
    eprint_line(&format!("The state of {what} ends at log index {index}, {clock}."));
    if source.committed_index() < index {
        let committed_index = source.committed_index();
        eprint_line(&format!("It is known to be acknowledged up to index {committed_index}."));
    }
    eprint_line("");
    let forgotten = [
        "Later revocations are lost: disabled keys, scheduled deletions, narrowed policies,",
        "revoked grants, deleted access keys and removed seals. Repeat them from the audit trails.",
        "All sessions end now. Keys that are pending deletion are kept for at least 7 days.",
        "Copy the audit directories of the other members into `inherited`, or searches lack their records.",
    ];
    forgotten.into_iter().for_each(eprint_line);
    if view.audit().checkpoint_key().is_none()
        && let Some(dir) = config.audit.directories(&config.data_dir).iter().find(|d| d.is_dir())
    {
        eprint_line(&format!(
            "This state has no key for the audit trail. If {} was signed, move it aside first.",
            dir.display()
        ));
    }
    eprint_line("");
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

pub async fn recover_into_data_dir(
    config: &Config,
    source: RecoverySource,
    operation: &'static str,
) -> Result<()> {
    let clock: UnixMillis = source.view().clock();
    let seals = usable_seals(config, source.view().wrapped_root_keys())?;
    ensure_join_secret(config)?;
    let mut event =
        Operator::this_process().admin_call_event(operation, keystead_region::clock::now());
    let parameters = Parameters::new().text_if_any("stateTime", &clock.to_string());
    event.set_parameters(parameters.count("stateIndex", source.view().applied_index()));
    (event.aws_region, event.commit) = (Some(AsText(config.region.clone())), Commit::Unreplicated);
    let is_replicated = source.view().cluster_version() >= AUDIT_VERSION;
    let RecoveredNode { node, incarnation, old_data_dir, left_to_do } = source.recover_into(
        &config.data_dir,
        local_member(config, None),
        &seals,
        Some(event.clone()),
    )?;
    if let Some(advice) = left_to_do {
        eprint_line(&advice);
    }
    if !is_replicated && let Err(error) = record_locally(config, event).await {
        eprint_line(&format!("This is not in the audit trail: {error:#}"));
    }
    print_line(&format!("{} continues from {clock} as node {node},", config.region))?;
    print_line(&format!(
        "in incarnation {incarnation}. Start it with `keystead server`; let new nodes join it."
    ))?;
    match old_data_dir {
        Some(folder) => print_line(&format!("Delete {} when everything works.", folder.display())),
        None => Ok(()),
    }
}

async fn record_locally(config: &Config, event: Event) -> Result<()> {
    let trail = open_audit(config)?;
    trail.record_operator(event).await?;
    Ok(trail.close().await?)
}
