//! `keystead dev`: one process, no setup, well-known credentials, this machine only.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_server::accounts::{self, NewAccount};
use keystead_server::admin::AdminSocket;
use keystead_server::boot::{Place, Setup};
use keystead_server::process::seal::{self, Seal};
use keystead_server::regions::{Exchange, LocalRegionTransport};
use keystead_server::{AuditTrail, Front, FrontOptions, Listener, Readiness, RegionServer};
use keystead_types::Region;

use crate::config::External;
use crate::output::line;
use crate::seed::{self, Seed};
use crate::{apply, declared, logging, serve};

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
    /// Keep all data in memory; it is lost when the process ends.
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
    /// TOML file with accounts, aliases, and keys with fixed ids and key material.
    #[arg(long, value_name = "FILE")]
    seed: Option<PathBuf>,
    /// TOML file with users, groups, roles and policies, in the format of `keystead apply`.
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,
    /// TOML file with the settings xks_proxy, hsm and attestation of `keystead server`.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

const OPERATIONS: ([u8; 4], u16) = ([127, 0, 0, 1], 9472);

const GRACE: Duration = Duration::from_secs(10);

/// Runs `keystead dev`.
pub async fn run(arguments: DevArguments) -> Result<()> {
    logging::install(false);
    let signals = serve::Signals::watch()?;
    serve::harden();
    check_address(&arguments)?;
    let seed = arguments.seed.as_deref().map(Seed::read).transpose()?.unwrap_or_default();
    let listener = Listener::bind(arguments.listen, None).await?;
    let mut regions = Vec::new();
    let outcome = serve_all(&arguments, &seed, &mut regions, listener, signals).await;
    serve::shut_down(&regions, outcome).await
}

async fn serve_all(
    arguments: &DevArguments,
    seed: &Seed,
    regions: &mut Vec<Arc<RegionServer>>,
    listener: Listener,
    signals: serve::Signals,
) -> Result<()> {
    let accounts = arguments.accounts.iter().chain(&seed.accounts);
    let accounts = accounts.map(seed::AccountSeed::to_new).collect::<Result<Vec<_>>>()?;
    let external = External::load(arguments.config.as_deref()).context("read --config")?;
    for name in &arguments.regions {
        let (backends, attestation) = (external.backends(name)?, external.attestation()?);
        let region = open(arguments, name).await.with_context(|| format!("start {name}"))?;
        regions.push(Arc::new(region.with_key_stores(backends).with_attestation(attestation)));
    }
    let audit = Arc::new(AuditTrail::standard_error());
    let exchanges = regions.iter().map(|region| Exchange::new(region.clone(), audit.clone()));
    let exchanges: Vec<_> = exchanges.collect();
    LocalRegionTransport::connect(&exchanges).await?;
    let declared = arguments.apply.as_deref();
    let declared = declared.map(|path| Ok::<_, anyhow::Error>((path, declared::read(path)?)));
    let declared = declared.transpose()?;
    for region in regions.iter() {
        for account in &accounts {
            accounts::ensure_account(region, account).await?;
        }
        seed.plant(region).await?;
        if let Some((path, state)) = &declared {
            apply::at_start(region, &audit, state, path).await?;
        }
    }
    let readiness = Arc::new(Readiness::new(regions.clone()));
    if !arguments.ephemeral {
        let admin = AdminSocket::bind(&arguments.data_dir.join(AdminSocket::NAME)).await?;
        tokio::spawn(admin.serve(
            readiness.clone(),
            audit.clone(),
            Box::pin(std::future::pending()),
        ));
    }
    let operations =
        serve::operations(SocketAddr::from(OPERATIONS), true, readiness.clone(), None).await?;
    let options = FrontOptions { bearer_tokens: true, refuse_origin: true };
    let front = Arc::new(Front::new(regions.clone(), audit, readiness.clone(), options));
    if let (Some(account), Some(region)) = (accounts.first(), arguments.regions.first()) {
        announce(account, region, listener.address(), operations)?;
    }
    let stopping = tokio::sync::watch::Sender::new(false);
    let front = (front, exchanges);
    serve::until_stopped(listener, front, readiness, GRACE, signals, stopping).await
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

async fn open(arguments: &DevArguments, region: &Region) -> Result<RegionServer> {
    let (place, seal) = if arguments.ephemeral {
        (Place::Memory, Seal::in_memory()?)
    } else {
        let folder = arguments.data_dir.join(region.as_str());
        std::fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
        let seal = seal_file(&folder.join("seal.key"))?;
        (Place::Folder(folder), seal)
    };
    Ok(Setup::alone(region, &place, &[seal]).open_or_initialise().await?)
}

/// The seal beside the data: convenient, and no protection at all.
fn seal_file(path: &Path) -> Result<Seal> {
    Ok(if path.exists() { seal::file::open(path)? } else { seal::file::create(path)? })
}

/// Prints what a shell needs so that none of its calls leaves the machine.
fn announce(
    account: &NewAccount,
    region: &Region,
    mut address: SocketAddr,
    operations: SocketAddr,
) -> Result<()> {
    // In a container it listens on 0.0.0.0, to which not every system can connect.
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
    line(&format!("# Health and metrics: http://{operations}/readyz /healthz /metrics"))
}
