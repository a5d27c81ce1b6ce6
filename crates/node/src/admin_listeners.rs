//! The admin socket and the listener for remote operators. Both open before the node is unsealed.

use std::sync::Arc;

use anyhow::Result;
use keystead_admin::{AdminListener, AdminSocket};
use keystead_audit::AuditTrail;
use keystead_background::{EssentialTask, TaskHandle};
use keystead_config::Config;
use keystead_server::Readiness;
use tokio_util::sync::{CancellationToken, DropGuard};

pub(crate) struct AdminListeners {
    pub(crate) remote_address: Option<std::net::SocketAddr>,
    remote_listener_task: Option<TaskHandle>,
    /// Dropping this guard stops the listener for remote operators.
    stop_guard: DropGuard,
}

impl AdminListeners {
    pub(crate) async fn open(
        config: &Config,
        operators: Option<AdminListener>,
        readiness: &Arc<Readiness>,
        audit: &Arc<AuditTrail>,
    ) -> Result<Self> {
        std::fs::create_dir_all(&config.data_dir)?;
        let socket = AdminSocket::bind(&config.data_dir.join(AdminSocket::FILE_NAME)).await?;
        // The socket serves until the process exits, so that operators can also observe a shutdown.
        let (served, trail) = (readiness.clone(), audit.clone());
        let never = Box::pin(std::future::pending());
        EssentialTask::AdminSocket.spawn(socket.serve(served, trail, never)).detach();
        let stopping = CancellationToken::new();
        let operators_address = operators.as_ref().map(AdminListener::address);
        let operators = operators.map(|listener| {
            let stop = Box::pin(stopping.clone().cancelled_owned());
            EssentialTask::OperatorListener.spawn(listener.serve(
                readiness.clone(),
                audit.clone(),
                stop,
                config.shutdown_grace,
            ))
        });
        Ok(Self {
            remote_address: operators_address,
            remote_listener_task: operators,
            stop_guard: stopping.drop_guard(),
        })
    }

    /// Stops the listener for remote operators, and waits for its running calls.
    pub(crate) async fn close(self) {
        drop(self.stop_guard);
        if let Some(operators) = self.remote_listener_task {
            operators.join().await;
        }
    }
}
