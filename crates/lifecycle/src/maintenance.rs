//! The settings of a node's background work.

use std::path::PathBuf;
use std::time::Duration;

use crate::backup::Schedule;

#[derive(Debug, Clone)]
pub struct Maintenance {
    /// The interval at which key usage is reported to the replicated state.
    pub use_interval: Duration,
    /// The deadline for erasing deleted key material from disk.
    pub erase_within: Duration,
    /// The data directory; `None` on a development node.
    pub data_dir: Option<PathBuf>,
    pub backups: Option<Schedule>,
}

impl Default for Maintenance {
    fn default() -> Self {
        let (use_interval, erase_within) = (Duration::from_secs(60), Duration::from_secs(3600));
        Self { use_interval, erase_within, data_dir: None, backups: None }
    }
}
