//! The second phase: a node with an empty data directory finds its cluster, or learns that it must
//! create one. Then the node opens to operators.

mod former_ids;

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use keystead_config::Config;
use keystead_lifecycle::boot;
use keystead_lifecycle::cluster::{self, ClusterDiscovery, JoinCredential};
use keystead_raft::RECOVERY_ADVICE;
use keystead_raft::peer::{GrpcTransport, LastAddresses, PeerListener};
use keystead_server::StartStep;

use self::former_ids::note_former_ids;
use super::bind::Ports;
use super::operator_port::OperatorPort;
use super::process::Process;
use crate::setup::read_join_credential;
use crate::{earlier_cluster, remembered_seeds};

/// Where the node's state comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cluster {
    /// The data directory belongs to a cluster, or has just joined one.
    Existing,
    /// This node must create the cluster.
    New,
}

/// How the node reaches the other members, and they reach it.
pub(super) struct Network {
    /// The configuration, whose seeds include the remembered ones after damage.
    pub config: Config,
    pub transport: Arc<GrpcTransport>,
    pub listener: Option<PeerListener>,
    /// The join secret or token for joining a cluster. A secret also serves to admit other nodes.
    pub credential: Option<JoinCredential>,
}

pub(super) struct Joined {
    pub cluster: Cluster,
    pub network: Network,
    pub operators: Option<OperatorPort>,
}

pub(super) async fn join(process: &Process<'_>, ports: &mut Ports) -> Result<Joined> {
    let operators = ports.operators.take();
    let mut network = Network::open(process.config, ports.members.take())?;
    let finding = Box::pin(find_cluster(process, &mut network));
    let finding = StartStep::Joining.run(&ports.clients, finding);
    let cluster = match &operators {
        Some(operators) => StartStep::Joining.run(operators.listener(), Box::pin(finding)).await?,
        None => finding.await?,
    };

    // The next phase may need an operator.
    ports.open_admin_socket(process).await?;
    let operators =
        operators.map(|listener| OperatorPort::serve(listener, process, ports.readiness.clone()));
    Ok(Joined { cluster, network, operators })
}

impl Network {
    fn open(configured: &Config, listener: Option<PeerListener>) -> Result<Self> {
        let config = remembered_seeds::add_after_damage(configured);
        let credential_file = config.cluster.join_secret_file.as_deref();
        let credential = credential_file.map(read_join_credential).transpose()?;
        let addresses = Arc::new(LastAddresses::open(&config.data_dir));
        let listener = listener.map(|listener| listener.with_last_addresses(addresses.clone()));
        let transport = GrpcTransport::new(&config.cluster.seeds, config.timings.clone());
        let transport = Arc::new(transport.with_last_addresses(addresses));
        Ok(Self { config, transport, listener, credential })
    }
}

async fn find_cluster(process: &Process<'_>, network: &mut Network) -> Result<Cluster> {
    let config = &network.config;
    if boot::read_metadata(&process.data_location())?.is_some() {
        // A formatted directory without a certificate means that a bootstrap has crashed.
        let resumes_bootstrap =
            config.cluster.bootstrap_expect.is_some() && !cluster::has_identity(&config.data_dir);
        return Ok(if resumes_bootstrap { Cluster::New } else { Cluster::Existing });
    }

    let earlier = Box::pin(earlier_cluster::find(config, process.audit.clone()));
    let has_seeds = !config.cluster.seeds.is_empty();
    let Some(credential) = network.credential.as_ref().filter(|_| has_seeds) else {
        if let Some(found) = earlier.await {
            bail!(
                "the data directory is empty, but an earlier cluster has left {found}. \
                {RECOVERY_ADVICE}"
            );
        }
        bail!(
            "the data directory is empty; run `keystead cluster init` to create a cluster, or \
            `keystead cluster join` to join one"
        );
    };
    if !credential.secret.is_token() {
        config.seals.open_available(&[]).context(
            "open the seal of the cluster; copy it from another member, or join with a token \
            (`keystead cluster join`)",
        )?;
    }
    note_former_ids(config, &credential.secret).await?;
    let listener = network.listener.take();
    let listener = listener.context("listen.peers is missing: the other members connect to it")?;
    let discovery = ClusterDiscovery {
        region: &config.region,
        data_dir: &config.data_dir,
        seals: &config.seals,
        name: &config.name,
        seeds: &config.cluster.seeds,
        join_credential: credential,
        expected_nodes: config.cluster.bootstrap_expect,
        creates_on_request: config.cluster.creates_on_request,
    };
    let (listener, has_joined) = discovery.wait_for_cluster(listener, earlier).await;
    network.listener = Some(listener);
    Ok(if has_joined? { Cluster::Existing } else { Cluster::New })
}
