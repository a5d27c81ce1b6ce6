//! Runs a production node.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use futures::FutureExt;
use keystead_admin::AdminListener;
use keystead_audit::AuditTrail;
use keystead_background::{EssentialTask, Job};
use keystead_config::Config;
use keystead_crypto::fips;
use keystead_lifecycle::cluster;
use keystead_lifecycle::seals::UnsealGate;
use keystead_net::listener::Listener;
use keystead_net::stream_listener::StreamListener;
use keystead_net::tls::TlsIdentity;
use keystead_peers::RegionListener;
use keystead_raft::peer::PeerListener;
use keystead_server::{
    Frontend, FrontendOptions, KmipService, NodeCertificates, Readiness, StartStep,
    kmip_port_states,
};
use keystead_telemetry::Exporters;
use tokio::signal::unix::Signal;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::admin_listeners::AdminListeners;
use crate::audit::open_audit;
use crate::damaged_database::DamagedDatabase;
use crate::remembered_seeds;
use crate::renewals::Renewals;
use crate::serve::{self, RunningRegions};
use crate::setup::{load_kmip_tls, load_operator_tls, load_tls};
use crate::signals::{ShutdownSignals, reopen_on_sighup};
use crate::start::{StartedNode, StartingNode};

/// Runs a node until it stops. Returns whether the program must start again: an operator has sealed
/// the node, or the node has set a damaged database aside.
pub async fn run(
    config: &Config,
    file: &Path,
    signals: ShutdownSignals,
    hangups: Signal,
) -> Result<bool> {
    for doubt in config.warnings() {
        tracing::warn!(%doubt, "the configuration may have a mistake");
    }
    if let Some(module) = fips::module() {
        let (entropy, refuses_unapproved) = (fips::entropy_source(), fips::refuses_unapproved());
        tracing::info!(
            module,
            entropy,
            refuses_unapproved,
            "the FIPS module passed its self-tests"
        );
    }
    let known_seeds = remembered_seeds::configured_first(config);
    let gate = Arc::new(UnsealGate::new(&config.data_dir, config.seals.clone(), &known_seeds));
    let closing = gate.subscribe_to_sealing();
    let audit = open_audit(config)?;
    reopen_on_sighup(hangups, audit.clone());
    let exporters = config.otlp.start(&config.name, config.region.as_str())?;
    let signals = signals.with_stop_request(closing.clone());
    let ran = run_node((config, file), signals, (gate, audit.clone()), exporters.as_ref()).await;
    // A node that served has closed the trail already.
    let _ = audit.close().await;
    if let Some(exporters) = exporters {
        exporters.stop().await;
    }
    let (has_set_data_aside, is_sealed) = (ran?, *closing.borrow());
    if is_sealed {
        tracing::info!("the node is sealed");
    }
    Ok(has_set_data_aside || is_sealed)
}

/// Runs a node until it receives a signal or fails. Returns whether it has set its data aside.
async fn run_node(
    (config, config_file): (&Config, &Path),
    mut signals: ShutdownSignals,
    (gate, audit): (Arc<UnsealGate>, Arc<AuditTrail>),
    exporters: Option<&Exporters>,
) -> Result<bool> {
    // The files of the CAs may change while the node waits for its cluster or its seal.
    let settings = keystead_config::shared::read_report(config);
    let clients = Listener::bind(config.client_addr, load_tls(config)?)
        .await?
        .with_proxies(config.proxies.clone());
    let peers = match config.member_addr {
        Some(address) => Some(bind_peer_listener(address).await?),
        None => None,
    };
    let operators = bind_admin_listener(config).await?;
    let listeners = operators.iter().map(AdminListener::listener).chain([&clients]);
    // This only finds mistakes early. Until the node serves, the port is closed, so that clients try another.
    drop(bind_kmip_listener(config, load_kmip_tls(config)?).await?);
    let kmip_tls = load_kmip_tls(config)?;
    let of_kmip = kmip_tls.as_ref().and_then(TlsIdentity::served_chain);
    let served = Vec::from_iter(listeners.filter_map(Listener::served_chain).chain(of_kmip));
    let renewals = Renewals::new(config, &served, operators.as_ref());
    let certificates = NodeCertificates {
        served,
        trusted: config.trusted_cas(),
        renewal: Some(renewals.of_node.clone()),
        has_successor_ca: operators.as_ref().is_some_and(|it| it.trust().has_successor_ca()),
    };
    let readiness = Arc::new(
        Readiness::starting()
            .with_unseal_gate(gate.clone())
            .with_audit_trail(audit.clone())
            .with_transit(config.transit.clone())
            .with_certificates(certificates),
    );
    let seeds = &config.cluster.seeds;
    keystead_server::watch_health(&readiness, &config.name, seeds);
    let (_, reported) = watch::channel(readiness.clone());
    let operations =
        serve::start_monitoring_listener(config.monitoring_addr, false, reported, exporters)
            .await?;

    let with_all_seeds = remembered_seeds::add_after_damage(config);
    let mut has_admin_socket = false;
    let starting = async {
        let mut node = StartingNode::new(&with_all_seeds, config_file, audit.clone(), peers)?;
        let joining = StartStep::Joining.run(&clients, node.join_or_bootstrap().boxed()).boxed();
        let bootstraps = match &operators {
            Some(operators) => StartStep::Joining.run(operators.listener(), joining).await?,
            None => joining.await?,
        };
        let admin = AdminListeners::open(config, operators, &readiness, &audit).await?;
        has_admin_socket = true;
        let (seals, received_root) = node.unseal(&clients, &gate).await?;
        let loading = async {
            let started = node.start((&seals, received_root), bootstraps).await?;
            started.region.hold_reads_for_witness();
            audit.gate.hold();
            anyhow::Ok(started)
        };
        let started = StartStep::Loading.run(&clients, loading.boxed()).await?;
        anyhow::Ok((started, admin))
    };
    let started = tokio::select! {
        started = starting => started,
        () = signals.recv() => return Ok(false),
    };
    if let Some(damaged) = started.as_ref().err().and_then(|it| DamagedDatabase::behind(it, config))
    {
        if !has_admin_socket {
            AdminListeners::open(config, None, &readiness, &audit).await?;
        }
        let healing = damaged.set_aside_when_confirmed(&readiness).boxed();
        return tokio::select! {
            healed = StartStep::Joining.run(&clients, healing) => healed.map(|()| true),
            () = signals.recv() => Ok(false),
        };
    }
    let (started, admin) =
        started.with_context(|| format!("start the node of {}", config.data_dir.display()))?;
    let StartedNode { region, peer_listener_task: peers, region_listener } = started;
    let _renewals = renewals.spawn(&region);
    let regions = vec![region.clone()];
    let kmip = match bind_kmip_listener(config, kmip_tls).await {
        Ok(listener) => listener,
        Err(error) => return serve::shut_down(&regions, Err(error)).await.map(|()| false),
    };
    readiness.mark_started(regions.clone());
    keystead_server::answer_health_questions(&readiness);
    tracing::info!(
        region = %config.region,
        clients = %clients.address(),
        operators = admin.remote_address.map(tracing::field::display),
        regions = region_listener.as_ref().map(RegionListener::address).map(tracing::field::display),
        kmip = kmip.as_ref().map(StreamListener::address).map(tracing::field::display),
        %operations,
        "serving"
    );
    let mut jobs =
        vec![Job::MachineRecord.spawn((region.server.clone(), settings), |(server, settings)| {
            cluster::keep_machine_recorded(server, settings)
        })];
    if peers.is_some() {
        if config.cluster.heals || !config.cluster.seeds.is_empty() {
            jobs.push(remembered_seeds::keep_current(config, region.server.clone()));
        }
        let seeds = with_all_seeds.cluster.seeds.clone();
        jobs.push(Job::Enrolment.spawn((region, seeds), |(region, seeds)| async move {
            cluster::enrol_until_removed(&region.server, &region.enrolment, &seeds).await;
        }));
    }
    let options = FrontendOptions {
        jwks_account: config.jwks_account,
        health_account: config.health_account,
        transit: config.transit.clone(),
        kmip_account: config.kmip.as_ref().map(|kmip| kmip.account),
        ..FrontendOptions::default()
    };
    let front = Frontend::new(regions.clone(), readiness.clone(), options)
        .with_proxies(config.proxies.clone());
    let running = Arc::new(RunningRegions::start(front, readiness));
    let outcome =
        serve_all(config, running.clone(), (clients, kmip, admin, region_listener), signals).await;
    serve::shut_down(&regions, outcome).await?;
    tracing::info!("stopped");
    Ok(false)
}

/// Serves clients, KMIP clients, operators and other Regions until the node stops.
async fn serve_all(
    config: &Config,
    running: Arc<RunningRegions>,
    (clients, kmip, admin, regions): (
        Listener,
        Option<StreamListener>,
        AdminListeners,
        Option<RegionListener>,
    ),
    signals: ShutdownSignals,
) -> Result<()> {
    let front = running.front.clone();
    let kmip_states = kmip_port_states(running.readiness.clone());
    let (_, running) = watch::channel(running);
    let stopping = CancellationToken::new();
    let regions = async {
        let Some(listener) = regions else { return };
        let _ =
            EssentialTask::RegionListener.run(listener.serve(Box::pin(stopping.cancelled()))).await;
    };
    let own_front = front.clone();
    let kmip = async {
        let Some((listener, settings)) = kmip.zip(config.kmip.as_ref()) else { return };
        let service = Arc::new(KmipService::new(settings.account, move || own_front.clone()));
        let stop = Box::pin(stopping.cancelled());
        let serving = listener.serve_in_states(kmip_states, service, stop, config.shutdown_grace);
        let _ = EssentialTask::KmipListener.run(serving).await;
    };
    let operators = async {
        stopping.cancelled().await;
        admin.close().await;
    };
    let (grace, guard) = (config.shutdown_grace, stopping.clone().drop_guard());
    let clients = serve::serve_until_stopped(clients, front, running, grace, signals, guard);
    tokio::join!(clients, kmip, operators, regions).0
}

async fn bind_peer_listener(address: std::net::SocketAddr) -> Result<PeerListener> {
    PeerListener::bind(address).await.with_context(|| format!("listen on {address} for members"))
}

async fn bind_kmip_listener(
    config: &Config,
    tls: Option<TlsIdentity>,
) -> Result<Option<StreamListener>> {
    let Some((kmip, tls)) = config.kmip.as_ref().zip(tls) else { return Ok(None) };
    Ok(Some(StreamListener::bind(kmip.listen, tls, config.proxies.clone()).await?))
}

async fn bind_admin_listener(config: &Config) -> Result<Option<AdminListener>> {
    match (&config.admin, load_operator_tls(config)?) {
        (Some(admin), Some(tls)) => Ok(Some(AdminListener::bind(admin.listen, tls).await?)),
        _ => Ok(None),
    }
}
