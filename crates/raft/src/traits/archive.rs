//! The archive for a state that is about to be replaced.

use std::path::PathBuf;
use std::{fmt, io};

use keystead_state::View;

/// Stores copies of a node's diverged state.
pub trait Archive: Send + Sync + fmt::Debug + 'static {
    /// Writes a state durably under `name`, unless that name exists, and returns its file. `term`
    /// is the Raft term. This call blocks.
    fn save(&self, name: &str, view: &View, term: u64) -> io::Result<PathBuf>;
}
