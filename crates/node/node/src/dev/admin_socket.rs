//! The admin socket of a development node.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_admin::AdminSocket;
use keystead_background::EssentialTask;
use tempfile::TempDir;
use tokio::sync::watch;

use super::regions::ResettableState;

/// Creates a private directory that can hold the socket.
pub fn temporary_directory() -> Result<TempDir> {
    let private = Permissions::from_mode(0o700);
    let folder = tempfile::Builder::new().prefix("keystead-").permissions(private).tempdir()?;
    let socket = folder.path().join(AdminSocket::FILE_NAME);
    UnixListener::bind(&socket).with_context(|| format!("create {}", socket.display()))?;
    fs::remove_file(socket)?;
    Ok(folder)
}

/// Serves the current Regions, and after a reset the new ones.
pub(super) async fn start(
    folder: &Path,
    mut states: watch::Receiver<Arc<ResettableState>>,
) -> Result<()> {
    let path = folder.join(AdminSocket::FILE_NAME);
    let mut socket = AdminSocket::bind(&path).await?;
    let task = EssentialTask::AdminSocket.spawn(async move {
        loop {
            let current = states.borrow_and_update().clone();
            let (readiness, audit) = (current.running.readiness.clone(), current.audit.clone());
            tokio::select! {
                () = socket.serve(readiness, audit, Box::pin(std::future::pending())) => return,
                Ok(()) = states.changed() => {}
            }
            socket = bind_again(&path, &mut states).await;
        }
    });
    task.detach();
    Ok(())
}

/// The node serves on without its socket, as when a cleaner has removed the temporary directory. The
/// next reset tries again.
async fn bind_again(
    path: &Path,
    states: &mut watch::Receiver<Arc<ResettableState>>,
) -> AdminSocket {
    loop {
        match AdminSocket::bind(path).await {
            Ok(socket) => return socket,
            Err(error) => {
                tracing::error!(%error, "stopped serving the admin socket after an error")
            }
        }
        if states.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}
