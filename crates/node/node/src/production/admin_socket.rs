//! Serves the admin socket, and opens it again if its file is deleted.
//!
//! The memory of a node whose data directory was emptied may be the last copy of the keys, and an
//! operator needs the socket to save it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use keystead_admin::AdminSocket;
use keystead_audit::AuditTrail;
use keystead_background::EssentialTask;
use keystead_server::Readiness;
use tokio::fs::try_exists;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The socket serves until the process exits, so that operators can also observe a shutdown.
pub(super) async fn open(
    data_dir: &Path,
    readiness: Arc<Readiness>,
    audit: Arc<AuditTrail>,
) -> Result<()> {
    std::fs::create_dir_all(data_dir)?;
    let data_dir = data_dir.to_owned();
    let path = data_dir.join(AdminSocket::FILE_NAME);
    let mut socket = AdminSocket::bind(&path).await?;
    let task = EssentialTask::AdminSocket.spawn(async move {
        loop {
            let deletion = Box::pin(wait_for_deletion(data_dir.clone()));
            socket.serve(readiness.clone(), audit.clone(), deletion).await;
            socket = bind_again(&path).await;
        }
    });
    task.detach();
    Ok(())
}

/// A directory that has only been moved keeps its socket and its lock, until another takes its place.
async fn wait_for_deletion(data_dir: PathBuf) {
    let socket = data_dir.join(AdminSocket::FILE_NAME);
    while try_exists(&socket).await.unwrap_or(true) || !try_exists(&data_dir).await.unwrap_or(false)
    {
        sleep(POLL_INTERVAL).await;
    }
}

async fn bind_again(path: &Path) -> AdminSocket {
    loop {
        match AdminSocket::bind(path).await {
            Ok(socket) => return socket,
            Err(error) => tracing::debug!(%error, "the admin socket stays closed"),
        }
        sleep(POLL_INTERVAL).await;
    }
}
