//! Waits for the next connection of a listener, also while the process has no file descriptor left.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

const RETRY_DELAY: Duration = Duration::from_millis(100);

pub async fn next_tcp(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        if let Some(accepted) = pause_after_error(listener.accept().await).await {
            return accepted;
        }
    }
}

pub async fn next_unix(listener: &UnixListener) -> UnixStream {
    loop {
        if let Some((stream, _)) = pause_after_error(listener.accept().await).await {
            return stream;
        }
    }
}

pub(crate) async fn pause_after_error<T>(accepted: io::Result<T>) -> Option<T> {
    if let Err(error) = &accepted {
        // Out of file descriptors, most likely: wait for some to be closed.
        tracing::warn!(%error, "cannot accept a connection");
        tokio::time::sleep(RETRY_DELAY).await;
    }
    accepted.ok()
}
