//! The implementations of [`crate::traits::Store`]: RocksDB, in memory, and simulated.

mod memory;
mod rewrite;
mod rocks;
mod rocks_helpers;
#[cfg(any(test, feature = "testkit"))]
mod sim;
mod verification;
pub(crate) mod watermark_file;

pub use memory::MemStore;
pub use rocks::{OpenError, RocksStore};
#[cfg(any(test, feature = "testkit"))]
pub use sim::SimStore;
