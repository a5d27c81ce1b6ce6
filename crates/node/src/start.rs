//! Starts a production node: finds its cluster, waits until it is unsealed, and opens its Region.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use keystead_audit::AuditTrail;
use keystead_background::{EssentialTask, Job, TaskHandle};
use keystead_config::Config;
use keystead_crypto::seal::{Seal, WrappedRootKey, file};
use keystead_lifecycle::boot::{self, DataLocation, NodeSetup};
use keystead_lifecycle::cluster::{self, ClusterDiscovery, JoinCredential, MemberJoinHandler};
use keystead_lifecycle::seals::{OpenedSeal, UnsealGate, keep_seals_open};
use keystead_net::listener::Listener;
use keystead_peers::{GrpcRegionTransport, RegionListener};
use keystead_raft::RECOVERY_ADVICE;
use keystead_raft::peer::{GrpcTransport, LastAddresses, PeerListener};
use keystead_server::{ServedRegion, StartStep};

use crate::earlier_cluster;
use crate::setup::{build_node_setup, read_join_credential, region_options, request_settings};

/// A node during startup, before it takes part in the cluster.
pub(crate) struct StartingNode<'a> {
    config: &'a Config,
    audit: Arc<AuditTrail>,
    config_file: &'a Path,
    location: DataLocation,
    transport: Arc<GrpcTransport>,
    peer_listener: Option<PeerListener>,
    /// The join secret or token for joining a cluster. A secret also serves to admit other nodes.
    join_credential: Option<JoinCredential>,
}

pub(crate) struct StartedNode {
    pub(crate) region: Arc<ServedRegion>,
    pub(crate) peer_listener_task: Option<TaskHandle>,
    pub(crate) region_listener: Option<RegionListener>,
}

impl<'a> StartingNode<'a> {
    pub(crate) fn new(
        config: &'a Config,
        config_file: &'a Path,
        audit: Arc<AuditTrail>,
        peers: Option<PeerListener>,
    ) -> Result<Self> {
        let location = DataLocation::Folder(config.data_dir.clone());
        let ticket =
            config.cluster.join_secret_file.as_deref().map(read_join_credential).transpose()?;
        let addresses = Arc::new(LastAddresses::open(&config.data_dir));
        let peers = peers.map(|listener| listener.with_last_addresses(addresses.clone()));
        let transport = Arc::new(
            GrpcTransport::new(&config.cluster.seeds, config.timings.clone())
                .with_last_addresses(addresses),
        );
        Ok(Self {
            config,
            audit,
            config_file,
            location,
            transport,
            peer_listener: peers,
            join_credential: ticket,
        })
    }

    /// Joins a cluster if the data directory is empty. Returns `true` if this node must instead
    /// bootstrap a new cluster.
    pub(crate) async fn join_or_bootstrap(&mut self) -> Result<bool> {
        let config = self.config;
        // A formatted directory without a certificate means that a bootstrap crashed: resume it.
        let bootstraps =
            config.cluster.bootstrap_expect.is_some() && !cluster::has_identity(&config.data_dir);
        if boot::read_metadata(&self.location)?.is_some() {
            return Ok(bootstraps);
        }
        let Some(ticket) =
            self.join_credential.as_ref().filter(|_| !config.cluster.seeds.is_empty())
        else {
            if let Some(found) = earlier_cluster::find(config, self.audit.clone()).await {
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
        if !ticket.secret.is_token() {
            let seals = config.seals.open_available(&[]);
            seals.context(
                "open the seal of the cluster; copy it from another member, or join with a token \
                (`keystead cluster join`)",
            )?;
        }
        let listener = self
            .peer_listener
            .take()
            .context("listen.peers is missing: the other members connect to it")?;
        let assembly = ClusterDiscovery {
            region: &config.region,
            data_dir: &config.data_dir,
            seals: &config.seals,
            name: &config.name,
            seeds: &config.cluster.seeds,
            join_credential: ticket,
            expected_nodes: config.cluster.bootstrap_expect,
            creates_on_request: config.cluster.creates_on_request,
        };
        let earlier = Box::pin(earlier_cluster::find(config, self.audit.clone()));
        let (listener, joined) = assembly.wait_for_cluster(listener, earlier).await;
        self.peer_listener = Some(listener);
        Ok(!joined?)
    }

    /// Waits for a seal that unwraps the root key, and meanwhile answers clients with a "sealed"
    /// error. If there is no root key yet, returns all the seals that will wrap the new root key.
    pub(crate) async fn unseal(
        &self,
        clients: &Listener,
        gate: &UnsealGate,
    ) -> Result<(Vec<Seal>, Option<WrappedRootKey>)> {
        match boot::read_metadata(&self.location)? {
            Some(format) => {
                let unsealing = Box::pin(gate.wait_until_unsealed(&format));
                let opened = StartStep::Unsealing.run(clients, unsealing).await;
                let OpenedSeal { seal, wrapped_root_key: root } =
                    opened.context("open the root key")?;
                Ok((vec![seal], root))
            }
            None => {
                let files = &self.config.seals.files;
                files.iter().try_for_each(|path| file::open_for_new_seal(path).map(drop))?;
                let seals =
                    self.config.seals.open_or_create(&[], false).collect::<Result<_, _>>()?;
                Ok((seals, None))
            }
        }
    }

    pub(crate) async fn start(
        self,
        (seals, received_root): (&[Seal], Option<WrappedRootKey>),
        bootstraps: bool,
    ) -> Result<StartedNode> {
        let Self {
            config,
            audit,
            config_file,
            location,
            transport,
            peer_listener: peers,
            join_credential: ticket,
        } = self;
        let (settings, options) = (request_settings(config)?, region_options(config, config_file)?);
        let setup = build_node_setup(config, &location, seals, transport.clone(), peers.as_ref());
        let setup = NodeSetup { received_wrapped_root_key: received_root, ..setup };
        let opened = if bootstraps { setup.open_or_initialise().await } else { setup.open().await };
        let served = ServedRegion::new(opened?.with_settings(settings), audit.clone(), options);
        let ServedRegion { server: region, peer_exchange: exchange, .. } = &*served;
        if config.cluster.heals {
            cluster::enable_healing(region, config.cluster.heal_after);
        }
        let context = (region.clone(), config.seals.clone());
        Job::SealOpening.spawn(context, |(region, seals)| keep_seals_open(region, seals)).detach();
        let taking_part = async {
            if peers.is_none() && config.region_addr.is_none() {
                // A single node has no member certificate, so a CA rotation need not wait for it.
                region.node().set_ca_rotation_step(u64::MAX);
                return Ok(StartedNode {
                    region: served.clone(),
                    peer_listener_task: None,
                    region_listener: None,
                });
            }
            let identity = Arc::new(cluster::ensure_identity(region, &config.data_dir).await?);
            // A sole voter calls the seeds before it listens, and their answers must not be late.
            if !region.node().leads_as_sole_voter() {
                identity.announce_process();
            }
            transport.set_identity(identity.clone());
            let seeds = &config.cluster.seeds;
            cluster::check_for_rollback(region, &identity, &config.data_dir, seeds).await?;
            identity.announce_process();
            let context = (region.clone(), identity.clone(), config.data_dir.clone());
            let renewing =
                Job::MemberCertificate.spawn(context, |(region, identity, folder)| async move {
                    cluster::run_renewals(&region, &identity, &folder).await;
                });
            renewing.detach();
            exchange.set_transport(Arc::new(GrpcRegionTransport::new(identity.clone())));
            let region_listener = match config.region_addr {
                Some(address) => {
                    Some(RegionListener::bind(address, exchange.clone(), &identity).await?)
                }
                None => None,
            };
            let Some(listener) = peers else {
                return Ok(StartedNode {
                    region: served.clone(),
                    peer_listener_task: None,
                    region_listener,
                });
            };
            let host = MemberJoinHandler::new(region.clone(), config.name.clone(), audit)
                .with_unsealing(config.cluster.may_unseal_members);
            // A join token is single-use, so only a join secret is kept to admit other nodes.
            let secret = ticket.map(|ticket| ticket.secret).filter(|secret| !secret.is_token());
            let serving = listener.serve(
                identity,
                region.node().peer_request_handler(),
                (secret, Arc::new(host)),
            );
            Ok(StartedNode {
                region: served.clone(),
                peer_listener_task: Some(EssentialTask::MemberListener.spawn(serving)),
                region_listener,
            })
        };
        let started: Result<StartedNode> = taking_part.await;
        if started.is_err() {
            // Close the database, because exiting while it is open may abort the process.
            drop(region.node().shutdown().await);
        }
        started
    }
}
