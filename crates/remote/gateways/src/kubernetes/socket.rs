//! The KMS plugin's Unix socket. Any process that can connect can decrypt Kubernetes' data keys.

use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::{FutureExt, stream};
use keystead_net::accept::next_unix;
use tokio::net::{UnixListener, UnixSocket, UnixStream};
use tonic::service::Routes;
use tonic::transport::Server;

use super::any_authority::AnyAuthority;

/// The longest socket path on Linux.
const MAX_PATH_BYTES: usize = 107;

/// Parses a socket path. Accepts the prefix `unix://`, which the Kubernetes configuration uses.
pub fn parse_path(text: &str) -> Result<PathBuf> {
    let text = text.trim().trim_start_matches("unix://");
    let is_abstract = text.trim_start_matches('/').starts_with('@');
    ensure!(!is_abstract, "every user could connect to an abstract socket; use a path");
    let path = std::path::absolute(text)?;
    ensure!(
        path.as_os_str().len() <= MAX_PATH_BYTES,
        "a socket's path has at most {MAX_PATH_BYTES} bytes"
    );
    Ok(path)
}

/// Listens on a socket that only this user and root can use. Replaces an abandoned socket file.
pub async fn listen(path: &Path) -> Result<UnixListener> {
    if let Ok(found) = fs::symlink_metadata(path) {
        ensure!(
            found.file_type().is_socket(),
            "it exists and is no socket; choose another --socket"
        );
        match UnixStream::connect(path).await {
            Ok(_) => bail!("another process listens there; stop it, or choose another --socket"),
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => fs::remove_file(path)?,
            Err(error) => return Err(error.into()),
        }
    }
    path.parent().map(fs::create_dir_all).transpose().context("create its directory")?;
    let socket = UnixSocket::new_stream()?;
    socket.bind(path)?;
    // No client can connect before `listen`, so setting the mode here leaves no race.
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(socket.listen(128)?)
}

/// Serves until `stop`, and then finishes requests for at most `grace`.
pub async fn serve(
    listener: UnixListener,
    routes: Routes,
    stop: impl Future<Output = ()>,
    grace: Duration,
) -> Result<()> {
    let incoming = stream::unfold(listener, |listener| async {
        Some((std::io::Result::Ok(AnyAuthority::new(next_unix(&listener).await)), listener))
    });
    let stop = stop.shared();
    let server = Server::builder().add_routes(routes);
    tokio::select! {
        served = server.serve_with_incoming_shutdown(incoming, stop.clone()) => Ok(served?),
        () = stop.then(|()| tokio::time::sleep(grace)) => Ok(()),
    }
}
