//! The fourth phase: opens the database, starts Raft, and lets the other members in.

use std::sync::Arc;

use anyhow::Result;
use keystead_background::{EssentialTask, Job};
use keystead_config::Config;
use keystead_lifecycle::boot::NodeSetup;
use keystead_lifecycle::cluster::{self, MemberJoinHandler};
use keystead_lifecycle::seals::keep_seals_open;
use keystead_multi_region::{GrpcRegionTransport, RegionListener};
use keystead_raft::peer::join::JoinSecret;
use keystead_raft::peer::{GrpcTransport, NodeTlsIdentity};
use keystead_region::region::RegionServer;
use keystead_server::{ServedRegion, StartStep};

use super::bind::Ports;
use super::damaged_database::verify_tables_if_healing;
use super::join::{Cluster, Joined, Network};
use super::operator_port::OperatorPort;
use super::process::Process;
use super::unseal::Unsealed;
use crate::setup::{build_node_setup, region_options, request_settings};

pub(super) struct Loaded {
    pub region: Arc<ServedRegion>,
    /// The seeds through which the node becomes a member; `None` if it has no port for members.
    pub seeds: Option<Vec<String>>,
    pub other_regions: Option<RegionListener>,
    pub operators: Option<OperatorPort>,
    /// The secret with which the node admits other nodes.
    pub join_secret: Option<JoinSecret>,
}

pub(super) async fn load(
    process: &Process<'_>,
    ports: &Ports,
    joined: Joined,
    unsealed: Unsealed,
) -> Result<Loaded> {
    let Joined { cluster, network, operators } = joined;
    let seeds = network.listener.as_ref().map(|_| network.config.cluster.seeds.clone());
    // A join token is single-use, so only a join secret is kept to admit other nodes.
    let given = network.credential.as_ref().map(|credential| credential.secret.clone());
    let join_secret = given.filter(|secret| !secret.is_token());
    let loading = async {
        if join_secret.is_some() && matches!(cluster, Cluster::Existing) {
            verify_tables_if_healing(process.config).await?;
        }
        let region = open_region(process, &network, cluster, unsealed).await?;
        let other_regions = match connect(process, &region, network, join_secret.clone()).await {
            Ok(listener) => listener,
            Err(error) => {
                // Close the database, because exiting while it is open may abort the process.
                drop(region.server.node().shutdown().await);
                return Err(error);
            }
        };
        // Requests wait until the node has compared itself with its archive, and has reported its
        // audit trail. The jobs of the next phase do both.
        region.hold_reads_for_witness();
        process.audit.gate.hold();
        Ok(Loaded { region, seeds, other_regions, operators, join_secret })
    };
    StartStep::Loading.run(&ports.clients, Box::pin(loading)).await
}

/// Opens or creates the database, and starts Raft on it.
async fn open_region(
    process: &Process<'_>,
    network: &Network,
    cluster: Cluster,
    unsealed: Unsealed,
) -> Result<Arc<ServedRegion>> {
    let config = &network.config;
    let settings = request_settings(config)?;
    let options = region_options(config, process.config_file)?;
    let location = process.data_location();
    let transport = network.transport.clone();
    let setup =
        build_node_setup(config, &location, &unsealed.seals, transport, network.listener.as_ref());
    let setup = NodeSetup { received_wrapped_root_key: unsealed.received_root_key, ..setup };
    let server = match cluster {
        Cluster::Existing => setup.open().await?,
        Cluster::New => setup.open_or_initialise().await?,
    };
    let region = ServedRegion::new(server.with_settings(settings), process.audit.clone(), options);
    if config.cluster.heals {
        cluster::enable_healing(&region.server, config.cluster.heal_after);
    }
    let context = (region.server.clone(), config.seals.clone());
    Job::SealOpening.spawn(context, |(server, seals)| keep_seals_open(server, seals)).detach();
    Ok(region)
}

/// Serves the other members until the process exits. Returns the listener for other Regions, which the
/// next phase serves.
async fn connect(
    process: &Process<'_>,
    region: &ServedRegion,
    network: Network,
    join_secret: Option<JoinSecret>,
) -> Result<Option<RegionListener>> {
    let Network { config, transport, listener, .. } = network;
    let server = &region.server;
    if listener.is_none() && config.region_addr.is_none() {
        // A single node has no member certificate, so a CA rotation need not wait for it.
        server.node().set_ca_rotation_step(u64::MAX);
        return Ok(None);
    }
    let identity = take_identity(&config, server, &transport).await?;

    let exchange = &region.peer_exchange;
    exchange.set_transport(Arc::new(GrpcRegionTransport::new(identity.clone())));
    let other_regions = match config.region_addr {
        Some(address) => Some(RegionListener::bind(address, exchange.clone(), &identity).await?),
        None => None,
    };

    if let Some(listener) = listener {
        let joining = MemberJoinHandler::new(server.clone(), config.name, process.audit.clone())
            .with_unsealing(config.cluster.may_unseal_members);
        let inbox = server.node().peer_request_handler();
        let serving = listener.serve(identity, inbox, (join_secret, Arc::new(joining)));
        EssentialTask::MemberListener.spawn(serving).detach();
    }
    Ok(other_regions)
}

/// Loads the certificate that the node shows to other members, checks with it that the disk was not
/// rolled back, and keeps it renewed.
async fn take_identity(
    config: &Config,
    server: &Arc<RegionServer>,
    transport: &GrpcTransport,
) -> Result<Arc<NodeTlsIdentity>> {
    let identity = Arc::new(cluster::ensure_identity(server, &config.data_dir).await?);
    // A sole voter calls the seeds before it listens, and their answers must not be late.
    if !server.node().leads_as_sole_voter() {
        identity.announce_process();
    }
    transport.set_identity(identity.clone());
    cluster::check_for_rollback(server, &identity, &config.data_dir, &config.cluster.seeds).await?;
    identity.announce_process();

    let context = (server.clone(), identity.clone(), config.data_dir.clone());
    let renewal =
        Job::MemberCertificate.spawn(context, |(server, identity, data_dir)| async move {
            cluster::run_renewals(&server, &identity, &data_dir).await;
        });
    renewal.detach();
    Ok(identity)
}
