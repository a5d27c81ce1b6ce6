//! `keystead server`: runs a production node.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Args;
use keystead_crypto::random;
use keystead_crypto::seal::{SealedRoot, file, Seal};
use keystead_lifecycle::backup::Schedule;
use keystead_lifecycle::boot::{self, DataLocation, Setup};
use keystead_lifecycle::cluster::{self, ClusterDiscovery, MemberHost, Ticket};
use keystead_lifecycle::seals::{OpenedSeal, UnsealGate, run_seals};
use keystead_net::listener::Listener;
use keystead_net::tls::TlsIdentity;
use keystead_net::workloads::Workload;
use keystead_oidc::Issuers;
use keystead_peers::{Exchange, GrpcRegionTransport, RegionListener};
use keystead_raft::{Member, MinFree};
use keystead_raft::peer::{GrpcTransport, PeerListener};
use keystead_region::audit::AuditTrail;
use keystead_server::{Front, FrontOptions, Readiness, serve_sealed_until};
use keystead_server::admin::{AdminListener, AdminSocket, OperatorTls};
use keystead_telemetry::Exporters;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::{logging, serve};
use crate::config::{BackupConfig, Config, LOCAL_FILE, SYSTEM_FILE, path_exists};

/// Arguments that name a configuration.
#[derive(Args)]
pub struct ConfigArguments {
    /// Configuration file; default: ./keystead.toml, else /etc/keystead/keystead.toml.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ConfigArguments {
    /// Returns the given configuration file, or else the default one.
    pub fn path(&self) -> &Path {
        let default = || [LOCAL_FILE, SYSTEM_FILE].into_iter().find(|file| path_exists(file));
        self.config.as_deref().unwrap_or_else(|| Path::new(default().unwrap_or(LOCAL_FILE)))
    }
}

/// Runs `keystead server`.
pub async fn run(arguments: ConfigArguments) -> Result<()> {
    logging::install(true);
    let signals = serve::Signals::watch()?;
    // `late` catches signals that arrive during sealing, when `signals` is no longer awaited.
    let mut late = serve::Signals::watch()?;
    let hangups = serve::watch_sighup()?;
    serve::harden();
    let config = Config::load(arguments.path())?;
    for doubt in config.warnings() {
        tracing::warn!(%doubt, "the configuration may have a mistake");
    }
    let gate =
        Arc::new(UnsealGate::new(&config.data_dir, config.seals.clone(), &config.cluster.seeds));
    let closing = gate.subscribe_to_sealing();
    let audit = open_audit(&config)?;
    tokio::spawn(serve::reopen_on_sighup(hangups, audit.clone()));
    let exporters =
        config.otlp.as_ref().map(|otlp| otlp.start(&config.name, config.region.as_str()));
    let (exporters, signals) = (exporters.transpose()?, signals.with_stop_request(closing.clone()));
    let ran =
        run_node((&config, arguments.path()), signals, (gate, audit), exporters.as_ref()).await;
    if let Some(exporters) = exporters {
        exporters.stop().await;
    }
    ran?;
    let signalled = tokio::select! {
        biased;
        () = late.received() => true,
        () = std::future::ready(()) => false,
    };
    if *closing.borrow() && !signalled { restart_sealed() } else { Ok(()) }
}

/// Re-executes the program with the same arguments, so that none of this process's memory remains.
fn restart_sealed() -> Result<()> {
    tracing::info!("the node is sealed");
    logging::finish();
    let mut arguments = std::env::args_os();
    let mut command = std::process::Command::new("/proc/self/exe");
    command.arg0(arguments.next().unwrap_or_default());
    Err(command.args(arguments).exec()).context("start again, sealed")
}

/// Runs a node until it receives a signal or fails.
async fn run_node(
    (config, config_file): (&Config, &Path),
    mut signals: serve::Signals,
    (gate, audit): (Arc<UnsealGate>, Arc<AuditTrail>),
    exporters: Option<&Exporters>,
) -> Result<()> {
    let clients =
        Listener::bind(config.clients, tls(config)?).await?.with_proxies(config.proxies.clone());
    let peers = match config.peers {
        Some(address) => Some(bind_peers(address).await?),
        None => None,
    };
    let operators = bind_operators(config).await?;
    let readiness =
        Arc::new(Readiness::starting().with_unsealer(gate.clone()).with_audit_trail(audit.clone()));
    let (_, reported) = watch::channel(readiness.clone());
    let operations =
        serve::start_operations_listener(config.operations, false, reported, exporters).await?;

    let starting = async {
        let place = DataLocation::Folder(config.data_dir.clone());
        let ticket = config.cluster.join_secret.as_deref().map(ticket).transpose()?;
        let transport = Arc::new(GrpcTransport::new(&config.cluster.seeds));
        let backups = backup_schedule(config, config_file);
        let mut node = StartingNode {
            config,
            audit: audit.clone(),
            backups,
            place: &place,
            transport,
            peers,
            ticket,
        };
        let bootstraps = node.join_or_bootstrap().await?;
        let admin = AdminListeners::open(config, operators, &readiness, &audit).await?;
        let (clients, seals, received_root) = node.unseal(clients, &gate).await?;
        let started = node.start((&seals, received_root), bootstraps).await?;
        Ok::<_, anyhow::Error>((started, admin, clients))
    };
    let started = tokio::select! {
        started = starting => started,
        () = signals.received() => return Ok(()),
    };
    let (started, admin, clients) =
        started.with_context(|| format!("start the node of {}", config.data_dir.display()))?;
    let StartedNode { exchange, peers, region_listener } = started;
    let regions = vec![exchange.region().clone()];
    readiness.started(regions.clone());
    tracing::info!(
        region = %config.region,
        clients = %clients.address(),
        operators = admin.operators_address.map(tracing::field::display),
        regions = region_listener.as_ref().map(RegionListener::address).map(tracing::field::display),
        %operations,
        "serving"
    );
    let serving =
        ServingNode { config, exchange, clients, admin, peers, region_listener, readiness };
    let outcome = serving.until_stopped(audit, signals).await;
    serve::shut_down(&regions, outcome).await?;
    tracing::info!("stopped");
    Ok(())
}

/// Opens the configured audit trail.
pub fn open_audit(config: &Config) -> Result<Arc<AuditTrail>> {
    let opened = AuditTrail::file(&config.audit);
    let opened = opened.with_context(|| format!("open the audit trail {}", config.audit.display()));
    opened.map(Arc::new)
}

async fn bind_peers(address: std::net::SocketAddr) -> Result<PeerListener> {
    PeerListener::bind(address).await.with_context(|| format!("listen on {address} for members"))
}

async fn bind_operators(config: &Config) -> Result<Option<AdminListener>> {
    match (&config.admin, operator_tls(config)?) {
        (Some(admin), Some(tls)) => Ok(Some(AdminListener::bind(admin.listen, tls).await?)),
        _ => Ok(None),
    }
}

/// Loads the TLS configuration of the admin listener for remote operators, if there is one.
pub fn operator_tls(config: &Config) -> Result<Option<OperatorTls>> {
    let Some(admin) = &config.admin else { return Ok(None) };
    let (certificate, key) = &admin.tls;
    let callers = &config.client_authorities;
    let loaded = OperatorTls::load((certificate, key), &admin.client_ca, callers);
    Ok(Some(loaded.context("set up the listener for operators")?))
}

pub fn tls(config: &Config) -> Result<Option<TlsIdentity>> {
    let Some((chain, key)) = &config.tls else { return Ok(None) };
    Ok(Some(TlsIdentity::load(chain, key, &config.client_authorities)?))
}

/// Creates the configured join secret if its file is missing: 256 random bits in base64, readable
/// only by the owner.
pub fn ensure_join_secret(config: &Config) -> Result<()> {
    let path = config.cluster.join_secret.as_deref().filter(|path| !path.exists());
    let Some(path) = path else { return Ok(()) };
    let failed = || format!("make the join secret {}", path.display());
    let secret = URL_SAFE_NO_PAD.encode(random::bytes::<32>()?);
    let mut options = OpenOptions::new();
    let mut file =
        options.write(true).create_new(true).mode(0o600).open(path).with_context(failed)?;
    writeln!(file, "{secret}").with_context(failed)
}

/// Reads a join secret or a join token from a file.
pub fn ticket(path: &Path) -> Result<Ticket> {
    let read = || format!("read the join secret {}", path.display());
    let bytes = std::fs::read(path).with_context(read)?;
    Ticket::read(&bytes).with_context(read)
}

/// Returns this node's name and the address at which other members reach it.
pub fn member(config: &Config, listening: Option<&PeerListener>) -> Member {
    let address = config.cluster.advertise.clone();
    let listening = listening.map(|listener| listener.address().to_string());
    Member { name: config.name.clone(), address: address.or(listening).unwrap_or_default() }
}

/// Builds the node's start parameters from the configuration.
pub fn setup<'a>(
    config: &'a Config,
    place: &'a DataLocation,
    seals: &'a [Seal],
    transport: Arc<GrpcTransport>,
    listening: Option<&PeerListener>,
) -> Setup<'a> {
    Setup {
        min_free: config.min_free.map_or_else(MinFree::default, MinFree::Bytes),
        member: member(config, listening),
        transport,
        reads: config.reads,
        ..Setup::alone(&config.region, place, seals)
    }
}

/// Builds the backup schedule. `keystead backup rehearse` tests each backup.
fn backup_schedule(config: &Config, file: &Path) -> Option<Schedule> {
    let BackupConfig { folder, every, keep, copies } = config.backups.clone()?;
    let arguments = ["backup", "rehearse", "--config"].map(OsString::from).into_iter();
    let rehearsal = arguments.chain([file.into()]).collect();
    Some(Schedule { folder, every, keep, copies, rehearsal })
}

/// Returns the SPIFFE workloads of all client CAs.
fn workloads(config: &Config) -> Vec<Workload> {
    let authorities = config.client_authorities.iter();
    authorities.flat_map(|authority| authority.workloads.iter().cloned()).collect()
}

/// The admin socket and the listener for remote operators. Both open before the node is unsealed.
struct AdminListeners {
    operators_address: Option<std::net::SocketAddr>,
    operators: Option<JoinHandle<()>>,
    stopping: watch::Sender<bool>,
}

impl AdminListeners {
    async fn open(
        config: &Config,
        operators: Option<AdminListener>,
        readiness: &Arc<Readiness>,
        audit: &Arc<AuditTrail>,
    ) -> Result<Self> {
        std::fs::create_dir_all(&config.data_dir)?;
        let socket = AdminSocket::bind(&config.data_dir.join(AdminSocket::NAME)).await?;
        // The socket serves until the process exits, so that operators can also observe a shutdown.
        let (served, trail) = (readiness.clone(), audit.clone());
        tokio::spawn(socket.serve(served, trail, Box::pin(std::future::pending())));
        let stopping = watch::Sender::new(false);
        let operators_address = operators.as_ref().map(AdminListener::address);
        let operators = operators.map(|listener| {
            let (served, trail) = (readiness.clone(), audit.clone());
            let (mut stopped, grace) = (stopping.subscribe(), config.shutdown_grace);
            // An error means that the sender was dropped, which also stops the listener.
            let stop = async move { drop(stopped.wait_for(|stopped| *stopped).await) };
            tokio::spawn(listener.serve(served, trail, Box::pin(stop), grace))
        });
        Ok(Self { operators_address, operators, stopping })
    }

    /// Stops the listener for remote operators, and waits for its running calls.
    async fn close(self) {
        self.stopping.send_replace(true);
        if let Some(operators) = self.operators {
            // The task ends once it is stopped, and a panic in it has already been logged.
            let _ = operators.await;
        }
    }
}

/// A node during startup, before it takes part in the cluster.
struct StartingNode<'a> {
    config: &'a Config,
    audit: Arc<AuditTrail>,
    backups: Option<Schedule>,
    place: &'a DataLocation,
    transport: Arc<GrpcTransport>,
    peers: Option<PeerListener>,
    /// The join secret or token, with which this node joins or admits new nodes.
    ticket: Option<Ticket>,
}

struct StartedNode {
    exchange: Arc<Exchange>,
    peers: Option<JoinHandle<()>>,
    region_listener: Option<RegionListener>,
}

impl StartingNode<'_> {
    /// Ensures that the data directory belongs to a cluster. Returns whether this node must
    /// bootstrap the cluster.
    async fn join_or_bootstrap(&mut self) -> Result<bool> {
        let config = self.config;
        // After a crash during bootstrap, the data directory is already formatted. Resume then.
        let bootstraps =
            config.cluster.expect.is_some() && !cluster::has_identity(&config.data_dir);
        if boot::read_format(self.place)?.is_some() {
            return Ok(bootstraps);
        }
        let Some(ticket) = self.ticket.as_ref().filter(|_| !config.cluster.seeds.is_empty()) else {
            bail!(
                "the data directory is empty; run `keystead cluster init` to create a cluster, or \
                `keystead cluster join` to join one"
            );
        };
        if !ticket.secret.is_token() {
            let seals = config.seals.open_any(&[]);
            seals.context(
                "open the seal of the cluster; copy it from another member, or join with a token \
                (`keystead cluster join`)",
            )?;
        }
        let listener = self
            .peers
            .take()
            .context("listen.peers is missing: the other members connect to it")?;
        let assembly = ClusterDiscovery {
            region: &config.region,
            data_dir: &config.data_dir,
            seals: &config.seals,
            name: &config.name,
            seeds: &config.cluster.seeds,
            ticket,
            expect: config.cluster.expect,
        };
        let (listener, joined) = assembly.wait(listener).await;
        self.peers = Some(listener);
        Ok(!joined?)
    }

    /// Waits for a seal that opens the root key, and meanwhile answers clients with a "sealed"
    /// error. If there is no root key yet, returns all the seals that will wrap the new one.
    async fn unseal(
        &self,
        clients: Listener,
        gate: &UnsealGate,
    ) -> Result<(Listener, Vec<Seal>, Option<SealedRoot>)> {
        match boot::read_format(self.place)? {
            Some(format) => {
                let (clients, opened) =
                    serve_sealed_until(clients, gate.wait_until_unsealed(&format)).await;
                let OpenedSeal { seal, root } = opened.context("open the root key")?;
                Ok((clients, vec![seal], root))
            }
            None => {
                let files = &self.config.seals.files;
                files.iter().try_for_each(|path| file::open_for_new_seal(path).map(drop))?;
                let seals =
                    self.config.seals.open_or_create(&[], false).collect::<Result<_, _>>()?;
                Ok((clients, seals, None))
            }
        }
    }

    async fn start(
        self,
        (seals, received_root): (&[Seal], Option<SealedRoot>),
        bootstraps: bool,
    ) -> Result<StartedNode> {
        let Self { config, audit, backups, place, transport, peers, ticket } = self;
        let issuers = Issuers::new(&config.issuers)?;
        let backends = config.external.backends(&config.region)?;
        let attestation = config.external.attestation()?;
        let setup = setup(config, place, seals, transport.clone(), peers.as_ref());
        let setup = Setup { received_root, ..setup };
        let opened = if bootstraps { setup.open_or_initialise().await } else { setup.open().await };
        let region = opened?
            .with_use_interval(config.use_interval)
            .with_erase_within(config.erase_within)
            .with_quotas(config.quotas.clone())
            .with_security(config.security)
            .with_issuers(issuers)
            .with_key_stores(backends)
            .with_attestation(attestation)
            .with_backups(backups)
            .in_folder(&config.data_dir)
            .with_workloads(workloads(config));
        let region = Arc::new(if config.cluster.learner { region.as_learner() } else { region });
        let exchange = Exchange::new(region.clone(), audit.clone());
        let (opening, automatic) = (region.clone(), config.seals.clone());
        tokio::spawn(run_seals(opening, automatic));
        let node = region.clone();
        let taking_part = async {
            if peers.is_none() && config.regions.is_none() {
                // A single node has no member certificate, so a CA rotation need not wait for it.
                region.node().set_authority_step(u64::MAX);
                return Ok(StartedNode { exchange, peers: None, region_listener: None });
            }
            let identity = Arc::new(cluster::ensure_identity(&region, &config.data_dir).await?);
            transport.set_identity(identity.clone());
            let seeds = &config.cluster.seeds;
            cluster::check_for_rollback(&region, &identity, &config.data_dir, seeds).await?;
            let (renewed, own, folder) =
                (region.clone(), identity.clone(), config.data_dir.clone());
            tokio::spawn(async move { cluster::run_renewals(&renewed, &own, &folder).await });
            exchange.set_transport(Arc::new(GrpcRegionTransport::new(identity.clone())));
            let region_listener = match config.regions {
                Some(address) => {
                    Some(RegionListener::bind(address, exchange.clone(), &identity).await?)
                }
                None => None,
            };
            let Some(listener) = peers else {
                return Ok(StartedNode { exchange, peers: None, region_listener });
            };
            let audit = config.cluster.unseal_members.then_some(audit);
            let host = MemberHost::new(region.clone(), config.name.clone()).with_unsealing(audit);
            // A join token is single-use, so only a join secret is kept to admit other nodes.
            let secret = ticket.map(|ticket| ticket.secret).filter(|secret| !secret.is_token());
            let serving = listener.serve(identity, region.node().inbox(), (secret, Arc::new(host)));
            Ok(StartedNode { exchange, peers: Some(tokio::spawn(serving)), region_listener })
        };
        let started: Result<StartedNode> = taking_part.await;
        if started.is_err() {
            // A database that is still open at exit may abort the process.
            drop(node.node().shutdown().await);
        }
        started
    }
}

/// A running node and its listeners.
struct ServingNode<'a> {
    config: &'a Config,
    exchange: Arc<Exchange>,
    clients: Listener,
    admin: AdminListeners,
    peers: Option<JoinHandle<()>>,
    region_listener: Option<RegionListener>,
    readiness: Arc<Readiness>,
}

impl ServingNode<'_> {
    async fn until_stopped(self, audit: Arc<AuditTrail>, signals: serve::Signals) -> Result<()> {
        let Self { config, exchange, clients, admin, peers, region_listener, readiness } = self;
        let region = exchange.region().clone();
        if peers.is_some() {
            let (region, seeds) = (region.clone(), config.cluster.seeds.clone());
            tokio::spawn(async move { cluster::enrol(&region, &seeds).await });
        }
        let options = FrontOptions { jwks_account: config.jwks_account, ..FrontOptions::default() };
        let front = Front::new(vec![region], audit, readiness.clone(), options)
            .with_proxies(config.proxies.clone());
        let running = Arc::new(serve::Running::start(front, vec![exchange], readiness));
        let (front, (_, running)) = (running.front.clone(), watch::channel(running));
        let stopping = watch::Sender::new(false);
        let [mut stopped, mut stopped_too] = [stopping.subscribe(), stopping.subscribe()];
        let region_listener = async {
            let Some(listener) = region_listener else { return };
            let stop = async { drop(stopped.wait_for(|stopped| *stopped).await) };
            listener.serve(Box::pin(stop)).await;
        };
        let operators = async {
            drop(stopped_too.wait_for(|stopped| *stopped).await);
            admin.close().await;
        };
        let grace = config.shutdown_grace;
        let clients = serve::until_stopped(clients, front, running, grace, signals, stopping);
        tokio::join!(clients, operators, region_listener).0
    }
}
