//! `keystead backup`: creates, checks and compares backups.

use std::fs::{self, File};
use std::io::{self, BufReader, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use keystead_admin_api::client::{AdminClient, IntoMessage, ResponseStream};
use keystead_admin_api::proto;
use keystead_background::spawn_blocking;
use keystead_backups::archive::SegmentName;
use keystead_backups::restore_check::{self, TestOutcome, TestRestoreError};
use keystead_backups::schedule::{SAMPLES_EXTENSION, SCRATCH_EXTENSION, end_with_node};
use keystead_crypto::digest::sha256;
use keystead_crypto::seal::Seal;
use keystead_files::atomic::Draft;
use keystead_install::ConfigArguments;
use keystead_lifecycle::backup::Backup;
use keystead_server::reinterpreted_statements;
use keystead_state_machine::View;
use keystead_terminal::output::{self, OutputFormat, print_json_result, print_line, print_section};
use keystead_terminal::progress;
use keystead_terminal::prompt::eprint_line;
use keystead_types::lower_hex;
use serde_json::{Value, json};

use crate::arguments::{RegionArguments, ShowRegionArguments};
use crate::cluster::backup_status;
use crate::cluster::report::{REINTERPRETED_COLUMNS, REINTERPRETED_HEADING, reinterpreted_row};
use crate::recover::archive;
use crate::recover::new_incarnation::RootKeyArguments;
use crate::recover::restore::{self, RestoreArguments};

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
    /// Read a whole backup, or the archive in a directory or prefix; verify it and show its contents.
    Verify(ReadBackupArguments),
    /// Show the status of scheduled backups and the archive, and what a loss of the site would cost.
    Status(ShowRegionArguments),
    /// List policies in a backup that this version evaluates differently from the first release.
    ///
    /// Run it before an upgrade: who relied on what such a policy did may be locked out.
    CheckPolicies(ReadBackupArguments),
    /// Test a backup by restoring it to a temporary directory; nodes do this with scheduled backups
    /// automatically.
    Rehearse(RehearseArguments),
    /// Restore an archive or a backup into an empty data directory.
    Restore(RestoreArguments),
    /// Note that a restore drill has passed, for `keystead cluster report`.
    RecordDrill(RegionArguments),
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

/// Arguments of `keystead backup rehearse`.
#[derive(Args)]
pub struct RehearseArguments {
    #[command(flatten)]
    config: ConfigArguments,
    /// Backup file, or the directory or prefix of an archive.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Test the archive's history that ends with this segment, and not the longest one.
    #[arg(long, value_name = "SEGMENT", value_parser = parse_segment)]
    through: Option<SegmentName>,
    /// Output format. In JSON, `Outcome` is `passed`, `damaged` or `failed`.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

fn parse_segment(path: &str) -> Result<SegmentName> {
    SegmentName::parse(path).context("expected a path in the archive: segments/GROUP/NAME.segment")
}

pub async fn run(command: BackupCommand) -> Result<()> {
    match command {
        BackupCommand::Create { region, file, local } => create(&region, &file, local).await,
        BackupCommand::Compare { root_key_args: opening, first, second, output } => {
            compare(&opening, [&first, &second], output)
        }
        BackupCommand::Verify(arguments) if archive::is_place(&arguments.file) => {
            verify_archive(&arguments).await
        }
        BackupCommand::Verify(arguments) => verify(&arguments).await,
        BackupCommand::CheckPolicies(arguments) => check_policies(&arguments),
        BackupCommand::Restore(arguments) => restore::run(&arguments).await,
        BackupCommand::Status(arguments) => backup_status::show(arguments).await,
        BackupCommand::Rehearse(arguments) => rehearse(&arguments).await,
        BackupCommand::RecordDrill(region) => record_drill(&region).await,
    }
}

async fn record_drill(region: &RegionArguments) -> Result<()> {
    let request = proto::RecordDrillRequest { region: region.region_name() };
    region.connect().await?.api().record_drill(request).await.into_message()?;
    print_line("The drill is recorded.")
}

async fn create(region: &RegionArguments, path: &Path, local: bool) -> Result<()> {
    let is_stdout = path == Path::new("-");
    ensure!(
        !is_stdout || !output::wants_json(),
        "standard output cannot hold both the backup and JSON; name a file, or omit --json"
    );
    if is_stdout && io::stdout().is_terminal() {
        bail!(
            "a terminal would alter the backup; redirect the output, and use no `kubectl exec -t`"
        );
    }
    if !is_stdout && path.exists() {
        bail!("{} exists already; nothing was written", path.display());
    }
    let mut client =
        if local { region.connect_to_one_node().await? } else { region.connect().await? };
    let request = proto::CreateBackupRequest { region: region.region_name(), local };
    let parts = client.root_of_trust().create_backup(request).await.into_message()?;
    if is_stdout {
        let bytes = write_parts(parts, &mut io::stdout()).await.context("write the backup")?;
        eprint_line(&format!("The backup has {bytes} bytes."));
        return Ok(());
    }
    let bytes =
        write_file(parts, path).await.with_context(|| format!("write {}", path.display()))?;
    let about = open_backup(path)?.info().clone();
    let (index, clock) = (about.index, about.clock);
    print_line(&format!("{}: {bytes} bytes, log index {index}, {clock}", path.display()))?;
    print_json_result(&json!({
        "File": path.display().to_string(),
        "Bytes": bytes,
        "ClusterId": about.cluster.to_string(),
        "Index": index,
        "Time": clock.to_string(),
    }))
}

async fn write_file(parts: ResponseStream<proto::BackupPart>, path: &Path) -> Result<u64> {
    let mut draft = Draft::named(path, path.with_added_extension("part"))?;
    let bytes = write_parts(parts, draft.file()).await?;
    draft.place()?;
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

async fn rehearse(arguments: &RehearseArguments) -> Result<()> {
    let used = progress::during("Restoring", run_test_restore(arguments)).await;
    if arguments.output == OutputFormat::Json {
        let outcome = match &used {
            Ok(_) => TestOutcome::Passed,
            Err(error) => {
                error.downcast_ref().map_or(TestOutcome::Failed, TestRestoreError::outcome)
            }
        };
        output::print_object(true, &outcome.to_report())?;
        return used.map(drop);
    }
    let path = arguments.file.display();
    match used? {
        0 => print_line(&format!("{path} can be restored.")),
        used => {
            print_line(&format!("{path} can be restored: {used} keys of different types work."))
        }
    }
}

/// Returns the number of keys that were used.
async fn run_test_restore(arguments: &RehearseArguments) -> Result<usize> {
    end_with_node()?;
    let config = arguments.config.harden_and_load()?;
    let path = &arguments.file;
    let archive = if archive::is_place(path) {
        Some(archive::find_visible(&config, path).await?)
    } else {
        ensure!(arguments.through.is_none(), "--through needs an archive");
        None
    };
    let scratch = match &archive {
        // Members may share the folder, and each tests several places at once.
        Some(archive) => {
            let owner = sha256(format!("{} {}", config.name, archive.folder.location).as_bytes());
            let folder =
                &config.backups.as_ref().context("the test of an archive needs backup.folder")?.dir;
            folder.join(format!("{}.{SCRATCH_EXTENSION}", lower_hex(&owner[..8])))
        }
        None => path.with_added_extension(SCRATCH_EXTENSION),
    };
    // Remove the leftovers of an interrupted test restore.
    drop(fs::remove_dir_all(&scratch));
    fs::create_dir_all(&scratch).with_context(|| format!("make {}", scratch.display()))?;
    let unfinished = scratch.clone();
    #[expect(clippy::disallowed_methods, reason = "this only limits the time of a command")]
    std::thread::spawn(move || {
        std::thread::sleep(TEST_RESTORE_TIMEOUT);
        drop(fs::remove_dir_all(unfinished));
        eprint_line("it took longer than an hour");
        std::process::exit(1);
    });
    let samples = path.with_extension(SAMPLES_EXTENSION);
    let used = match archive {
        Some(archive) => {
            restore_check::restore_archive_and_verify(
                archive,
                arguments.through,
                &scratch,
                &config.seals,
            )
            .await
        }
        None => restore_check::restore_and_verify(path, &samples, &scratch, &config.seals).await,
    };
    fs::remove_dir_all(&scratch).with_context(|| format!("remove {}", scratch.display()))?;
    Ok(used?)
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

async fn verify(arguments: &ReadBackupArguments) -> Result<()> {
    let (backup, seal) = open_with_seal(&arguments.root_key_args, &arguments.file)?;
    let reading = spawn_blocking(move || (backup.decrypt(std::slice::from_ref(&seal)), seal));
    let (decrypted, seal) = progress::during("Reading the backup", reading).await?;
    let (_, view, _) = decrypted?;
    output::print_object(arguments.output == OutputFormat::Json, &describe(&view, &seal))
}

async fn verify_archive(arguments: &ReadBackupArguments) -> Result<()> {
    let RootKeyArguments { config, secrets } = &arguments.root_key_args;
    let config = config.harden_and_load()?;
    let archive = archive::find(&config, &arguments.file).await?;
    let opened = archive::read(&archive, &config, secrets).await?;
    let (mut facts, replayed) = (describe(&opened.end, &opened.seal), opened.restored.replayed);
    let gaps = replayed.gaps.iter().map(|(from, to)| format!("{from} to {to}"));
    facts["Archive"] = json!(archive.folder.location);
    facts["Since"] = json!(replayed.begins_at.to_string());
    facts["Bases"] = json!(archive.bases().len());
    facts["Segments"] = json!(archive.segment_count());
    facts["Gaps"] = gaps.collect();
    facts["Damage"] = replayed.findings.iter().map(ToString::to_string).collect();
    facts["Complete"] = json!(replayed.is_complete);
    facts["NeededSeals"] = json!(replayed.needed_seals);
    facts["OtherHistories"] = json!(opened.other_histories);
    facts["Notes"] = json!(archive.notes());
    output::print_object(arguments.output == OutputFormat::Json, &facts)?;
    archive::ensure_no_seal_needed(&replayed.needed_seals)?;
    ensure!(replayed.findings.is_empty(), "the archive is damaged");
    ensure!(
        opened.other_histories.is_empty(),
        "the archive has several histories; `keystead recover --plan` compares them"
    );
    Ok(())
}

fn describe(view: &View, opened_by: &Seal) -> Value {
    json!({
        "Region": view.region().map(ToString::to_string),
        "ClusterId": view.cluster_id().map(|id| id.to_string()),
        "Index": view.applied_index(),
        "Time": view.clock().to_string(),
        "Accounts": view.accounts().count(),
        "Keys": view.key_count(),
        "KeysDigest": lower_hex(&view.keys_digest()),
        "OpenedBy": opened_by.id(),
    })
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
    let row = |found: keystead_state_machine::Difference| {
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
