//! The settings of a node's background work.

use std::path::PathBuf;
use std::time::Duration;

use crate::archive::Archive;
use crate::schedule::Schedule;

#[derive(Debug, Clone)]
pub struct MaintenanceSettings {
    /// How often the node writes to the replicated state when each key was last used.
    pub usage_report_interval: Duration,
    /// Deleted key material must be erased from disk within this time.
    pub erase_within: Duration,
    /// The data directory; `None` on a development node.
    pub data_dir: Option<PathBuf>,
    pub backups: Option<Schedule>,
    pub archive: Option<Archive>,
}

impl Default for MaintenanceSettings {
    fn default() -> Self {
        let (use_interval, erase_within) = (Duration::from_secs(60), Duration::from_secs(3600));
        Self {
            usage_report_interval: use_interval,
            erase_within,
            data_dir: None,
            backups: None,
            archive: None,
        }
    }
}
