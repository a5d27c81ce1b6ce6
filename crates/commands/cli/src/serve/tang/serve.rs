//! `keystead tang serve`.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use keystead_background::{EssentialTask, Job};
use keystead_gateways::tang::{Cluster, RateLimit, TangService};
use keystead_net::listener::Listener;
use keystead_net::proxies::Proxies;
use keystead_net::tls::TlsIdentity;
use keystead_node::signals::{ShutdownSignals, watch_sighup};
use keystead_terminal::logging;
use keystead_terminal::output::print_line;
use keystead_terminal::process::harden_process;

use crate::arguments::proxy::ProxyArguments;
use crate::serve::gateway_monitoring::MonitoringArguments;

const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

#[derive(Args)]
pub(super) struct ServeArguments {
    /// Address to listen on.
    #[arg(long, default_value = "127.0.0.1:9476", value_name = "ADDR", value_parser = keystead_config::parse_address)]
    listen: SocketAddr,
    /// Path that a URL may have before the name of a machine.
    #[arg(long, default_value = "/", value_parser = parse_path_prefix, value_name = "PATH")]
    path_prefix: String,
    /// Most calls from one address; those of a whole minute may come at once.
    #[arg(long, default_value = "1200", value_name = "NUMBER")]
    calls_per_minute: NonZeroU32,
    /// Most calls from all addresses together.
    #[arg(long, default_value = "30000", value_name = "NUMBER")]
    total_calls_per_minute: NonZeroU32,
    #[command(flatten)]
    proxies: ProxyArguments,
    /// PEM file with a certificate chain; read again when it changes. Tang is safe without TLS.
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    tls_certificate: Option<PathBuf>,
    /// PEM file with its private key.
    #[arg(long, requires = "tls_certificate", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    #[command(flatten)]
    monitoring: MonitoringArguments,
}

pub(super) async fn run(arguments: ServeArguments, endpoints: Vec<String>) -> Result<()> {
    logging::install(true);
    let (mut signals, _ignored) = (ShutdownSignals::watch()?, watch_sighup()?);
    harden_process();
    let tls = arguments.tls_certificate.as_ref().zip(arguments.tls_key.as_ref());
    let tls = tls.map(|(chain, key)| TlsIdentity::load(chain, key, &[])).transpose()?;
    let proxies = arguments.proxies.into_options();
    let listener = Listener::bind(arguments.listen, tls).await?.with_proxies(proxies.clone());
    let service = Arc::new(TangService::new(
        Cluster::new(endpoints)?,
        arguments.path_prefix,
        Proxies::new(proxies),
        RateLimit::per_minute(arguments.calls_per_minute, arguments.total_calls_per_minute),
    ));
    arguments.monitoring.start(service.clone()).await;
    print_line(&format!("Serving Tang on {}", listener.address()))?;
    let _probe =
        Job::GatewayProbe.spawn(service.clone(), |service| async move { service.probe().await });
    let serving = listener.serve(service, Box::pin(signals.recv()), SHUTDOWN_GRACE);
    EssentialTask::ClientListener.run(serving).await?;
    Ok(())
}

fn parse_path_prefix(text: &str) -> Result<String> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "/._~-".contains(letter);
    ensure!(text.starts_with('/') && text.chars().all(is_allowed), "expected a path such as /tang");
    Ok(text.to_owned())
}
