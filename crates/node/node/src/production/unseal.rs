//! The third phase: waits for a seal that opens the root key.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result};
use keystead_crypto::seal::{Seal, WrappedRootKey, file};
use keystead_lifecycle::boot;
use keystead_raft::peer::PeerListener;
use keystead_server::StartStep;
use keystead_types::NodeId;

use super::bind::Ports;
use super::process::Process;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Unsealed {
    /// The seal that opens the root key. In a new cluster, all the seals that will wrap it.
    pub seals: Vec<Seal>,
    /// The wrapped root key, if it has come from another member.
    pub received_root_key: Option<WrappedRootKey>,
}

pub(super) async fn unseal(
    process: &Process<'_>,
    ports: &Ports,
    members: Option<&PeerListener>,
) -> Result<Unsealed> {
    let Some(metadata) = boot::read_metadata(&process.data_location())? else {
        return open_seals_of_new_cluster(process);
    };
    let unsealing = Box::pin(process.gate.wait_until_unsealed(&metadata));
    let opened = tokio::select! {
        opened = StartStep::Unsealing.run(&ports.clients, unsealing) => opened,
        never = tell_members(process, members, metadata.node_id) => match never {},
    };
    let opened = opened.context("open the root key")?;
    Ok(Unsealed { seals: vec![opened.seal], received_root_key: opened.wrapped_root_key })
}

/// Tells the other members that this node is sealed, once its automatic seals have failed. Until then,
/// their connections wait.
async fn tell_members(
    process: &Process<'_>,
    members: Option<&PeerListener>,
    node: NodeId,
) -> Infallible {
    if let Some(listener) = members {
        while !process.gate.is_awaiting_unseal() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        listener.announce_sealed(node).await;
    }
    std::future::pending().await
}

/// There is no root key yet, so there is nothing to wait for.
fn open_seals_of_new_cluster(process: &Process<'_>) -> Result<Unsealed> {
    let configured = &process.config.seals;
    for path in &configured.files {
        file::open_for_new_seal(path)?;
    }
    let seals = configured.open_or_create(&[], false).collect::<Result<_, _>>()?;
    Ok(Unsealed { seals, received_root_key: None })
}
