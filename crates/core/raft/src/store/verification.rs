//! Checks whether the files of an open RocksDB database would open again.
//!
//! The open database cannot tell: it keeps using files that were deleted, and never reads its
//! write-ahead log or its manifest again. So the check opens the directory a second time, read-only.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use rocksdb::{DB, Options, ReadOptions};
use rustix::fs::{Access, Advice, access, fadvise};
use rustix::io::Errno;

use super::rocks_helpers::{cf_handle, io_error};
use crate::traits::Column;

const LOCK_FILE: &str = "LOCK";
/// A start replaces or only reads all other files.
const FILES_WRITTEN_IN_PLACE: [&str; 2] = [LOCK_FILE, "promised"];

/// The device and the inode of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DirectoryId(u64, u64);

impl DirectoryId {
    pub(super) fn of(directory: &Path) -> io::Result<Self> {
        let metadata = fs::metadata(directory)?;
        Ok(Self(metadata.dev(), metadata.ino()))
    }

    /// Fails unless `directory` is still this one, and this process may write to it.
    pub(super) fn check_is_at(self, directory: &Path) -> io::Result<()> {
        match Self::of(directory) {
            Ok(found) if found == self => {}
            Ok(_) => return Err(damage("another directory has taken its place")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(damage("its directory was deleted or moved"));
            }
            Err(error) => return Err(error),
        }
        access(directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)?;
        for name in FILES_WRITTEN_IN_PLACE {
            match access(directory.join(name), Access::READ_OK | Access::WRITE_OK) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(error) => return Err(io::Error::other(format!("its file {name}: {error}"))),
            }
        }
        Ok(())
    }
}

/// Whether this process may open the lock file. The check does not open that file, because closing
/// it would release this process's lock.
pub(super) fn may_open_lock_file(directory: &Path) -> bool {
    let file = directory.join(LOCK_FILE);
    file.is_file() && access(&file, Access::READ_OK | Access::WRITE_OK).is_ok()
}

/// Opens the files in `directory` as a start would, but changes nothing. The result must have every
/// write that `running` has made so far.
pub(super) fn open_again(running: &DB, directory: &Path, mut options: Options) -> io::Result<DB> {
    // The second instance opens all tables at once, so `running` may delete them afterwards.
    options.set_max_open_files(-1);
    options.set_max_file_opening_threads(1);
    let columns = Column::ALL.map(Column::name);
    let written = running.latest_sequence_number();

    running.disable_file_deletions().map_err(io_error)?;
    let opened = DB::open_cf_for_read_only(&options, directory, columns, false);
    running.enable_file_deletions().map_err(io_error)?;

    let opened = opened.map_err(io_error)?;
    match written.saturating_sub(opened.latest_sequence_number()) {
        0 => Ok(opened),
        missing => Err(damage(&format!("its files lack the last {missing} writes"))),
    }
}

/// Makes the next reads of the files come from the disk. The kernel's cache would hide its damage.
pub(super) fn evict_from_cache(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // Closing the lock file would release this process's lock on it.
        if entry.file_name() == LOCK_FILE || !entry.file_type().is_ok_and(|kind| kind.is_file()) {
            continue;
        }
        // RocksDB reports a file that it needs and cannot open.
        if let Ok(file) = File::open(entry.path()) {
            // A file system without this call has no cache that it could clear.
            let _ = fadvise(&file, 0, None, Advice::DontNeed);
        }
    }
    Ok(())
}

/// Reads every row, which compares each block with its checksum. Ends early once `is_closing` is set.
pub(super) fn read_all_rows(database: &DB, is_closing: &AtomicBool) -> io::Result<()> {
    for column in Column::ALL {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        // A reader would skip the blocks of a deleted range, but a compaction fails on their damage.
        #[expect(deprecated, reason = "the Rust binding lacks RocksDB's VerifyChecksum")]
        options.set_ignore_range_deletions(true);
        let mut rows = database.raw_iterator_cf_opt(cf_handle(database, column)?, options);
        rows.seek_to_first();
        while rows.valid() && !is_closing.load(Ordering::Relaxed) {
            rows.next();
        }
        rows.status().map_err(io_error)?;
    }
    Ok(())
}

fn damage(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;
    use crate::traits::{Batch, Store};
    use crate::{OpenError, RocksStore};

    /// Opening the store again moves the batch from the write-ahead log into a table.
    fn write_table(directory: &Path, batch: Batch) -> RocksStore {
        let store = RocksStore::open(directory).unwrap();
        store.write(batch).unwrap();
        store.close().unwrap();
        RocksStore::open(directory).unwrap()
    }

    #[test]
    fn damage_among_the_rows_of_a_deleted_range_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let mut rng = fastrand::Rng::with_seed(0);
        let mut rows = Batch::default();
        for index in 0..200_u8 {
            let value = Vec::from_iter((0..500).map(|_| rng.u8(..)));
            rows.put(Column::RaftMeta, [index], value);
        }
        write_table(folder.path(), rows).close().unwrap();
        let files = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path());
        let table = files.filter(|path| path.extension().is_some_and(|kind| kind == "sst")).min();
        let table = File::options().write(true).open(table.unwrap()).unwrap();

        let mut deletion = Batch::default();
        deletion.delete_range(Column::RaftMeta, [0], [190]);
        let store = write_table(folder.path(), deletion);
        store.verify_files().unwrap();
        table.write_all_at(b"damage", 50_000).unwrap();
        store.verify_files().unwrap_err();
        store.close().unwrap();
        assert!(matches!(RocksStore::verify_tables(folder.path()), Err(OpenError::Damaged { .. })));
    }
}
