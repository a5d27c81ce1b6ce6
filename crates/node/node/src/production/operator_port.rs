//! The listener for remote operators, which serves from before the node is unsealed.

use std::net::SocketAddr;
use std::sync::Arc;

use keystead_admin::AdminListener;
use keystead_background::{EssentialTask, TaskHandle};
use keystead_server::Readiness;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::process::Process;

pub(super) struct OperatorPort {
    pub address: SocketAddr,
    task: TaskHandle,
    /// Dropping this guard makes the listener finish its calls.
    stop_guard: DropGuard,
}

impl OperatorPort {
    pub(super) fn serve(
        listener: AdminListener,
        process: &Process<'_>,
        readiness: Arc<Readiness>,
    ) -> Self {
        let address = listener.address();
        let stopping = CancellationToken::new();
        let stop = Box::pin(stopping.clone().cancelled_owned());
        let grace = process.config.shutdown_grace;
        let serving = listener.serve(readiness, process.audit.clone(), stop, grace);
        let task = EssentialTask::OperatorListener.spawn(serving);
        Self { address, task, stop_guard: stopping.drop_guard() }
    }

    /// Stops the listener, and waits for its running calls.
    pub(super) async fn close(self) {
        drop(self.stop_guard);
        self.task.join().await;
    }
}
