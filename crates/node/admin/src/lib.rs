//! The admin API: gRPC for operators, on a Unix socket in the data directory and, if configured, on
//! a separate listener.
//!
//! The socket is protected twice, by its mode 0600 and by the kernel's peer credentials: only the
//! process's own user and root are served. Remote operators need a certificate from a CA that signs
//! only for operators, and `rights` decides what each of them may call. `calls` declares all calls.
#![forbid(unsafe_code)]

mod access;
mod accounts;
mod approval;
mod audit_gaps;
mod audited;
mod backup_status;
mod break_glass;
mod calls;
mod clock;
mod credentials;
mod declared_state;
mod errors;
mod fail_over;
mod guarded;
mod handlers;
mod health;
mod history_choice;
mod listener;
mod members;
mod operator_tls;
mod operators;
mod production;
mod regions;
mod removed_disks;
mod renewal;
mod repair;
mod repeated_revocations;
mod rights;
mod root_of_trust;
mod salvage;
mod service;
mod services;
mod setup;
mod status;
mod widened_access;
mod withdraw;

use std::fs::{File, OpenOptions, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_admin_api::proto::admin_server::AdminServer;
use keystead_admin_api::proto::operators_server::OperatorsServer;
use keystead_admin_api::proto::root_of_trust_server::RootOfTrustServer;
use keystead_audit::AuditTrail;
use keystead_net::accept::next_unix;
use keystead_server::Readiness;
use tokio::net::{UnixListener, UnixSocket, UnixStream};
use tonic::service::Routes;
use tonic::transport::Server;

pub use listener::AdminListener;
pub use operator_tls::OperatorTls;

/// The number of connections that may wait to be accepted.
const BACKLOG: u32 = 16;

/// The maximum size of a request. The file that `keystead access apply` sends can hold many policies.
const MAX_REQUEST_BYTES: usize = 32 * 1024 * 1024;

const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// How long calls may take to finish during shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for checking whether another process serves the socket.
const IN_USE_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, thiserror::Error)]
pub enum AdminSocketError {
    #[error("another process serves {0}: stop it first")]
    InUse(PathBuf),
    /// The node runs as another user.
    #[error("{0} belongs to user {1}: run this command as that user")]
    OtherOwner(PathBuf, u32),
    #[error("cannot create the admin socket: {0} exists and is not a socket")]
    NotASocket(PathBuf),
    // The message includes `cause`. If the field were named `source`, it would be printed twice.
    #[error("cannot open the admin socket {path}: {cause}")]
    Io {
        /// The path of the socket or directory.
        path: PathBuf,
        cause: io::Error,
    },
}

/// The bound admin socket of a node. Dropping it removes the socket file.
pub struct AdminSocket {
    listener: UnixListener,
    file: SocketFile,
    own_uid: u32,
}

impl AdminSocket {
    pub const FILE_NAME: &'static str = "admin.sock";

    /// Binds the socket at `path` with mode 0600. It replaces a socket that a dead process left
    /// behind, but not a socket that is being served.
    pub async fn bind(path: &Path) -> Result<Self, AdminSocketError> {
        let failed = |cause| AdminSocketError::Io { path: path.to_owned(), cause };
        // Hold the lock while the socket exists, so that two processes cannot both replace it.
        let lock = lock_socket_path(path)?;
        remove_abandoned_socket(path).await?;
        let socket = UnixSocket::new_stream().map_err(failed)?;
        socket.bind(path).map_err(failed)?;
        let file = SocketFile { path: path.to_owned(), _lock: lock };
        // No client can connect before `listen`, so the mode is set in time whatever the umask is.
        std::fs::set_permissions(path, Permissions::from_mode(0o600)).map_err(failed)?;
        let listener = socket.listen(BACKLOG).map_err(failed)?;
        let own_uid = own_uid().map_err(failed)?;
        Ok(Self { listener, file, own_uid })
    }

    /// Serves the admin API until `stop` resolves. A call fails if it cannot be audited.
    pub fn serve(
        self,
        served: Arc<Readiness>,
        audit: Arc<AuditTrail>,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let Self { listener, file, own_uid } = self;
            let calls = routes(service::AdminService::new(served, audit).into());
            let incoming = futures::stream::unfold(listener, move |listener| async move {
                let stream = accept(&listener, own_uid).await;
                Some((Ok::<_, io::Error>(stream), listener))
            });
            let (stopping, mut stopped) = tokio::sync::watch::channel(false);
            let serving = Server::builder()
                .timeout(CALL_TIMEOUT)
                .add_routes(calls)
                .serve_with_incoming_shutdown(incoming, async move {
                    // An error means that the sender was dropped, which also stops the server.
                    let _ = stopped.wait_for(|stopped| *stopped).await;
                });
            let bounded = async {
                stop.await;
                stopping.send_replace(true);
                tokio::time::sleep(STOP_TIMEOUT).await;
            };
            tokio::select! {
                served = serving => if let Err(error) = served {
                    tracing::error!(%error, "stopped serving the admin socket after an error");
                },
                () = bounded => tracing::warn!("calls on the admin socket were cut off"),
            }
            drop(file);
        })
    }
}

/// Builds the gRPC routes that the socket and the listener share.
fn routes(service: Arc<service::AdminService>) -> Routes {
    let operators = OperatorsServer::from_arc(Arc::clone(&service));
    let root_of_trust = RootOfTrustServer::from_arc(Arc::clone(&service));
    let admin = AdminServer::from_arc(service).max_decoding_message_size(MAX_REQUEST_BYTES);
    Routes::new(admin).add_service(root_of_trust).add_service(operators).prepare()
}

/// While this lock is held, no node can start on the data directory.
pub struct DataDirectoryLock {
    _lock: File,
}

impl DataDirectoryLock {
    /// Locks a data directory whose node is not running.
    pub fn acquire(folder: &Path) -> Result<Self, AdminSocketError> {
        let failed = |cause| AdminSocketError::Io { path: folder.to_owned(), cause };
        let owner = std::fs::metadata(folder).map_err(failed)?.uid();
        let own = own_uid().map_err(failed)?;
        let other_owner = || AdminSocketError::OtherOwner(folder.to_owned(), owner);
        // Do not run as root in another user's directory: the node could not read root's files.
        if own == 0 && owner != 0 {
            return Err(other_owner());
        }
        // Otherwise the owner may differ: root owns Kubernetes volumes, and nodes use group access.
        let lock =
            lock_socket_path(&folder.join(AdminSocket::FILE_NAME)).map_err(|error| match error {
                AdminSocketError::Io { cause, .. }
                    if owner != own && cause.kind() == io::ErrorKind::PermissionDenied =>
                {
                    other_owner()
                }
                error => error,
            });
        Ok(Self { _lock: lock? })
    }
}

/// The path of a bound socket, and the lock that reserves the path.
struct SocketFile {
    path: PathBuf,
    _lock: File,
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(&self.path) {
            tracing::debug!(%error, path = %self.path.display(), "the admin socket stays behind");
        }
    }
}

/// Locks the file `*.lock` next to the socket. That file is never removed: otherwise two processes
/// could lock two different files of the same name.
fn lock_socket_path(path: &Path) -> Result<File, AdminSocketError> {
    let failed = |cause| AdminSocketError::Io { path: path.to_owned(), cause };
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o600);
    let file = options.open(path.with_extension("lock")).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(AdminSocketError::InUse(path.to_owned())),
        Err(TryLockError::Error(cause)) => Err(failed(cause)),
    }
}

/// Removes the socket at `path` if no process serves it.
async fn remove_abandoned_socket(path: &Path) -> Result<(), AdminSocketError> {
    let failed = |cause| AdminSocketError::Io { path: path.to_owned(), cause };
    match std::fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
        Ok(found) if !found.file_type().is_socket() => {
            return Err(AdminSocketError::NotASocket(path.to_owned()));
        }
        Ok(_) => {}
    }
    match tokio::time::timeout(IN_USE_CHECK_TIMEOUT, UnixStream::connect(path)).await {
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            std::fs::remove_file(path).map_err(failed)
        }
        Ok(Err(error)) if error.kind() != io::ErrorKind::WouldBlock => Err(failed(error)),
        // The connection was accepted, or is queued in another process's backlog.
        _ => Err(AdminSocketError::InUse(path.to_owned())),
    }
}

/// Returns this process's user id, as the kernel reports it in the peer credentials of a socket.
fn own_uid() -> io::Result<u32> {
    let (_, other) = UnixStream::pair()?;
    Ok(other.peer_cred()?.uid())
}

/// Accepts the next connection from a permitted user.
async fn accept(listener: &UnixListener, own_uid: u32) -> UnixStream {
    loop {
        let stream = next_unix(listener).await;
        match stream.peer_cred() {
            Ok(peer) if is_operator(peer.uid(), own_uid) => return stream,
            Ok(peer) => tracing::warn!(user = peer.uid(), "the admin socket refused a user"),
            Err(error) => {
                tracing::warn!(%error, "the admin socket refused a connection without a user id")
            }
        }
    }
}

/// Returns whether `user` is root or the user that the node runs as.
fn is_operator(user: u32, own_uid: u32) -> bool {
    user == own_uid || user == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_process_user_and_root_are_operators() {
        assert!(is_operator(1000, 1000));
        assert!(is_operator(0, 1000));
        assert!(!is_operator(1001, 1000));
        assert!(!is_operator(1000, 0));
    }
}
