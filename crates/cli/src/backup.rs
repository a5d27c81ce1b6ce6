//! `keystead backup` and `keystead cluster recover`: backups and disaster recovery.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, IsTerminal, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use keystead_admin_api::client::{AdminClient, IntoMessage, ResponseStream};
use keystead_admin_api::proto;
use keystead_audit::{AsText, Commit, Event, Operator, Parameters};
use keystead_config::Config;
use keystead_crypto::seal::{Seal, WrappedRootKey};
use keystead_lifecycle::backup::{Backup, CopyDestination};
use keystead_lifecycle::backup_search::{FoundBackup, find_backup};
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_lifecycle::recovery::{RecoveredNode, RecoverySource};
use keystead_lifecycle::restore_check;
use keystead_node::audit::open_audit;
use keystead_node::setup::{ensure_join_secret, local_member};
use keystead_server::admin::DataDirectoryLock;
use keystead_server::reinterpreted_statements;
use keystead_state::AUDIT_VERSION;
use keystead_types::{UnixMillis, lower_hex};
use serde_json::json;

use crate::arguments::{RegionArguments, ShowRegionArguments};
use crate::output::print_section;
use crate::output::{self, OutputFormat, print_line};
use crate::report::{REINTERPRETED_COLUMNS, REINTERPRETED_HEADING, reinterpreted_row};
use crate::secret::{SecretArguments, confirm, eprint_line};
use crate::server::ConfigArguments;

/// The timeout of a test restore. The node makes no other backup while one runs.
const TEST_RESTORE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The number of bytes between two progress messages.
const PROGRESS_STEP_BYTES: u64 = 64 << 20;

/// `keystead backup`
#[derive(Subcommand)]
pub enum BackupCommand {
    /// Write an encrypted, consistent backup of a Region to a file.
    Create {
        #[command(flatten)]
        region: RegionArguments,
        /// Backup file to create; it must not exist. `-` is standard output.
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Back up the state as this node has it, even if it has diverged or has no quorum. It may lack
        /// recent changes.
        #[arg(long)]
        local: bool,
    },
    /// List the records in which two backups of a cluster differ.
    Compare {
        #[command(flatten)]
        root_key_args: RootKeyArguments,
        /// First backup file.
        #[arg(value_name = "FIRST")]
        first: PathBuf,
        /// Second backup file.
        #[arg(value_name = "SECOND")]
        second: PathBuf,
        /// Output format.
        #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
        output: OutputFormat,
    },
    /// Read a whole backup, verify it and show its contents.
    Verify(ReadBackupArguments),
    /// Show the status of scheduled backups.
    Schedule(ShowRegionArguments),
    /// List policies in a backup that this version evaluates differently from the first release.
    ///
    /// Run it before an upgrade: who relied on what such a policy did may be locked out.
    CheckPolicies(ReadBackupArguments),
    /// Test a backup by restoring it to a temporary directory; nodes do this with scheduled backups
    /// automatically.
    Rehearse {
        #[command(flatten)]
        config: ConfigArguments,
        /// Backup file.
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
    /// Restore a backup into an empty data directory.
    Restore {
        #[command(flatten)]
        root_key_args: RootKeyArguments,
        /// Backup file or s3://BUCKET/KEY; of a directory or a prefix, the newest scheduled backup.
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// How to open the root key where no node runs.
#[derive(Args)]
pub struct RootKeyArguments {
    #[command(flatten)]
    config: ConfigArguments,
    #[command(flatten)]
    secrets: SecretArguments,
}

/// Arguments of a command that reads one backup.
#[derive(Args)]
pub struct ReadBackupArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Backup file.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// Arguments of `keystead cluster recover`.
#[derive(Args)]
pub struct RecoverArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

pub async fn run(command: BackupCommand) -> Result<()> {
    match command {
        BackupCommand::Create { region, file, local } => create(&region, &file, local).await,
        BackupCommand::Compare { root_key_args: opening, first, second, output } => {
            compare(&opening, [&first, &second], output)
        }
        BackupCommand::Verify(arguments) => verify(&arguments),
        BackupCommand::CheckPolicies(arguments) => check_policies(&arguments),
        BackupCommand::Restore { root_key_args: opening, file, yes } => {
            restore(&opening, &file, yes).await
        }
        BackupCommand::Schedule(arguments) => show_schedule(arguments).await,
        BackupCommand::Rehearse { config, file } => run_test_restore(&config, &file).await,
    }
}

async fn create(region: &RegionArguments, path: &Path, local: bool) -> Result<()> {
    let is_stdout = path == Path::new("-");
    if is_stdout && io::stdout().is_terminal() {
        bail!(
            "a terminal would alter the backup; redirect the output, and use no `kubectl exec -t`"
        );
    }
    if !is_stdout && path.exists() {
        bail!("{} exists already; nothing was written", path.display());
    }
    let mut client = region.connect().await?;
    let request = proto::CreateBackupRequest { region: region.region_name(), local };
    let parts = client.root_of_trust().create_backup(request).await.into_message()?;
    if is_stdout {
        let bytes = write_parts(parts, &mut io::stdout()).await.context("write the backup")?;
        eprint_line(&format!("The backup has {bytes} bytes."));
        return Ok(());
    }
    let draft = path.with_added_extension("part");
    let written = write_file(parts, &draft).await;
    if written.is_err() {
        // If the file cannot be removed, its `.part` extension marks it as incomplete.
        let _ = fs::remove_file(&draft);
    }
    let bytes = written.with_context(|| format!("write {}", path.display()))?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let placed = fs::rename(&draft, path)
        .and_then(|()| File::open(folder.unwrap_or(Path::new(".")))?.sync_all());
    placed.with_context(|| format!("write {}", path.display()))?;
    let about = open_backup(path)?.info().clone();
    let (index, clock) = (about.index, about.clock);
    print_line(&format!("{}: {bytes} bytes, log index {index}, {clock}", path.display()))
}

async fn write_file(parts: ResponseStream<proto::BackupPart>, path: &Path) -> Result<u64> {
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(path)?;
    let bytes = write_parts(parts, &mut file).await?;
    file.sync_all()?;
    Ok(bytes)
}

/// Writes a streamed backup and reports progress. Returns the number of bytes.
async fn write_parts(
    mut parts: ResponseStream<proto::BackupPart>,
    output: &mut impl Write,
) -> Result<u64> {
    let mut bytes = 0u64;
    while let Some(part) = AdminClient::next_message(&mut parts).await? {
        output.write_all(&part.data)?;
        let before = bytes;
        bytes += part.data.len() as u64;
        if before / PROGRESS_STEP_BYTES != bytes / PROGRESS_STEP_BYTES {
            eprint_line(&format!("{} MiB", bytes >> 20));
        }
    }
    output.flush()?;
    Ok(bytes)
}

async fn show_schedule(ShowRegionArguments { region, output }: ShowRegionArguments) -> Result<()> {
    let request = proto::BackupScheduleRequest { region: region.region_name() };
    let mut client = region.connect().await?;
    let found = client.root_of_trust().backup_schedule(request).await.into_message()?;
    if found.folder.is_empty() {
        bail!("no backups are scheduled on this node; set backup.folder in its configuration");
    }
    let seconds = |millis: u64| millis / 1000;
    let facts = json!({
        "Folder": found.folder,
        "EverySeconds": seconds(found.every_ms),
        "Keep": found.keep,
        "AgeSeconds": found.age_ms.map(seconds),
        "RestoredAgeSeconds": found.restored_age_ms.map(seconds),
        "Failure": Some(found.failure).filter(|why| !why.is_empty()),
        "RemovalFailure": found.removal_failure,
        "Copies": found.copies.into_iter().map(|copies| json!({
            "Place": copies.place,
            "AgeSeconds": copies.age_ms.map(seconds),
            "Failure": Some(copies.failure).filter(|why| !why.is_empty()),
            "RemovalFailure": copies.removal_failure,
        })).collect::<Vec<_>>(),
    });
    output::print_object(output == OutputFormat::Json, &facts)
}

async fn run_test_restore(arguments: &ConfigArguments, path: &Path) -> Result<()> {
    let config = arguments.harden_and_load()?;
    let scratch = path.with_added_extension("rehearsal");
    // Remove the leftovers of an interrupted test restore.
    drop(fs::remove_dir_all(&scratch));
    fs::create_dir_all(&scratch).with_context(|| format!("make {}", scratch.display()))?;
    let unfinished = scratch.clone();
    std::thread::spawn(move || {
        std::thread::sleep(TEST_RESTORE_TIMEOUT);
        drop(fs::remove_dir_all(unfinished));
        eprint_line("it took longer than an hour");
        std::process::exit(1);
    });
    let samples = path.with_extension("samples");
    let used = restore_check::restore_and_verify(path, &samples, &scratch, &config.seals).await;
    fs::remove_dir_all(&scratch).with_context(|| format!("remove {}", scratch.display()))?;
    match used? {
        0 => print_line(&format!("{} can be restored.", path.display())),
        used => print_line(&format!(
            "{} can be restored: {used} keys of different types work.",
            path.display()
        )),
    }
}

fn open_backup(path: &Path) -> Result<Backup<BufReader<File>>> {
    let opened = File::open(path).with_context(|| format!("read {}", path.display()))?;
    Backup::open(opened).with_context(|| format!("read {}", path.display()))
}

/// Opens a backup file, and finds a seal that unwraps its root key.
fn open_with_seal(
    opening: &RootKeyArguments,
    path: &Path,
) -> Result<(Backup<BufReader<File>>, Seal)> {
    let config = opening.config.harden_and_load()?;
    let backup = open_backup(path)?;
    let about = backup.info();
    let seal = opening.secrets.open_seal(&config.seals, &about.wrapped_root_keys, about.cluster)?;
    Ok((backup, seal))
}

fn verify(arguments: &ReadBackupArguments) -> Result<()> {
    let (backup, seal) = open_with_seal(&arguments.root_key_args, &arguments.file)?;
    let opened_by = seal.id().to_string();
    let (about, view, _) = backup.decrypt(&[seal])?;
    let facts = json!({
        "Region": about.region.as_str(),
        "ClusterId": about.cluster.to_string(),
        "Index": about.index,
        "Time": about.clock.to_string(),
        "Accounts": view.accounts().count(),
        "Keys": view.key_count(),
        "KeysDigest": lower_hex(&view.keys_digest()),
        "OpenedBy": opened_by,
    });
    output::print_object(arguments.output == OutputFormat::Json, &facts)
}

fn compare(opening: &RootKeyArguments, paths: [&Path; 2], shown: OutputFormat) -> Result<()> {
    let second = open_backup(paths[1])?;
    let (first, seal) = open_with_seal(opening, paths[0])?;
    if first.info().cluster != second.info().cluster {
        bail!(
            "{} and {} are backups of different clusters",
            paths[0].display(),
            paths[1].display()
        );
    }
    let seals = [seal];
    let read = |backup: Backup<_>, path: &Path| {
        let found = backup.decrypt(&seals).with_context(|| format!("read {}", path.display()));
        found.map(|(_, view, _)| view)
    };
    let (first, second) = (read(first, paths[0])?, read(second, paths[1])?);
    let row = |found: keystead_state::Difference| {
        let difference = match (found.in_first, found.in_second) {
            (true, true) => "differs",
            (true, false) => "only in first",
            (false, _) => "only in second",
        };
        json!({ "Kind": found.kind, "Difference": difference, "Name": found.name })
    };
    let rows: Vec<_> = first.differences(&second).into_iter().map(row).collect();
    let (one, other) = (first.applied_index(), second.applied_index());
    if shown == OutputFormat::Json {
        let facts = json!({ "FirstIndex": one, "SecondIndex": other, "Differences": rows });
        return output::print_object(true, &facts);
    }
    if one != other {
        eprint_line(&format!(
            "The backups end at log indexes {one} and {other}: the changes in between are listed, too."
        ));
    }
    print_section("Differences", &["Kind", "Difference", "Name"], &rows)
}

fn check_policies(arguments: &ReadBackupArguments) -> Result<()> {
    let (backup, seal) = open_with_seal(&arguments.root_key_args, &arguments.file)?;
    let (_, view, _) = backup.decrypt(&[seal])?;
    let found = reinterpreted_statements(&view).into_iter();
    let found: Vec<_> = found.map(|one| reinterpreted_row(&one.into())).collect();
    if arguments.output == OutputFormat::Json {
        return output::print_object(true, &json!({ "CorrectedStatements": found }));
    }
    print_section(REINTERPRETED_HEADING, &REINTERPRETED_COLUMNS, &found)
}

async fn restore(opening: &RootKeyArguments, path: &Path, yes: bool) -> Result<()> {
    let config = opening.config.harden_and_load()?;
    fs::create_dir_all(&config.data_dir)?;
    let _hold = DataDirectoryLock::acquire(&config.data_dir)?;
    if boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?.is_some() {
        bail!("{} already belongs to a cluster; nothing was changed", config.data_dir.display());
    }
    let backup = open_to_restore(&config, path).await?;
    let about = backup.info();
    if about.region != config.region {
        bail!("the backup is of Region {}, the configuration of {}", about.region, config.region);
    }
    let seal = opening.secrets.open_seal(&config.seals, &about.wrapped_root_keys, about.cluster)?;
    let source = RecoverySource::from_backup(backup, &[seal])?;
    ensure_members_stopped(&config, &source).await?;
    print_recovery_notice(&config, &source, "the backup");
    eprint_line(
        "The cluster that it is of must be gone for good: two of them would contradict each other.",
    );
    confirm(yes, "Restore it?")?;
    recover_into_data_dir(&config, source, "RestoreBackup").await
}

async fn open_to_restore(
    config: &Config,
    path: &Path,
) -> Result<Backup<BufReader<impl Read + use<>>>> {
    let (text, (region, endpoint)) = (path.display().to_string(), config.backup_store.clone());
    let place = CopyDestination::parse(text.clone(), region, endpoint);
    let place = place.with_context(|| format!("{text} names no bucket"))?;
    let found = find_backup(&place, &config.region).await;
    let FoundBackup { location, contents } = found.with_context(|| format!("read {text}"))?;
    if location != text {
        eprint_line(&format!("The newest backup is {}.", output::escape_controls(&location)));
    }
    Backup::open(contents).with_context(|| format!("read {location}"))
}

/// Runs `keystead cluster recover`.
pub async fn recover(arguments: &RecoverArguments) -> Result<()> {
    let RecoverArguments { root_key_args: opening, yes } = arguments;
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
    print_recovery_notice(&config, &source, "this node");
    eprint_line(
        "Continue only if the disks of a majority of the nodes are lost. Other nodes can join",
    );
    eprint_line("again only with empty data directories.");
    confirm(*yes, "Make this node the only member of the cluster?")?;
    recover_into_data_dir(&config, source, "RecoverCluster").await
}

async fn ensure_members_stopped(config: &Config, source: &RecoverySource) -> Result<()> {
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
fn print_recovery_notice(config: &Config, source: &RecoverySource, what: &str) {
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
        "Searches no longer reach the audit directories of the other members. Keep a copy of each.",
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

async fn recover_into_data_dir(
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
    let RecoveredNode { node, incarnation, old_data_dir } = source.recover_into(
        &config.data_dir,
        local_member(config, None),
        &seals,
        Some(event.clone()),
    )?;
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
