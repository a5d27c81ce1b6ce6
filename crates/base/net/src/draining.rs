//! Closes connections without failing their requests: one connection, or all those of a listener.

use std::pin::pin;

use hyper_util::server::graceful::GracefulConnection;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// The open connections of a listener. They begin to drain when this is dropped.
#[derive(Default)]
pub(crate) struct OpenConnections {
    signal: CancellationToken,
    tracker: TaskTracker,
}

impl OpenConnections {
    pub(crate) fn add(&self) -> Drain {
        Drain { signal: self.signal.child_token(), _open: self.tracker.token() }
    }

    /// Drains all connections, and waits until they are closed.
    pub(crate) async fn drain(self) {
        self.signal.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

impl Drop for OpenConnections {
    fn drop(&mut self) {
        self.signal.cancel();
    }
}

/// Drains one connection, which counts as open while a clone of this exists.
#[derive(Clone)]
pub(crate) struct Drain {
    signal: CancellationToken,
    _open: TaskTrackerToken,
}

/// Lets a service drain a connection, even after the client has cancelled its request.
pub struct DrainSignal(CancellationToken);

impl DrainSignal {
    /// Asks the client to use a new connection, in HTTP/2 by GOAWAY. Its open streams continue.
    pub fn send(&self) {
        self.0.cancel();
    }
}

impl Drain {
    pub(crate) fn signal(&self) -> DrainSignal {
        DrainSignal(self.signal.clone())
    }

    /// Makes the connection take no more requests, and close after the last response.
    pub(crate) fn begin(&self) {
        self.signal.cancel();
    }

    /// Returns a future that resolves when the connection must take no more requests.
    pub(crate) fn begun(&self) -> impl Future<Output = ()> + use<> {
        self.signal.clone().cancelled_owned()
    }

    /// Runs the connection to its end.
    pub(crate) async fn run<C: GracefulConnection>(self, connection: C) -> C::Output {
        let mut connection = pin!(connection);
        tokio::select! {
            biased;
            () = self.signal.cancelled() => {}
            ended = &mut connection => return ended,
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    }
}
