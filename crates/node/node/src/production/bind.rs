//! The first phase: opens the ports, so that a mistake in them shows before the node waits for anything.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_admin::AdminListener;
use keystead_config::Config;
use keystead_net::listener::Listener;
use keystead_net::stream_listener::StreamListener;
use keystead_net::tls::TlsIdentity;
use keystead_raft::peer::PeerListener;
use keystead_server::{NodeCertificates, Readiness};
use tokio::sync::watch;

use super::admin_socket;
use super::process::Process;
use super::renewals::Renewals;
use crate::serve::start_monitoring_listener;
use crate::setup::{load_kmip_tls, load_operator_tls, load_tls};

/// The node's ports, and what they present.
pub(super) struct Ports {
    pub clients: Listener,
    /// The phase `join` takes this.
    pub members: Option<PeerListener>,
    /// The phase `join` takes this.
    pub operators: Option<AdminListener>,
    /// The KMIP port stays closed until the node serves, so that its clients try another node.
    pub kmip_tls: Option<TlsIdentity>,
    /// The address of `/healthz`, `/readyz` and `/metrics`, which are served from this phase on.
    pub monitoring_address: SocketAddr,
    pub readiness: Arc<Readiness>,
    pub renewals: Renewals,
    /// The settings that members should share, as they were when the ports loaded their CAs. The files
    /// of the CAs may change while the node waits for its cluster or its seal.
    pub shared_settings: BTreeMap<String, String>,
    has_admin_socket: bool,
}

pub(super) async fn bind(process: &Process<'_>) -> Result<Ports> {
    let config = process.config;
    let shared_settings = keystead_config::shared::read_report(config);
    let clients = Listener::bind(config.client_addr, load_tls(config)?).await?;
    let clients = clients.with_proxies(config.proxies.clone());
    let members = bind_members(config).await?;
    let operators = bind_operators(config).await?;
    // This only finds mistakes early.
    drop(bind_kmip(config, load_kmip_tls(config)?).await?);
    let kmip_tls = load_kmip_tls(config)?;

    let listeners = operators.iter().map(AdminListener::listener).chain([&clients]);
    let kmip_chain = kmip_tls.as_ref().and_then(TlsIdentity::served_chain);
    let chains: Vec<_> = listeners.filter_map(Listener::served_chain).chain(kmip_chain).collect();
    let renewals = Renewals::new(config, &chains, operators.as_ref());
    let certificates = NodeCertificates {
        served: chains,
        trusted: config.trusted_cas(),
        renewal: Some(renewals.of_node.clone()),
        has_successor_ca: operators.as_ref().is_some_and(|port| port.trust().has_successor_ca()),
    };

    let readiness = watch_health(process, certificates);
    let (_, reported) = watch::channel(readiness.clone());
    let exporters = process.exporters.as_ref();
    let monitoring_address =
        start_monitoring_listener(config.monitoring_addr, false, reported, exporters).await?;
    Ok(Ports {
        clients,
        members,
        operators,
        kmip_tls,
        monitoring_address,
        readiness,
        renewals,
        shared_settings,
        has_admin_socket: false,
    })
}

impl Ports {
    /// Opens the admin socket, unless it is open. Its lock keeps other programs out of the data
    /// directory.
    pub(super) async fn open_admin_socket(&mut self, process: &Process<'_>) -> Result<()> {
        if self.has_admin_socket {
            return Ok(());
        }
        let data_dir = &process.config.data_dir;
        admin_socket::open(data_dir, self.readiness.clone(), process.audit.clone()).await?;
        self.has_admin_socket = true;
        Ok(())
    }
}

fn watch_health(process: &Process<'_>, certificates: NodeCertificates) -> Arc<Readiness> {
    let config = process.config;
    let readiness = Readiness::starting()
        .with_unseal_gate(process.gate.clone())
        .with_audit_trail(process.audit.clone())
        .with_transit(config.transit.clone())
        .with_certificates(certificates);
    let readiness = Arc::new(readiness);
    keystead_server::watch_health(&readiness, &config.name, &config.cluster.seeds);
    readiness
}

async fn bind_members(config: &Config) -> Result<Option<PeerListener>> {
    let Some(address) = config.member_addr else { return Ok(None) };
    let listener = PeerListener::bind(address).await;
    Ok(Some(listener.with_context(|| format!("listen on {address} for members"))?))
}

async fn bind_operators(config: &Config) -> Result<Option<AdminListener>> {
    match (&config.admin, load_operator_tls(config)?) {
        (Some(admin), Some(tls)) => Ok(Some(AdminListener::bind(admin.listen, tls).await?)),
        _ => Ok(None),
    }
}

pub(super) async fn bind_kmip(
    config: &Config,
    tls: Option<TlsIdentity>,
) -> Result<Option<StreamListener>> {
    let Some((kmip, tls)) = config.kmip.as_ref().zip(tls) else { return Ok(None) };
    Ok(Some(StreamListener::bind(kmip.listen, tls, config.proxies.clone()).await?))
}
