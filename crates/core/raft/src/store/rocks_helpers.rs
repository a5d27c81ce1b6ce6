//! RocksDB helpers: looks up column families and converts errors.

use std::io;

use rocksdb::{ColumnFamily, DB};

use crate::traits::Column;

pub(super) fn cf_handle(db: &DB, column: Column) -> io::Result<&ColumnFamily> {
    db.cf_handle(column.name())
        .ok_or_else(|| io::Error::other(format!("column family {} is missing", column.name())))
}

pub(super) fn io_error(error: rocksdb::Error) -> io::Error {
    let kind = match error.kind() {
        rocksdb::ErrorKind::Corruption => io::ErrorKind::InvalidData,
        _ => io::ErrorKind::Other,
    };
    io::Error::new(kind, error)
}
