//! This crate has no code. Its build script provides RocksDB's compiled C++ library.
//!
//! `librocksdb-sys` alone needs half an hour for that, in each profile and each target directory.
//! `.cargo/config.toml` therefore tells it that the library is prebuilt, and the script `compile`
//! builds it in minutes, once for the machine.

// Only the build script needs this dependency.
use librocksdb_sys as _;
