//! The nodes that `KEYSTEAD_LOCAL_NODES` lists, such as the three of `scripts/cluster`.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use keystead_admin::AdminSocket;
use keystead_admin_api::client::{AdminClient, AdminClientError};

/// The data directories of one cluster's nodes on this machine, separated by colons.
const VARIABLE: &str = "KEYSTEAD_LOCAL_NODES";

/// Returns the listed data directories.
pub(super) fn listed() -> Vec<PathBuf> {
    let text = std::env::var_os(VARIABLE).unwrap_or_default();
    std::env::split_paths(&text).filter(|path| !path.as_os_str().is_empty()).collect()
}

pub(super) async fn connect(data_dir: &Path) -> Result<AdminClient, AdminClientError> {
    AdminClient::connect_local(&data_dir.join(AdminSocket::FILE_NAME)).await
}

/// Connects to the first node that runs. If none does, returns the error of the first.
pub(super) async fn connect_to_any(first: &Path, others: &[PathBuf]) -> Result<AdminClient> {
    let is_down = |result: &_| matches!(result, Err(AdminClientError::NoNode { .. }));
    let of_first = connect(first).await;
    if is_down(&of_first) {
        for other in others {
            let of_other = connect(other).await;
            if !is_down(&of_other) {
                return Ok(of_other?);
            }
        }
    }
    Ok(of_first?)
}

/// A variable is easily forgotten, so it never wins silently over another node that runs here.
/// `default_dir` is the data directory that a command would use without the variable.
pub(super) async fn refuse_if_another_runs(default_dir: &Path, listed: &[PathBuf]) -> Result<()> {
    let Ok(real_path) = default_dir.canonicalize() else { return Ok(()) };
    let is_listed =
        listed.iter().any(|path| path.canonicalize().is_ok_and(|path| path == real_path));
    if is_listed || matches!(connect(default_dir).await, Err(AdminClientError::NoNode { .. })) {
        return Ok(());
    }
    bail!(
        "{VARIABLE} names other nodes than the one that runs in {}; unset the variable, or choose a \
         node with --data-dir",
        default_dir.display()
    )
}
