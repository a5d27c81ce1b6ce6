//! `keystead cluster salvage`: compares the cluster with another of its histories, and adds keys.

use std::fs::File;
use std::io::Cursor;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::slice;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::{CreateBackupRequest, SalvageKeyRequest};
use keystead_backups::archive::ReadOptions;
use keystead_backups::backup_search::find_archive;
use keystead_config::Config;
use keystead_crypto::seal::{self, Seal, WrappedRootKey};
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::recovery::{RecoverySource, inspect};
use keystead_lifecycle::salvage::Salvage;
use keystead_server::admin::AdminSocket;
use keystead_state::salvage::Loss;
use keystead_state::{Revocation, SALVAGE_VERSION};
use keystead_types::{ClusterId, KeyArn, KeyId};
use serde_json::{Value, json};

use crate::archive;
use crate::output::{self, OutputFormat, print_section};
use crate::recovery::RootKeyArguments;
use crate::secret::{confirm, eprint_line};

/// Arguments of `keystead cluster salvage`.
#[derive(Args)]
pub struct SalvageArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Backup file, archive, or data directory of a stopped node, of the same cluster.
    #[arg(value_name = "SOURCE")]
    source: PathBuf,
    /// Add all missing keys and key material, except what may have been deleted on purpose.
    #[arg(long)]
    all: bool,
    /// Add this key or its missing material, even if it was deleted on purpose; may be repeated.
    #[arg(long = "key-id", value_name = "KEY", value_parser = parse_key_id)]
    keys: Vec<KeyId>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

pub async fn run(arguments: SalvageArguments) -> Result<()> {
    let config = arguments.root_key_args.config.harden_and_load()?;
    let socket = config.data_dir.join(AdminSocket::FILE_NAME);
    let mut client = AdminClient::connect_local(&socket).await?;
    let salvage = open_both(&arguments, &config, &mut client).await?;
    let (ours, theirs) = salvage.views();
    let losses = ours.losses(theirs);
    let chosen = choose(&arguments, &losses)?;
    print_comparison(&arguments, &losses, &ours.revocations_in(theirs))?;
    for key in ours.deletions_cancelled_in(theirs) {
        eprint_line(&format!(
            "warning: key {key} is pending deletion here, but not in the source."
        ));
    }
    if chosen.is_empty() {
        let hint = if losses.is_empty() { "" } else { " Choose keys with --all or --key-id." };
        eprint_line(&format!("Nothing was added.{hint}"));
        return Ok(());
    }
    ensure!(
        ours.cluster_version() >= SALVAGE_VERSION,
        "this needs cluster version {SALVAGE_VERSION}: upgrade all members first"
    );
    let requests = chosen.iter().map(|loss| salvage.seal_request(&loss.key));
    let requests: Vec<_> = requests.collect::<Result<_, _>>().context("nothing was changed")?;
    confirm(arguments.yes, &format!("Add {} of these to the cluster?", chosen.len()))?;
    let source = arguments.source.display().to_string();
    for (added, (loss, sealed_key)) in chosen.iter().zip(requests).enumerate() {
        let request =
            SalvageKeyRequest { region: String::new(), sealed_key, source: source.clone() };
        let answer = client.root_of_trust().salvage_key(request).await.into_message();
        answer.with_context(|| {
            format!("add key {}, after {added} others; repeat the command to go on", loss.key.id)
        })?;
    }
    let (added, left) = (chosen.len(), losses.len() - chosen.len());
    eprint_line(&format!("Added: {added}. Still missing: {left}."));
    eprint_line("Keys arrive disabled and without grants. Repeat the revocations yourself.");
    Ok(())
}

fn parse_key_id(text: &str) -> Result<KeyId, String> {
    let by_arn = text.parse::<KeyArn>().map(|arn| arn.id).ok();
    by_arn.or_else(|| text.parse().ok()).ok_or_else(|| "it is not a key id or ARN".to_owned())
}

/// Reads the cluster's state from a new backup, and the other one from its source.
async fn open_both(
    arguments: &SalvageArguments,
    config: &Config,
    client: &mut AdminClient,
) -> Result<Salvage> {
    let request = CreateBackupRequest::default();
    let mut parts = client.root_of_trust().create_backup(request).await.into_message()?;
    let mut bytes = Vec::new();
    while let Some(part) = AdminClient::next_message(&mut parts).await? {
        bytes.extend_from_slice(&part.data);
    }
    let backup = Backup::open(Cursor::new(bytes))?;
    let (secrets, cluster) = (&arguments.root_key_args.secrets, backup.info().cluster);
    let own = secrets.open_seal(&config.seals, &backup.info().wrapped_root_keys, cluster)?;
    let ours = RecoverySource::from_backup(backup, slice::from_ref(&own))?;
    if let Some(theirs) = open_archive(arguments, config, cluster).await? {
        return Ok(Salvage::new(ours, theirs)?);
    }
    let find_seal = |roots: &[WrappedRootKey], found: ClusterId| {
        ensure!(found == cluster, "it is of cluster {found}, and this is cluster {cluster}");
        match seal::unseal(slice::from_ref(&own), roots, cluster) {
            Ok(_) => Ok(own),
            Err(_) => secrets.open_seal(&config.seals, roots, cluster),
        }
    };
    let theirs = open_source(&arguments.source, find_seal);
    let theirs = theirs.with_context(|| format!("read {}", arguments.source.display()))?;
    Ok(Salvage::new(ours, theirs)?)
}

async fn open_archive(
    arguments: &SalvageArguments,
    config: &Config,
    cluster: ClusterId,
) -> Result<Option<RecoverySource>> {
    if arguments.source.join(DATABASE_DIR).exists() {
        return Ok(None);
    }
    let place = archive::parse_place(config, &arguments.source)?;
    let found =
        find_archive(&place, &config.region).await.with_context(|| format!("read {place}"))?;
    let Some(found) = found else {
        ensure!(place.s3().is_none(), "{place} has no archive of {}", config.region);
        return Ok(None);
    };
    let other = found.folder.id.cluster;
    ensure!(other == cluster, "the archive is of cluster {other}, and this is cluster {cluster}");
    let opened =
        archive::read(&found, (config, &arguments.root_key_args.secrets), ReadOptions::default())
            .await?;
    if !opened.restored.replayed.findings.is_empty() {
        eprint_line("warning: the archive is damaged, so the lists may have gaps.");
    }
    Ok(Some(RecoverySource::from_archive(opened.end, 0, &opened.keyring)?))
}

fn open_source(
    path: &Path,
    find_seal: impl FnOnce(&[WrappedRootKey], ClusterId) -> Result<Seal>,
) -> Result<RecoverySource> {
    if !path.is_dir() {
        let backup = Backup::open(File::open(path)?)?;
        let seal = find_seal(&backup.info().wrapped_root_keys, backup.info().cluster)?;
        return Ok(RecoverySource::from_backup(backup, &[seal])?);
    }
    let is_running = UnixStream::connect(path.join(AdminSocket::FILE_NAME)).is_ok();
    ensure!(!is_running, "a node runs on it: stop it first");
    let (node, doubts) = inspect(path)?
        .context("it is not the data directory of a node; name one, an archive or a backup file")?;
    if doubts.has_lost_data {
        eprint_line("warning: the source has lost the end of its log, so the lists may have gaps.");
    }
    let seal = find_seal(&node.wrapped_root_keys, node.cluster_id)?;
    Ok(RecoverySource::from_copy_of_data_dir(path, &node, &[seal])?)
}

fn choose<'l>(arguments: &SalvageArguments, losses: &'l [Loss]) -> Result<Vec<&'l Loss>> {
    for id in &arguments.keys {
        match losses.iter().find(|loss| loss.key.id == *id).map(|loss| loss.obstacle) {
            None => {
                bail!("the source has nothing of key {id} that is missing; nothing was changed")
            }
            Some(Some(why)) => bail!("key {id} cannot be added: {why}; nothing was changed"),
            Some(None) => {}
        }
    }
    Ok(losses.iter().filter(|loss| is_chosen(arguments, loss)).collect())
}

fn is_chosen(arguments: &SalvageArguments, loss: &Loss) -> bool {
    loss.obstacle.is_none()
        && (arguments.keys.contains(&loss.key.id) || (arguments.all && !loss.may_be_deleted))
}

fn print_comparison(
    arguments: &SalvageArguments,
    losses: &[Loss],
    revocations: &[Revocation],
) -> Result<()> {
    let loss_row = |loss: &Loss| {
        let deleted = "it may have been deleted on purpose, so only --key-id adds it";
        let note = loss.obstacle.map(|why| why.to_string());
        json!({
            "KeyId": loss.key.id.to_string(),
            "Account": loss.key.account.to_string(),
            "Missing": if loss.is_whole_key { "key" } else { "material" },
            "Materials": loss.missing_materials,
            "Chosen": is_chosen(arguments, loss),
            "Note": note.or_else(|| loss.may_be_deleted.then(|| deleted.to_owned())),
        })
    };
    let revocation_row =
        |one: &Revocation| json!({ "Kind": one.kind, "InSource": one.there, "Name": one.name });
    let losses: Vec<Value> = losses.iter().map(loss_row).collect();
    let revocations: Vec<Value> = revocations.iter().map(revocation_row).collect();
    if arguments.output == OutputFormat::Json {
        return output::print_object(
            true,
            &json!({ "Missing": losses, "Revocations": revocations }),
        );
    }
    let columns = ["KeyId", "Account", "Missing", "Materials", "Chosen", "Note"];
    print_section("Missing in the cluster", &columns, &losses)?;
    print_section("Perhaps revoked in the source", &["Kind", "InSource", "Name"], &revocations)
}
