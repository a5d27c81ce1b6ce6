//! A development node: it needs no setup, and may serve several Regions.

mod admin_socket;
mod controls;
mod cors;
mod directory;
mod faults;
mod kmip;
mod local_kms_seed;
mod predefined_key;
mod region_set;
mod regions;
pub mod seed;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use keystead_background::EssentialTask;
use keystead_net::listener::Listener;
use keystead_net::stream_listener::StreamListener;
use keystead_region::accounts::NewAccount;
use keystead_server::KmipService;
use keystead_types::Region;
use tokio_util::sync::CancellationToken;

use crate::serve;
use crate::signals::ShutdownSignals;
use regions::DevNode;
use seed::Seed;

pub use admin_socket::temporary_directory;
pub use cors::parse_origin;
pub use directory::{refuse_server_directory, stored_regions};
pub use kmip::DevKmip;
pub use region_set::DevConfig;

const MONITORING_ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 9472);

const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);

/// The addresses at which the node listens.
#[derive(Clone, Copy)]
pub struct Addresses {
    pub clients: SocketAddr,
    pub monitoring: SocketAddr,
    pub kmip: Option<SocketAddr>,
}

/// Gets the first account and the first Region.
pub type Announce = dyn Fn(&NewAccount, &Region, Addresses) -> Result<()> + Sync;

/// Reads a seed file (the initial contents of the node): TOML, or YAML in the format of local-kms.
pub fn read_seed(path: &Path) -> Result<Seed> {
    let parse = if local_kms_seed::is_yaml(path) { local_kms_seed::parse } else { Seed::parse };
    let failed = || format!("read seed file {}", path.display());
    let text = keystead_files::text::read(path).with_context(failed)?;
    parse(&text).with_context(failed)
}

/// Runs a development node until it stops. Calls `announce` once the node is ready.
pub async fn run(
    config: DevConfig,
    address: SocketAddr,
    signals: ShutdownSignals,
    announce: &Announce,
) -> Result<()> {
    let listener = Listener::bind(address, None).await?;
    let kmip = match &config.kmip {
        Some(kmip) => Some(kmip.bind().await?),
        None => None,
    };
    let node = Arc::new(DevNode::start(config).await?);
    let serving = async {
        let DevConfig { accounts, regions, .. } = &*node.config;
        if let Some(folder) = node.config.socket_dir() {
            admin_socket::start(folder, node.state.subscribe()).await?;
        }
        let (address, readiness) = (MONITORING_ADDRESS.into(), node.readiness.subscribe());
        let operations = serve::start_monitoring_listener(address, true, readiness, None).await?;
        if let Some((account, region)) = accounts.first().zip(regions.first()) {
            let kmip = kmip.as_ref().map(StreamListener::address);
            announce(
                account,
                region,
                Addresses { clients: listener.address(), monitoring: operations, kmip },
            )?;
        }
        let (stopping, own_node) = (CancellationToken::new(), node.clone());
        let kmip = async {
            let Some((listener, first)) = kmip.zip(accounts.first()) else { return };
            let service = KmipService::new(first.account, move || {
                own_node.current_state().running.front.clone()
            });
            let stop = Box::pin(stopping.cancelled());
            let serving = listener.serve(Arc::new(service), stop, SHUTDOWN_GRACE);
            // After a failure, the listener of the clients stops too, and reports it.
            let _ = EssentialTask::KmipListener.run(serving).await;
        };
        let (running, guard) = (node.state.subscribe(), stopping.clone().drop_guard());
        let clients = serve::serve_until_stopped(
            listener,
            node.clone(),
            running,
            SHUTDOWN_GRACE,
            signals,
            guard,
        );
        tokio::join!(clients, kmip).0
    };
    let outcome = serving.await;
    let last = node.current_state();
    let outcome = outcome.and(last.regions.stop_later_regions().await);
    serve::shut_down(last.running.front.regions(), outcome).await
}
