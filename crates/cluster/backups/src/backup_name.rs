//! Reads the names of scheduled backups.
//!
//! A backup is named `TIME-CLUSTER-INCARNATION-NODE-REGION.backup`, so no two nodes write the same
//! file. Versions up to 0.2.0 wrote `TIME-REGION.backup`.

use std::time::{Duration, SystemTime};

use keystead_types::{ClusterId, Incarnation, NodeId, Region, UnixMillis};

#[derive(Debug, Clone, Copy)]
pub struct BackupName<'n> {
    pub time: &'n str,
    /// `None` in a name of the old format.
    pub writer: Option<WriterIds>,
}

#[derive(Debug, Clone, Copy)]
pub struct WriterIds {
    pub cluster: ClusterId,
    pub incarnation: Incarnation,
    pub node: NodeId,
}

/// Returns `None` unless `name` is that of a scheduled backup of this Region.
pub fn parse_name<'n>(region: &Region, name: &'n str) -> Option<BackupName<'n>> {
    parse_creation_time(name)?;
    let name = name.strip_suffix(&format!("-{region}.backup"))?;
    let (time, ids) = name.split_at(name.find('Z')? + 1);
    if ids.is_empty() {
        return Some(BackupName { time, writer: None });
    }
    let (ids, node) = ids.strip_prefix('-')?.rsplit_once('-')?;
    let (cluster, incarnation) = ids.rsplit_once('-')?;
    let number = |text: &str| u64::from_str_radix(text, 16).ok();
    let writer = WriterIds {
        cluster: cluster.parse().ok()?,
        incarnation: Incarnation(number(incarnation)?),
        node: NodeId(number(node)?),
    };
    Some(BackupName { time, writer: Some(writer) })
}

/// Parses the creation time from the start of a backup's name: `2026-12-22T163500Z`.
pub fn parse_creation_time(name: &str) -> Option<SystemTime> {
    let (day, time) = name.split_once('Z')?.0.split_once('T')?;
    let time = [time.get(..2)?, time.get(2..4)?, time.get(4..)?].join(":");
    let made: UnixMillis = format!("{day}T{time}Z").parse().ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_millis(made.0))
}

/// Whether a backup was named by a clock that was far ahead of this one. It is older than it looks.
pub fn is_dated_ahead(name: &str) -> bool {
    let latest = keystead_region::clock::now().plus(UnixMillis::DAY_MS);
    parse_creation_time(name) > Some(SystemTime::UNIX_EPOCH + Duration::from_millis(latest.0))
}
