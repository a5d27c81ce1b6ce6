//! `keystead backup restore`: begins a new incarnation from an archive or a backup.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_audit::ArchivedRecords;
use keystead_backups::archive::{ArchiveReader, ReadOptions, Replayed, Restored, find_archives};
use keystead_backups::backup_search::{Restorable, find_restorable};
use keystead_config::Config;
use keystead_crypto::keyring::Keyring;
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_lifecycle::recovery::RecoverySource;
use keystead_node::audit::open_audit;
use keystead_server::admin::DataDirectoryLock;
use keystead_state::View;
use keystead_types::{Region, UnixMillis};
use serde_json::json;

use crate::archive::{self, OpenedArchive};
use crate::output::{escape_controls, print_section};
use crate::recovery::{
    RootKeyArguments, ensure_members_stopped, print_recovery_notice, recover_into_data_dir,
};
use crate::secret::{confirm, eprint_line};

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
    /// Backup file to which the archive is applied if its own base is lost.
    #[arg(long, value_name = "FILE")]
    base: Option<PathBuf>,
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
    let _hold = DataDirectoryLock::acquire(&config.data_dir)?;
    if boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?.is_some() {
        bail!("{} already belongs to a cluster; nothing was changed", config.data_dir.display());
    }
    let (source, records) = read_source(arguments, &config).await?;
    ensure_members_stopped(&config, &source).await?;
    print_recovery_notice(
        &config,
        &source,
        if records.is_empty() { "the backup" } else { "the restore" },
    );
    eprint_line(
        "The cluster that it is of must be gone for good: two of them would contradict each other.",
    );
    confirm(arguments.yes, "Restore it?")?;
    // The later records are still in the state, and the node writes them when it starts.
    let released = source.view().audit().released_through();
    recover_into_data_dir(&config, source, "RestoreBackup").await?;
    restore_records(&config, records, released).await.context(
        "the state is restored and the node can start, but its audit trail lacks archived records. \
         To get them, remove the cause, empty the data directory and restore again",
    )
}

async fn read_source(
    arguments: &RestoreArguments,
    config: &Config,
) -> Result<(RecoverySource, Vec<ArchivedRecords>)> {
    let place = archive::parse_place(config, &arguments.file)?;
    if arguments.until.is_some() || arguments.base.is_some() {
        let found = archive::find(config, &arguments.file).await;
        let mut archive = found.context("--until and --base need an archive")?;
        if let Some(path) = &arguments.base {
            let added = fs::read(path).and_then(|backup| archive.add_base(backup));
            added.with_context(|| format!("read {}", path.display()))?;
        }
        return read_archive(arguments, config, &archive).await;
    }
    let found =
        find_restorable(&place, &config.region).await.with_context(|| format!("read {place}"))?;
    let (location, backup, older_archive) = match found {
        Restorable::Archive(archive) => return read_archive(arguments, config, &archive).await,
        Restorable::Backup { location, backup, older_archive } => (location, backup, older_archive),
    };
    if location == place.location() {
        mention_archive_beside(config, &arguments.file).await;
    } else {
        eprint_line(&format!("The newest backup is {}.", escape_controls(&location)));
    }
    if let Some(archive) = older_archive {
        eprint_line(&format!(
            "warning: the archive {} ends before that backup, and is not used. It was turned off, or \
             its end is missing.",
            escape_controls(&archive)
        ));
    }
    let (about, secrets) = (backup.info(), &arguments.root_key_args.secrets);
    ensure_region(config, &about.region)?;
    let seal = secrets.open_seal(&config.seals, &about.wrapped_root_keys, about.cluster)?;
    Ok((RecoverySource::from_backup(backup, &[seal])?, Vec::new()))
}

fn ensure_region(config: &Config, found: &Region) -> Result<()> {
    ensure!(
        *found == config.region,
        "the backup is of Region {found}, the configuration of {}",
        config.region
    );
    Ok(())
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
            "warning: {place} also has an archive. Name that place to get the changes after this backup."
        ));
    }
}

async fn read_archive(
    arguments: &RestoreArguments,
    config: &Config,
    archive: &ArchiveReader,
) -> Result<(RecoverySource, Vec<ArchivedRecords>)> {
    ensure_region(config, &archive.folder.id.region)?;
    let options = ReadOptions { until: arguments.until, records_in: Some(&config.data_dir) };
    let opened =
        archive::read(archive, (config, &arguments.root_key_args.secrets), options).await?;
    let OpenedArchive { end, restored: Restored { replayed, records }, keyring, seal } = opened;
    let (view, findings) = replayed.stop.unwrap_or_else(|| (end.clone(), replayed.findings.len()));
    if let Some(until) = arguments.until {
        ensure!(view.clock() <= until, "the archive begins after {until}; nothing was changed");
        print_left_out(&view, &end)?;
        for key in view.deletions_cancelled_in(&end) {
            eprint_line(&format!(
                "warning: key {key} is pending deletion again: the cancellation is left out."
            ));
        }
        if !replayed.findings.is_empty() {
            eprint_line("warning: these lists lack what was in the damaged files.");
        }
    }
    if findings > 0 {
        ensure!(
            arguments.skip_damaged,
            "the archive is damaged; nothing was changed. Bring these files from another copy or an \
             earlier version, or restore from another place. Otherwise --skip-damaged goes on without \
             them, and --until stops before them"
        );
        eprint_line("warning: keys and revocations that only the damaged files had are lost.");
    }
    let roots = view.wrapped_root_keys();
    if seal.kind().is_manual() && !roots.iter().any(|root| seal.matches(root)) {
        eprint_line(&format!(
            "warning: the seal that you gave is newer than this state, and will not unseal the node. \
             You need an automatic seal in the configuration, or one of that time: {}.",
            Vec::from_iter(roots.iter().map(|root| &*root.seal_id)).join(", ")
        ));
    }
    let mut all_records = earlier_records(archive, &keyring, &config.data_dir).await;
    all_records.extend(records);
    if let Some(error) = all_records.iter().find_map(ArchivedRecords::failure) {
        let cause = format!(
            "cannot keep the archive's audit records in {}: {error}",
            config.data_dir.display()
        );
        ensure!(
            arguments.skip_damaged,
            "{cause}; nothing was changed. --skip-damaged goes on without them"
        );
        eprint_line(&format!("warning: {cause}."));
    }
    Ok((RecoverySource::from_archive(view, replayed.term, &keyring)?, all_records))
}

/// Reads the audit records of earlier incarnations. The state does not depend on their archives.
async fn earlier_records(
    archive: &ArchiveReader,
    keyring: &Keyring,
    dir: &Path,
) -> Vec<ArchivedRecords> {
    let mut records = Vec::new();
    for earlier in &archive.earlier {
        let location = escape_controls(&earlier.folder.location);
        eprint_line(&format!("Reading the audit records of {location}."));
        let read =
            earlier.restore(keyring, ReadOptions { until: None, records_in: Some(dir) }).await;
        let is_whole =
            |it: &Replayed| it.end.is_some() && it.findings.is_empty() && it.gaps.is_empty();
        if !read.as_ref().is_ok_and(|read| is_whole(&read.replayed)) {
            eprint_line(
                "warning: some are missing; `keystead backup verify` with that folder says why.",
            );
        }
        records.extend(read.ok().and_then(|read| read.records));
    }
    records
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
            "LeftOut": if loss.is_whole_key { "key" } else { "material" },
            "Materials": Vec::from_iter(materials.map(|one| one.id.to_string())),
        })
    });
    let columns = ["KeyId", "Account", "LeftOut", "Materials"];
    print_section("Keys and key material that are left out", &columns, &Vec::from_iter(losses))?;
    let revocations = restored.revocations_in(end).into_iter();
    let revocations =
        revocations.map(|one| json!({ "Kind": one.kind, "Later": one.there, "Name": one.name }));
    print_section(
        "Revocations that are left out",
        &["Kind", "Later", "Name"],
        &Vec::from_iter(revocations),
    )
}

async fn restore_records(
    config: &Config,
    records: Vec<ArchivedRecords>,
    through: u64,
) -> Result<()> {
    if records.is_empty() {
        return Ok(());
    }
    let trail = open_audit(config)?;
    for records in records.into_iter().filter(|records| records.failure().is_none()) {
        records.add_to(&trail, through)?;
    }
    Ok(trail.close().await?)
}
