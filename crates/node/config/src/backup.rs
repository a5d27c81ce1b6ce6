//! The section `[backup]`: scheduled backups, their copies, and the archive.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use keystead_backups::destination::CopyDestination;
use keystead_net::bearer_secrets::parse_secure_url;

use crate::read::{SettingsReader, expand_home};
use crate::settings::{self, Setting};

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
    let endpoint = read.text(settings::BACKUP_S3_ENDPOINT)?;
    if let Some(url) = endpoint.as_ref().filter(|url| parse_secure_url(url).is_none()) {
        bail!("backup.s3_endpoint = {url:?} must use https, or http on the loopback address");
    }
    Ok((read.text(settings::BACKUP_S3_REGION)?, endpoint))
}

pub(crate) fn read_backups(read: &SettingsReader) -> Result<Option<BackupConfig>> {
    let interval = read.duration(settings::BACKUP_EVERY)?;
    let keep = read.number_or_default(settings::BACKUP_KEEP)?;
    if interval.is_zero() || keep == 0 {
        bail!("backup.every and backup.keep must be greater than zero");
    }
    let (folder, copy_destinations) =
        (read.path(settings::BACKUP_FOLDER)?, read_places(read, settings::BACKUP_COPY_TO)?);
    if folder.is_none() && !copy_destinations.is_empty() {
        bail!("backup.copy_to needs backup.folder, where the backups are created and tested");
    }
    let mut archive_destinations = read_places(read, settings::BACKUP_ARCHIVE_TO)?;
    let archives_before_use = read.flag(settings::BACKUP_ARCHIVE_BEFORE_USE)?;
    if read.flag(settings::BACKUP_ARCHIVE)? {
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

fn read_places(read: &SettingsReader, setting: Setting) -> Result<Vec<CopyDestination>> {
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
            format!("{setting}: {text:?} is neither s3://BUCKET/PREFIX nor an absolute path")
        })
    };
    read.string_list(setting)?.into_iter().map(place).collect()
}
