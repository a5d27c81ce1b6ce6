//! The phase after a start that has found the database damaged: sets it aside, once the cluster has
//! confirmed that this is safe.

use anyhow::Result;
use keystead_server::StartStep;

use super::bind::Ports;
use super::damaged_database::DamagedDatabase;
use super::process::Process;

pub(super) async fn heal(
    process: &Process<'_>,
    mut ports: Ports,
    damaged: DamagedDatabase<'_>,
) -> Result<()> {
    // The damage may have ended the phase `join` before that opened the socket.
    ports.open_admin_socket(process).await?;
    let healing = Box::pin(damaged.set_aside_when_confirmed(&ports.readiness));
    StartStep::Joining.run(&ports.clients, healing).await
}
