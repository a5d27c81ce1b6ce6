//! `keystead dev`: a local development node that needs no setup and has well-known credentials.

mod controls;
mod directory;
mod faults;
mod local_kms;
mod regions;
mod seed;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_net::listener::Listener;
use keystead_region::accounts::NewAccount;
use keystead_server::admin::AdminSocket;
use keystead_types::Region;

use crate::{declared, logging, serve};
use crate::config::ExternalConfig;
use crate::output::line;
use regions::{DevConfig, DevNode};
use seed::Seed;

/// Arguments of `keystead dev`.
#[derive(Args)]
pub struct DevArguments {
    /// Address to listen on for clients; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:9470", value_name = "ADDR")]
    listen: SocketAddr,
    /// Allow an address that other machines can reach; requests are not encrypted.
    #[arg(long)]
    allow_remote: bool,
    /// Directory for the data.
    #[arg(long, default_value = "keystead-data", value_name = "DIR")]
    data_dir: PathBuf,
    /// Keep all data in memory; it is lost when the process ends, or by POST /_keystead/reset.
    #[arg(long, conflicts_with = "data_dir")]
    ephemeral: bool,
    /// Region to serve; repeat for several Regions, which then share multi-Region keys.
    #[arg(long = "region", default_value = "us-east-1", value_name = "REGION")]
    regions: Vec<Region>,
    /// Account to create in every Region: ID or ID:ACCESS_KEY:SECRET.
    #[arg(
        long = "account",
        default_value = "000000000000:test:test",
        value_parser = seed::account,
        value_name = "ID[:ACCESS_KEY:SECRET]"
    )]
    accounts: Vec<seed::AccountSeed>,
    /// TOML file with accounts, aliases, and keys with fixed ids and key material; or the YAML file of local-kms.
    #[arg(long, value_name = "FILE")]
    seed: Option<PathBuf>,
    /// TOML file with users, groups, roles and policies, in the format of `keystead apply`.
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,
    /// TOML file with the settings xks_proxy, hsm and attestation of `keystead server`.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

const OPERATIONS_ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 9472);

const SHUTDOWN_GRACE: Duration = Duration::from_secs(10);

/// Runs `keystead dev`.
pub async fn run(arguments: DevArguments) -> Result<()> {
    logging::install(false);
    let signals = serve::Signals::watch()?;
    serve::harden();
    check_address(&arguments)?;
    if !arguments.ephemeral {
        directory::refuse_server_directory(&arguments.data_dir, &arguments.regions)?;
    }
    let address = arguments.listen;
    let config = load_config(arguments)?;
    let listener = Listener::bind(address, None).await?;
    let node = Arc::new(DevNode::start(config).await?);
    let outcome = serve_node(&node, listener, signals).await;
    serve::shut_down(node.current().running.front.regions(), outcome).await
}

fn load_config(arguments: DevArguments) -> Result<DevConfig> {
    let seed = match &arguments.seed {
        Some(path) if local_kms::is_yaml(path) => Seed::read(path, local_kms::parse)?,
        Some(path) => Seed::read(path, Seed::parse)?,
        None => Seed::default(),
    };
    let accounts = arguments.accounts.iter().chain(&seed.accounts);
    let accounts = accounts.map(seed::AccountSeed::to_new_account).collect::<Result<Vec<_>>>()?;
    let declared = arguments.apply.as_deref().map(declared::read).transpose()?;
    Ok(DevConfig {
        folder: (!arguments.ephemeral).then_some(arguments.data_dir),
        regions: arguments.regions,
        keys: seed.to_keys(accounts.first().context("there is no account")?.account)?,
        accounts,
        declared: arguments.apply.zip(declared),
        external: ExternalConfig::load(arguments.config.as_deref()).context("read --config")?,
    })
}

async fn serve_node(
    node: &Arc<DevNode>,
    listener: Listener,
    signals: serve::Signals,
) -> Result<()> {
    if let Some(folder) = &node.config.folder {
        let admin = AdminSocket::bind(&folder.join(AdminSocket::NAME)).await?;
        let running = &node.current().running;
        let (readiness, audit) = (running.readiness.clone(), running.front.audit().clone());
        tokio::spawn(admin.serve(readiness, audit, Box::pin(std::future::pending())));
    }
    let readiness = node.readiness.subscribe();
    let operations = serve::start_operations_listener(
        SocketAddr::from(OPERATIONS_ADDRESS),
        true,
        readiness,
        None,
    )
    .await?;
    if let (Some(account), Some(region)) =
        (node.config.accounts.first(), node.config.regions.first())
    {
        print_shell_exports(account, region, listener.address(), operations)?;
    }
    let (running, stopping) = (node.regions.subscribe(), tokio::sync::watch::Sender::new(false));
    serve::until_stopped(listener, node.clone(), running, SHUTDOWN_GRACE, signals, stopping).await
}

fn check_address(arguments: &DevArguments) -> Result<()> {
    if arguments.listen.ip().is_loopback() {
        return Ok(());
    }
    if !arguments.allow_remote {
        bail!(
            "{} accepts connections from other machines, but `keystead dev` uses plain HTTP and \
            well-known credentials; listen on 127.0.0.1, or use --allow-remote",
            arguments.listen
        );
    }
    tracing::warn!(address = %arguments.listen, "serving plain HTTP to other machines");
    Ok(())
}

/// Prints shell exports that send AWS calls to this node, so that no call leaves the machine.
fn print_shell_exports(
    account: &NewAccount,
    region: &Region,
    mut address: SocketAddr,
    operations: SocketAddr,
) -> Result<()> {
    // Print the loopback address for 0.0.0.0 (as in containers): some systems cannot connect to it.
    if address.ip() == Ipv4Addr::UNSPECIFIED {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let endpoint = format!("http://{address}");
    line("# Keystead is ready. Paste these lines into the shell that you use:")?;
    let exports = [
        ("AWS_ACCESS_KEY_ID", account.access_key_id.as_str()),
        ("AWS_SECRET_ACCESS_KEY", &account.secret),
        ("AWS_REGION", region.as_str()),
        ("AWS_DEFAULT_REGION", region.as_str()),
        ("AWS_ENDPOINT_URL_KMS", &endpoint),
        ("AWS_ENDPOINT_URL_STS", &endpoint),
        ("AWS_ENDPOINT_URL_IAM", &endpoint),
        ("AWS_ENDPOINT_URL_CLOUDTRAIL", &endpoint),
    ];
    for (name, value) in exports {
        ensure!(!value.contains('\''), "{name} contains a quote and cannot be pasted");
        line(&format!("export {name}='{value}'"))?;
    }
    let bearer = format!("{}:{}", account.access_key_id.as_str(), account.secret.as_str());
    line(&format!(
        "# gRPC: grpcurl -plaintext -H 'authorization: Bearer {bearer}' {address} \
        keystead.kms.v1.KeyManagementService/ListKeys"
    ))?;
    line(&format!("# Older tools: aws --endpoint-url {endpoint} kms list-keys"))?;
    line(&format!("# Health and metrics: http://{operations}/readyz /healthz /metrics"))?;
    // Testcontainers waits for this line. Scripts may already have closed the pipe.
    let _ = line("# Ready.");
    Ok(())
}
