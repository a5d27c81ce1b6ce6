//! The section `[backup]`: scheduled backups, their copies, and the archive.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use keystead_backups::destination::CopyDestination;
use keystead_net::bearer_secrets::parse_secure_url;

use crate::read::{SettingsReader, expand_home, parse_duration};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(24 * 3600);
const DEFAULT_KEPT: usize = 7;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupConfig {
    pub dir: PathBuf,
    pub interval: Duration,
    /// The number of backups to keep.
    pub keep: usize,
    pub copy_destinations: Vec<CopyDestination>,
    /// Empty if the archive is off.
    pub archive_destinations: Vec<CopyDestination>,
    pub archives_before_use: bool,
}

pub(crate) fn read_backup_store(read: &SettingsReader) -> Result<(Option<String>, Option<String>)> {
    let endpoint = read.text("backup", "s3_endpoint")?;
    if let Some(url) = endpoint.as_ref().filter(|url| parse_secure_url(url).is_none()) {
        bail!("backup.s3_endpoint = {url:?} must use https, or http on the loopback address");
    }
    Ok((read.text("backup", "s3_region")?, endpoint))
}

pub(crate) fn read_backups(read: &SettingsReader) -> Result<Option<BackupConfig>> {
    let interval = read.parse_with("backup", "every", parse_duration)?.unwrap_or(DEFAULT_INTERVAL);
    let keep = read.number("backup", "keep")?.unwrap_or(DEFAULT_KEPT);
    if interval.is_zero() || keep == 0 {
        bail!("backup.every and backup.keep must be greater than zero");
    }
    let (folder, copy_destinations) =
        (read.path("backup", "folder")?, read_places(read, "copy_to")?);
    if folder.is_none() && !copy_destinations.is_empty() {
        bail!("backup.copy_to needs backup.folder, where the backups are created and tested");
    }
    let mut archive_destinations = read_places(read, "archive_to")?;
    let archives_before_use = read.flag("backup", "archive_before_use")?;
    if read.flag("backup", "archive")? {
        if archive_destinations.is_empty() {
            archive_destinations.clone_from(&copy_destinations);
        }
        ensure!(
            !archive_destinations.is_empty(),
            "backup.archive needs a storage location in backup.copy_to"
        );
        ensure!(
            folder.is_some(),
            "backup.archive needs backup.folder, where the archive is tested"
        );
    } else {
        ensure!(!archives_before_use, "backup.archive_before_use needs backup.archive = true");
        ensure!(archive_destinations.is_empty(), "backup.archive_to needs backup.archive = true");
    }
    Ok(folder.map(|dir| BackupConfig {
        dir,
        interval,
        keep,
        copy_destinations,
        archive_destinations,
        archives_before_use,
    }))
}

fn read_places(read: &SettingsReader, name: &str) -> Result<Vec<CopyDestination>> {
    let (region, endpoint) = read_backup_store(read)?;
    let place = |text: String| {
        let text = if text.starts_with("s3://") {
            text
        } else {
            expand_home(&text)?.display().to_string()
        };
        let is_known = text.starts_with("s3://") || Path::new(&text).is_absolute();
        let read = CopyDestination::parse(text.clone(), region.clone(), endpoint.clone());
        read.filter(|_| is_known).with_context(|| {
            format!("backup.{name}: {text:?} is neither s3://BUCKET/PREFIX nor an absolute path")
        })
    };
    read.string_list("backup", name)?.into_iter().map(place).collect()
}
