//! Opens the audit trail of a node.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_audit::{AuditTrail, LossyStderr, RecentEvents, TrailOptions};
use keystead_audit_store::Retention;
use keystead_config::Config;
use keystead_region::clock;
use keystead_types::Region;

const DEVELOPMENT_RETENTION: Retention = Retention {
    keep_requests_for: 90 * 24 * 3600,
    keep_changes_for: 3650 * 24 * 3600,
    max_bytes: 256 << 20,
    drops_at_limit: true,
};

pub fn open_audit(config: &Config) -> Result<Arc<AuditTrail>> {
    let (audit, dir) = (&config.audit, create_directory(config)?);
    let disk =
        rustix::fs::statvfs(&dir).map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    let retention = Retention {
        keep_requests_for: audit.keep_for.as_secs(),
        keep_changes_for: audit.keep_changes_for.as_secs(),
        max_bytes: audit.max_bytes(disk),
        drops_at_limit: audit.drops_at_limit,
    };
    let opened = AuditTrail::open(TrailOptions {
        store: Some((dir, retention)),
        plain_file: audit.plain_file.clone(),
        rotation: audit.rotation,
        syncs_before_reply: audit.syncs_before_reply,
        ..TrailOptions::new(config.region.clone(), clock::now)
    });
    opened.map(Arc::new).context("open the audit trail")
}

/// Returns the first directory of the configuration that exists or can be created.
fn create_directory(config: &Config) -> Result<PathBuf> {
    let mut dirs = config.audit.directories(&config.data_dir);
    dirs.sort_by_key(|dir| !dir.is_dir());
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

/// Opens the trail of one Region of a development node. Without a directory, it is in `recent`.
pub(crate) fn open_development_audit(
    region: &Region,
    dir: Option<&Path>,
    (recent, stderr): (&Arc<RecentEvents>, &Arc<LossyStderr>),
) -> Result<Arc<AuditTrail>> {
    let opened = AuditTrail::open(TrailOptions {
        store: dir.map(|dir| (dir.join(region.as_str()).join("audit"), DEVELOPMENT_RETENTION)),
        recent: dir.is_none().then(|| recent.clone()),
        sinks: vec![stderr.clone()],
        ..TrailOptions::new(region.clone(), clock::now)
    });
    opened.map(Arc::new).context("open the audit trail")
}
