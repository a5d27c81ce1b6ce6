//! Named points at which a test can crash a development build. In a release build they cost nothing.

pub(crate) use keystead_test_hooks::crash_point;

/// All crash points, in order: log write, sync, apply, snapshot, log purge, snapshot installation.
pub const CRASH_POINTS: [&str; 19] = [
    LOG_BEFORE_WRITE,
    LOG_AFTER_WRITE,
    VOTE_BEFORE_WRITE,
    VOTE_AFTER_WRITE,
    SYNC_BEFORE,
    SYNC_AFTER,
    APPLY_BEFORE_WRITE,
    APPLY_AFTER_WRITE,
    SNAPSHOT_BEFORE_WRITE,
    SNAPSHOT_AFTER_WRITE,
    SNAPSHOT_AFTER_SYNC,
    SNAPSHOT_AFTER_RENAME,
    SNAPSHOT_AFTER_DIR_SYNC,
    PURGE_BEFORE_WRITE,
    PURGE_AFTER_WRITE,
    INSTALL_AFTER_MARK,
    INSTALL_AFTER_WIPE,
    INSTALL_AFTER_ROWS,
    INSTALL_AFTER_UNMARK,
];

pub(crate) const LOG_BEFORE_WRITE: &str = "log_before_write";
pub(crate) const LOG_AFTER_WRITE: &str = "log_after_write";
pub(crate) const VOTE_BEFORE_WRITE: &str = "vote_before_write";
pub(crate) const VOTE_AFTER_WRITE: &str = "vote_after_write";
pub(crate) const SYNC_BEFORE: &str = "sync_before";
pub(crate) const SYNC_AFTER: &str = "sync_after";
pub(crate) const APPLY_BEFORE_WRITE: &str = "apply_before_write";
pub(crate) const APPLY_AFTER_WRITE: &str = "apply_after_write";
pub(crate) const SNAPSHOT_BEFORE_WRITE: &str = "snapshot_before_write";
pub(crate) const SNAPSHOT_AFTER_WRITE: &str = "snapshot_after_write";
pub(crate) const SNAPSHOT_AFTER_SYNC: &str = "snapshot_after_sync";
pub(crate) const SNAPSHOT_AFTER_RENAME: &str = "snapshot_after_rename";
pub(crate) const SNAPSHOT_AFTER_DIR_SYNC: &str = "snapshot_after_folder_sync";
pub(crate) const PURGE_BEFORE_WRITE: &str = "purge_before_write";
pub(crate) const PURGE_AFTER_WRITE: &str = "purge_after_write";
pub(crate) const INSTALL_AFTER_MARK: &str = "install_after_mark";
pub(crate) const INSTALL_AFTER_WIPE: &str = "install_after_wipe";
pub(crate) const INSTALL_AFTER_ROWS: &str = "install_after_rows";
pub(crate) const INSTALL_AFTER_UNMARK: &str = "install_after_clear";
