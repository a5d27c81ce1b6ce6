//! The section `[audit]`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use keystead_audit::{Rotation, UNBOUNDED_FILE_WARNING};
use keystead_net::bearer_secrets::parse_secure_url;
use keystead_object_store::{Location, S3Location};

use crate::read::{SettingsReader, parse_duration, parse_size};
use crate::settings;

const MIN_MAX_BYTES: u64 = 1 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditConfig {
    /// `None` if only the plain file is configured.
    pub directory: Option<PathBuf>,
    pub plain_file: Option<PathBuf>,
    pub rotation: Option<Rotation>,
    pub max_size: Option<SizeLimit>,
    pub keep_for: Duration,
    pub keep_changes_for: Duration,
    pub drops_at_limit: bool,
    pub drops_for_space: bool,
    pub syncs_before_reply: bool,
    pub delivery: Option<(S3Location, Duration)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SizeLimit {
    Bytes(u64),
    PercentOfDisk(u64),
}

impl AuditConfig {
    /// Returns the directory of the trail, and after it the one to use if that cannot be created.
    pub fn directories(&self, data_dir: &Path) -> Vec<PathBuf> {
        if let Some(dir) = &self.directory {
            return vec![dir.clone()];
        }
        let beside = self.regular_file().map(|path| path.with_added_extension("d"));
        beside.into_iter().chain([data_dir.join("audit")]).collect()
    }

    /// Returns the plain file, unless it is a pipe or a device.
    pub fn regular_file(&self) -> Option<&Path> {
        self.plain_file.as_deref().filter(|path| {
            let is_device = path.starts_with("/dev") && !path.starts_with("/dev/shm");
            !is_device
                && !path.starts_with("/proc")
                && !path.metadata().is_ok_and(|file| !file.is_file())
        })
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.regular_file().is_some() && self.rotation.is_none() {
            warnings.push(UNBOUNDED_FILE_WARNING.to_owned());
        }
        if self.drops_for_space && !self.drops_at_limit {
            warnings.push(
                "audit.drop_for_space has no effect, because audit.when_full is \"stop\""
                    .to_owned(),
            );
        }
        warnings
    }

    /// Returns the configured size limit on a file system of this size.
    pub fn max_bytes(&self, disk_bytes: u64) -> Option<u64> {
        match self.max_size? {
            SizeLimit::Bytes(bytes) => Some(bytes),
            SizeLimit::PercentOfDisk(percent) => {
                Some(disk_bytes / 100 * percent).filter(|bytes| *bytes > 0)
            }
        }
    }
}

pub fn read_audit(read: &SettingsReader) -> Result<AuditConfig> {
    let (directory, plain_file) =
        (read.path(settings::AUDIT_DIRECTORY)?, read.path(settings::AUDIT_PATH)?);
    if directory.is_none() && plain_file.is_none() {
        bail!("audit.directory is missing; a node needs it or audit.path");
    }
    ensure!(
        directory != plain_file,
        "audit.path is a file, so it must differ from audit.directory"
    );
    let keep_for = read.parse_or_default(settings::AUDIT_KEEP_FOR, parse_retention)?;
    let mut keep_changes_for =
        read.parse_or_default(settings::AUDIT_KEEP_CHANGES_FOR, parse_retention)?;
    if !read.is_set(settings::AUDIT_KEEP_CHANGES_FOR) {
        keep_changes_for = keep_changes_for.max(keep_for);
    }
    ensure!(
        keep_changes_for >= keep_for,
        "audit.keep_changes_for must not be shorter than audit.keep_for"
    );
    let drops_at_limit = read.parse_or_default(settings::AUDIT_WHEN_FULL, |text| match text {
        "drop_oldest" => Ok(true),
        "stop" => Ok(false),
        _ => bail!("expected \"drop_oldest\" or \"stop\""),
    })?;
    Ok(AuditConfig {
        rotation: read_rotation(read, plain_file.is_some())?,
        directory,
        plain_file,
        max_size: read.parse_with(settings::AUDIT_MAX_SIZE, parse_size_limit)?,
        keep_for,
        keep_changes_for,
        drops_at_limit,
        drops_for_space: read.flag(settings::AUDIT_DROP_FOR_SPACE)?,
        syncs_before_reply: read.flag(settings::AUDIT_SYNC_BEFORE_REPLY)?,
        delivery: read_delivery(read)?,
    })
}

fn parse_retention(text: &str) -> Result<Duration> {
    let duration = parse_duration(text)?;
    ensure!(duration >= Duration::from_secs(3600), "expected at least 1h");
    Ok(duration)
}

fn parse_size_limit(text: &str) -> Result<SizeLimit> {
    if let Some(percent) = text.strip_suffix('%') {
        let percent = percent.trim().parse().ok().filter(|percent| (1..=90).contains(percent));
        return percent.map(SizeLimit::PercentOfDisk).context("expected 1% to 90%");
    }
    let bytes = parse_size(text)?;
    ensure!(bytes >= MIN_MAX_BYTES, "expected at least 1MiB");
    Ok(SizeLimit::Bytes(bytes))
}

fn read_rotation(read: &SettingsReader, has_file: bool) -> Result<Option<Rotation>> {
    let keep = read.number_or_default(settings::AUDIT_ROTATE_KEEP)?;
    let Some(bytes) = read.parse_with(settings::AUDIT_ROTATE_AT, parse_size)? else {
        ensure!(
            !read.is_set(settings::AUDIT_ROTATE_KEEP),
            "audit.rotate_keep needs audit.rotate_at"
        );
        return Ok(None);
    };
    ensure!(has_file, "audit.rotate_at needs audit.path, the file that is rotated");
    ensure!(bytes >= 64 * 1024, "audit.rotate_at must be at least 64KiB");
    ensure!(keep != 0, "audit.rotate_keep must be at least 1, so that a shipper can finish a file");
    Ok(Some(Rotation { bytes, keep }))
}

fn read_delivery(read: &SettingsReader) -> Result<Option<(S3Location, Duration)>> {
    let Some(place) = read.text(settings::AUDIT_DELIVER_TO)? else { return Ok(None) };
    let (region, endpoint) =
        (read.text(settings::AUDIT_S3_REGION)?, read.text(settings::AUDIT_S3_ENDPOINT)?);
    if let Some(url) = endpoint.as_ref().filter(|url| parse_secure_url(url).is_none()) {
        bail!("audit.s3_endpoint = {url:?} must use https, or http on the loopback address");
    }
    // Other stores than AWS's need some Region for the signature, but do not care which.
    let region = region.or_else(|| endpoint.as_ref().map(|_| "us-east-1".to_owned()));
    let Some(Location::S3(location)) = Location::parse(&place, region, endpoint) else {
        bail!("audit.deliver_to: {place:?} is not s3://BUCKET/PREFIX");
    };
    let interval = read.duration(settings::AUDIT_DELIVER_EVERY)?;
    ensure!(
        (1..=3600).contains(&interval.as_secs()),
        "audit.deliver_every must be between 1s and 1h"
    );
    Ok(Some((location, interval)))
}
