//! Rewrites all files of the RocksDB database, so that none holds overwritten or deleted data.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;
use std::{fs, io};

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, FlushOptions};

use crate::store::rocks_helpers::{cf_handle, io_error};
use crate::traits::Column;

const WAL_EXTENSION: &str = "log";
const TABLE_EXTENSION: &str = "sst";
/// How often to check whether the old files are gone. RocksDB removes them after a short delay.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_POLLS: usize = 200;

/// Flushes the memtables, which retires the current write-ahead log. Compacts all table files,
/// including the last level, which compaction normally skips. Then waits until all old files are
/// gone.
///
/// # Errors
/// Old files remain: the disk failed or is full, or the store is being closed.
pub(super) fn rewrite_all_files(db: &DB, folder: &Path) -> io::Result<()> {
    let logs = list_files(folder, WAL_EXTENSION)?;
    let columns = [Column::RaftLog, Column::RaftMeta, Column::State];
    let columns = columns.map(|column| cf_handle(db, column));
    let columns = columns.into_iter().collect::<io::Result<Vec<_>>>()?;
    let mut flush = FlushOptions::default();
    flush.set_wait(true);
    db.flush_cfs_opt(&columns.iter().collect::<Vec<_>>(), &flush).map_err(io_error)?;

    let tables = list_files(folder, TABLE_EXTENSION)?;
    let mut options = CompactOptions::default();
    options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
    // Let automatic compactions continue during this one.
    options.set_exclusive_manual_compaction(false);
    for column in columns {
        // This call does not report errors.
        db.compact_range_cf_opt(column, None::<&[u8]>, None::<&[u8]>, &options);
    }

    let mut old = [logs, tables].concat();
    for _ in 0..MAX_POLLS {
        // RocksDB does not replace an empty write-ahead log, so ignore empty files.
        old.retain(|path| fs::metadata(path).is_ok_and(|file| file.len() > 0));
        if old.is_empty() {
            return Ok(());
        }
        sleep(POLL_INTERVAL);
    }
    Err(io::Error::other(format!("{} files are still there", old.len())))
}

fn list_files(folder: &Path, kind: &str) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension() == Some(OsStr::new(kind)) {
            found.push(path);
        }
    }
    Ok(found)
}
