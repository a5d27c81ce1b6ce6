//! The last phase: starts the background jobs, answers requests until a signal or a failure, and shuts
//! down.

use std::sync::Arc;

use anyhow::Result;
use keystead_background::{EssentialTask, Job, TaskHandle};
use keystead_config::Config;
use keystead_lifecycle::cluster;
use keystead_multi_region::RegionListener;
use keystead_net::listener::Listener;
use keystead_net::stream_listener::StreamListener;
use keystead_server::{
    Frontend, FrontendOptions, KmipService, Readiness, ServedRegion, kmip_port_states,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::bind::{Ports, bind_kmip};
use super::load::Loaded;
use super::operator_port::OperatorPort;
use super::process::Process;
use super::restart_check::NodeRestartCheck;
use crate::remembered_seeds;
use crate::serve::{RunningRegions, serve_until_stopped, shut_down};
use crate::signals::ShutdownSignals;

/// The listeners that stop before the node shuts down. The members and local operators reach it until
/// the process exits.
struct Listeners {
    clients: Listener,
    kmip: Option<StreamListener>,
    operators: Option<OperatorPort>,
    other_regions: Option<RegionListener>,
}

pub(super) async fn serve(
    process: &Process<'_>,
    ports: Ports,
    loaded: Loaded,
    signals: ShutdownSignals,
) -> Result<()> {
    let config = process.config;
    let Loaded { region, seeds, other_regions, operators, join_secret } = loaded;
    let regions = [region.clone()];
    // The jobs run until this function returns, because the shutdown waits for some of them.
    let mut jobs = ports.renewals.spawn(&region);
    let kmip = match bind_kmip(config, ports.kmip_tls).await {
        Ok(listener) => listener,
        Err(error) => return shut_down(&regions, Err(error)).await,
    };
    let listeners = Listeners { clients: ports.clients, kmip, operators, other_regions };

    let region_port = listeners.other_regions.as_ref().map(|port| port.address().port());
    let machine = cluster::OwnMachine { settings: ports.shared_settings, region_port };
    region.own_machine.get_or_init(|| machine.clone());
    // The check notes the files of this start, before a script that waits for readiness changes them.
    let restart_check =
        Box::new(NodeRestartCheck::new(process, region.server.clone(), join_secret));
    ports.readiness.mark_started(regions.to_vec());
    jobs.push(keystead_server::health::watch_restart(&ports.readiness, restart_check));
    keystead_server::answer_health_questions(&ports.readiness);
    tracing::info!(
        region = %config.region,
        clients = %listeners.clients.address(),
        operators = listeners.operators.as_ref().map(|port| tracing::field::display(port.address)),
        regions = listeners.other_regions.as_ref().map(|port| tracing::field::display(port.address())),
        kmip = listeners.kmip.as_ref().map(|port| tracing::field::display(port.address())),
        operations = %ports.monitoring_address,
        "serving"
    );
    jobs.extend(spawn_membership_jobs(config, &region, machine, seeds));
    let running = start_region(config, region, ports.readiness);

    let outcome = listeners.serve(config, running.clone(), signals).await;
    shut_down(&regions, outcome).await?;
    tracing::info!("stopped");
    Ok(())
}

fn spawn_membership_jobs(
    config: &Config,
    region: &Arc<ServedRegion>,
    machine: cluster::OwnMachine,
    seeds: Option<Vec<String>>,
) -> Vec<TaskHandle> {
    let context = (region.server.clone(), machine);
    let mut jobs = vec![
        Job::MachineRecord
            .spawn(context, |(server, machine)| cluster::keep_machine_recorded(server, machine)),
    ];
    let Some(seeds) = seeds else { return jobs };
    if config.cluster.heals || !config.cluster.seeds.is_empty() {
        jobs.push(remembered_seeds::keep_current(config, region.server.clone()));
    }
    jobs.push(Job::Enrolment.spawn((region.clone(), seeds), |(region, seeds)| async move {
        cluster::enrol_until_removed(&region.server, &region.enrolment, &seeds).await;
    }));
    jobs
}

/// Builds the front that answers requests, and starts the jobs of the Region.
fn start_region(
    config: &Config,
    region: Arc<ServedRegion>,
    readiness: Arc<Readiness>,
) -> Arc<RunningRegions> {
    let options = FrontendOptions {
        jwks_account: config.jwks_account,
        health_account: config.health_account,
        transit: config.transit.clone(),
        kmip_account: config.kmip.as_ref().map(|kmip| kmip.account),
        ..FrontendOptions::default()
    };
    let front = Frontend::new(vec![region], readiness.clone(), options);
    Arc::new(RunningRegions::start(front.with_proxies(config.proxies.clone()), readiness))
}

impl Listeners {
    /// The listener of the clients decides when all stop. It also reports the failure of any other.
    async fn serve(
        self,
        config: &Config,
        running: Arc<RunningRegions>,
        signals: ShutdownSignals,
    ) -> Result<()> {
        let grace = config.shutdown_grace;
        let stopping = CancellationToken::new();
        let (_, current) = watch::channel(running.clone());
        let front = running.front.clone();
        let stop_others = stopping.clone().drop_guard();
        let clients =
            serve_until_stopped(self.clients, front, current, grace, signals, stop_others);
        let kmip = async {
            let Some((listener, settings)) = self.kmip.zip(config.kmip.as_ref()) else { return };
            let front = running.front.clone();
            let service = Arc::new(KmipService::new(settings.account, move || front.clone()));
            let states = kmip_port_states(running.readiness.clone());
            let stop = Box::pin(stopping.cancelled());
            let serving = listener.serve_in_states(states, service, stop, grace);
            let _ = EssentialTask::KmipListener.run(serving).await;
        };
        let operators = async {
            let Some(port) = self.operators else { return };
            stopping.cancelled().await;
            port.close().await;
        };
        let other_regions = async {
            let Some(listener) = self.other_regions else { return };
            let serving = listener.serve(Box::pin(stopping.cancelled()));
            let _ = EssentialTask::RegionListener.run(serving).await;
        };
        let (outcome, ..) = tokio::join!(clients, kmip, operators, other_regions);
        outcome
    }
}
