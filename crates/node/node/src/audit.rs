//! Opens the audit trail of a node.

use std::fs::DirBuilder;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_audit::{AuditTrail, LossyStderr, RecentEvents, Sink, SpaceSettings, TrailOptions};
use keystead_audit_store::{LogName, Retention};
use keystead_config::Config;
use keystead_region::clock;
use keystead_types::Region;

const DEFAULT_LIMIT_FILE: &str = "default-max-size";
const DEFAULT_LIMITS: Range<u64> = 1 << 20..10 << 30;

const DEVELOPMENT_RETENTION: Retention = Retention {
    keep_requests_for: 90 * 24 * 3600,
    keep_changes_for: 3650 * 24 * 3600,
    max_bytes: 256 << 20,
    drops_at_limit: true,
};

pub fn open_audit(config: &Config) -> Result<Arc<AuditTrail>> {
    let (audit, dir) = (&config.audit, create_directory(config)?);
    let disk = rustix::fs::statvfs(&dir).ok().filter(|disk| disk.f_blocks > 0);
    let sizes = disk.map(|disk| {
        [disk.f_blocks, disk.f_bavail].map(|count| count.saturating_mul(disk.f_frsize))
    });
    let [size, free] = sizes.unwrap_or([0, u64::MAX]);
    let retention = Retention {
        keep_requests_for: audit.keep_for.as_secs(),
        keep_changes_for: audit.keep_changes_for.as_secs(),
        max_bytes: audit.max_bytes(size).unwrap_or_else(|| default_limit(&dir, free)),
        drops_at_limit: audit.drops_at_limit,
    };
    let opened = AuditTrail::open(TrailOptions {
        store: Some((dir, retention)),
        space: Some(SpaceSettings {
            data_dir: config.data_dir.clone(),
            backup_dir: config.backups.as_ref().map(|backups| backups.dir.clone()),
            plain_file: audit.regular_file().map(Path::to_owned),
            min_free_bytes: config.min_free_bytes,
            drops_for_space: audit.drops_for_space && audit.drops_at_limit,
        }),
        node: Some(config.name.as_str().into()),
        plain_file: audit.plain_file.clone(),
        rotation: audit.rotation,
        syncs_before_reply: audit.syncs_before_reply,
        ..TrailOptions::new(config.region.clone(), clock::now)
    });
    opened.map(Arc::new).context("open the audit trail")
}

/// Returns half of the free space, within bounds. The limit of an earlier start stays if it is
/// greater, so that a restart on a disk that other files have filled drops no records.
fn default_limit(dir: &Path, free_bytes: u64) -> u64 {
    let path = dir.join(DEFAULT_LIMIT_FILE);
    let earlier = std::fs::read_to_string(&path).ok().and_then(|text| text.trim().parse().ok());
    let limit =
        (free_bytes / 2).max(earlier.unwrap_or(0)).clamp(DEFAULT_LIMITS.start, DEFAULT_LIMITS.end);
    if earlier != Some(limit) {
        // If this fails, the next start computes the limit again.
        let _ = keystead_files::atomic::replace(&path, format!("{limit}\n").as_bytes());
    }
    limit
}

pub(crate) fn has_trail(dir: &Path) -> bool {
    dir.join(LogName::Requests.as_str()).is_dir()
}

/// Returns the first directory of the configuration that has a trail, or that can be created.
fn create_directory(config: &Config) -> Result<PathBuf> {
    let mut dirs = config.audit.directories(&config.data_dir);
    dirs.sort_by_key(|dir| !has_trail(dir));
    let create = |dir: &PathBuf| DirBuilder::new().recursive(true).mode(0o700).create(dir);
    let (last, others) = dirs.split_last().context("no directory for the audit trail")?;
    let dir = match others.iter().find(|dir| create(dir).is_ok()) {
        Some(dir) => dir,
        None => create(last)
            .map(|()| last)
            .with_context(|| format!("open the audit trail {}", last.display()))?,
    };
    if config.audit.directory.is_none()
        && dir.parent() == Some(&config.data_dir)
        && dir.ends_with("audit")
    {
        tracing::warn!(path = %dir.display(), "the audit trail is in the data directory; set audit.directory");
    }
    Ok(dir.clone())
}

/// Opens the trail of one Region of a development node. Without a directory, it is only in `recent`.
pub(crate) fn open_development_audit(
    region: &Region,
    dir: Option<&Path>,
    (recent, stderr): (Option<&Arc<RecentEvents>>, &Arc<LossyStderr>),
) -> Result<Arc<AuditTrail>> {
    let mut sinks: Vec<Arc<dyn Sink>> = vec![stderr.clone()];
    sinks.extend(dir.and(recent).map(|recent| recent.clone() as _));
    let opened = AuditTrail::open(TrailOptions {
        store: dir.map(|dir| (dir.join(region.as_str()).join("audit"), DEVELOPMENT_RETENTION)),
        recent: recent.filter(|_| dir.is_none()).cloned(),
        sinks,
        ..TrailOptions::new(region.clone(), clock::now)
    });
    opened.map(Arc::new).context("open the audit trail")
}
