//! Keeps a copy of a node's diverged state before a repair replaces that state.

use std::path::PathBuf;
use std::{fmt, io};

use keystead_state_machine::View;

pub trait DivergedStateStore: Send + Sync + fmt::Debug + 'static {
    /// Writes `view` and its Raft `term` durably to a file identified by `name`, and returns the
    /// path. If that file already exists, it is left unchanged. This call blocks.
    fn save(&self, name: &str, view: &View, term: u64) -> io::Result<PathBuf>;
}
