//! `keystead dev`: a local development node that needs no setup and has well-known credentials.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_aws_client::services::ENDPOINT_VARIABLES;
use keystead_aws_client::{Client, Credentials, profile_folder};
use keystead_background::EssentialTask;
use keystead_config::{ExternalConfig, declared, parse_address};
use keystead_crypto::bearer_token;
use keystead_node::dev::{self, Addresses, DevConfig, DevKmip, seed};
use keystead_node::signals::ShutdownSignals;
use keystead_region::accounts::NewAccount;
use keystead_terminal::logging;
use keystead_terminal::output::print_line;
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::eprint_line;
use keystead_types::Region;
use tempfile::TempDir;

use crate::access::account::print_root_access_keys;
use crate::serve::console;

/// Arguments of `keystead dev`.
#[derive(Args)]
pub struct DevArguments {
    /// Address to listen on for clients; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:9470", value_name = "ADDR", value_parser = parse_address)]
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
    /// Behave like an emulator: accept any credentials, time and Region; implies --share-iam with --ephemeral.
    #[arg(long)]
    lenient: bool,
    /// Give all Regions the same users, roles, policies and sessions, as in AWS.
    #[arg(long, requires = "ephemeral")]
    share_iam: bool,
    /// Let the web pages of this origin call the node, such as http://localhost:3000; may be repeated.
    #[arg(long = "allow-origin", value_name = "ORIGIN", value_parser = dev::parse_origin)]
    allowed_origins: Vec<String>,
    /// Account to create in every Region: ID or ID:ACCESS_KEY:SECRET.
    #[arg(
        long = "account",
        default_value = "000000000000:test:test",
        value_parser = seed::parse_account,
        value_name = "ID[:ACCESS_KEY:SECRET]"
    )]
    accounts: Vec<seed::AccountSeed>,
    /// TOML file with accounts, aliases, and keys with fixed ids and key material; or the YAML file of local-kms.
    #[arg(long = "seed-file", alias = "seed", value_name = "FILE")]
    seed: Option<PathBuf>,
    /// TOML file with users, groups, roles and policies, in the format of `keystead access apply`.
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,
    /// Fill the first account with a small example, to try the console.
    #[arg(long)]
    demo: bool,
    /// Also serve Vault's transit API, with the keys of the first account.
    #[arg(long)]
    transit: bool,
    /// Also serve KMIP at this address, such as 127.0.0.1:5696, and enrol one client in the first account.
    #[arg(long, value_name = "ADDR", value_parser = parse_address)]
    kmip_listen: Option<SocketAddr>,
    /// TOML file with the settings xks_proxy, hsm and attestation of `keystead server`.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Puts the directory of an ephemeral demo into `temporary`. The caller removes it after the runtime,
/// because the node's background tasks write there until then.
pub async fn run(arguments: DevArguments, temporary: &mut Option<TempDir>) -> Result<()> {
    logging::install(false);
    let signals = ShutdownSignals::watch()?;
    harden_process();
    check_address(&arguments)?;
    if !arguments.ephemeral {
        dev::refuse_server_directory(&arguments.data_dir, &arguments.regions)?;
    }
    let (address, has_demo) = (arguments.listen, arguments.demo);
    let needs_directory = has_demo && arguments.ephemeral && address.ip().is_loopback();
    *temporary = needs_directory.then(directory_for_demo).flatten();
    let kmip_files = (arguments.kmip_listen.is_some() && arguments.ephemeral)
        .then(tempfile::tempdir)
        .transpose();
    let kmip_files =
        kmip_files.context("create a directory for the certificates of KMIP; check TMPDIR")?;
    let parent = kmip_files.as_ref().map_or(arguments.data_dir.as_path(), TempDir::path);
    let kmip = arguments
        .kmip_listen
        .map(|address| DevKmip::prepare(address, parent))
        .transpose()?
        .map(Arc::new);
    let config = DevConfig { kmip: kmip.clone(), ..load_config(arguments, temporary.as_ref())? };
    let (socket_dir, has_transit) = (config.socket_dir().cloned(), config.has_transit);
    let announce = move |account: &NewAccount, region: &Region, addresses: Addresses| {
        let address = addresses.clients;
        let of_kmip = kmip
            .as_deref()
            .zip(addresses.kmip)
            .map(|(files, address)| kmip_exports(files, local(address)));
        print_shell_exports(account, region, (local(address), addresses.monitoring), of_kmip)?;
        if has_transit {
            let token =
                bearer_token::of_access_key(account.access_key_id.as_str(), &account.secret);
            print_line(&format!(
                "export VAULT_ADDR='http://{}'\nexport VAULT_TOKEN='{token}'",
                local(address)
            ))?;
        }
        let root = root_client(account, region, local(address))?;
        // A node for other machines is in a container, as a rule, where no browser could open the link.
        let start = || {
            console::start_for_development(
                root.clone(),
                &account.account.to_string(),
                socket_dir.as_deref(),
            )
        };
        let link = address.ip().is_loopback().then(start).transpose()?;
        let greeting = finish_start(has_demo.then_some(root), link);
        EssentialTask::DevelopmentGreeting.spawn(greeting).detach();
        Ok(())
    };
    dev::run(config, address, signals, &announce).await
}

/// Two pages of the console need the admin socket and a signed trail. The others work without them.
fn directory_for_demo() -> Option<TempDir> {
    let lacking = "the console cannot show the cluster or verify the trail; check TMPDIR";
    dev::temporary_directory()
        .inspect_err(|error| eprint_line(&format!("{lacking}: {error:#}")))
        .ok()
}

/// The audit trail's own thread may add its last files meanwhile, which makes an attempt fail.
pub fn remove_demo_directory(directory: &TempDir) {
    let remove = || std::fs::remove_dir_all(directory);
    if let Err(error) = remove().or_else(|_| remove()).or_else(|_| remove()) {
        eprint_line(&format!("cannot remove {}: {error}", directory.path().display()));
    }
}

async fn finish_start(demo: Option<Client>, link: Option<String>) {
    if let Some(root) = demo
        && let Err(error) = keystead_console::demo::fill(&root).await
    {
        eprint_line(&format!("the example is not complete: {error:#}"));
    }
    // Testcontainers waits for the last line. Ignore errors: a script may already have closed the pipe.
    let console = link.map(|link| format!("# Console: {link}\n")).unwrap_or_default();
    let _ = print_line(&format!("{console}# Ready."));
}

/// Containers listen on 0.0.0.0, which some systems cannot connect to. Returns 127.0.0.1 instead.
fn local(mut address: SocketAddr) -> SocketAddr {
    if address.ip() == Ipv4Addr::UNSPECIFIED {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}

fn root_client(account: &NewAccount, region: &Region, address: SocketAddr) -> Result<Client> {
    let credentials = Credentials {
        access_key_id: account.access_key_id.to_string(),
        secret_access_key: account.secret.as_str().to_owned().into(),
        session_token: None,
    };
    Ok(Client::new(format!("http://{address}").parse()?, region.as_str(), credentials))
}

fn load_config(arguments: DevArguments, temporary: Option<&TempDir>) -> Result<DevConfig> {
    let seed = arguments.seed.as_deref().map(dev::read_seed).transpose()?.unwrap_or_default();
    let accounts = arguments.accounts.iter().chain(&seed.accounts);
    let accounts = accounts.map(seed::AccountSeed::to_new_account).collect::<Result<Vec<_>>>()?;
    let declared = arguments.apply.as_deref().map(declared::read).transpose()?;
    let mut regions = arguments.regions;
    if arguments.lenient && !arguments.ephemeral {
        regions.extend(dev::stored_regions(&arguments.data_dir));
    }
    let mut seen = BTreeSet::new();
    regions.retain(|region| seen.insert(region.clone()));
    Ok(DevConfig {
        data_dir: (!arguments.ephemeral).then_some(arguments.data_dir),
        temporary_dir: temporary.map(|folder| folder.path().to_owned()),
        regions,
        is_lenient: arguments.lenient,
        shares_iam: arguments.share_iam || (arguments.lenient && arguments.ephemeral),
        allowed_origins: arguments.allowed_origins,
        has_transit: arguments.transit,
        kmip: None,
        keys: seed.to_keys(accounts.first().context("there is no account")?.account)?,
        accounts,
        declared_state: arguments.apply.zip(declared),
        external_config: ExternalConfig::load(arguments.config.as_deref())
            .context("read --config")?,
        show_accounts: print_root_access_keys,
    })
}

fn check_address(arguments: &DevArguments) -> Result<()> {
    if let Some(address) = arguments.kmip_listen.filter(|address| !address.ip().is_loopback()) {
        let text = "accepts connections from other machines, but `keystead dev` is only for trials";
        ensure!(
            arguments.allow_remote,
            "{address} {text}; listen on 127.0.0.1, or use --allow-remote"
        );
    }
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

fn kmip_exports(files: &DevKmip, address: SocketAddr) -> [(&'static str, String); 4] {
    [
        ("KMIP_ENDPOINT", address.to_string()),
        ("KMIP_CERT", files.client_certificate().display().to_string()),
        ("KMIP_KEY", files.client_key().display().to_string()),
        ("KMIP_CA", files.ca().display().to_string()),
    ]
}

/// Prints shell exports that send AWS calls to this node, so that no call leaves the machine.
fn print_shell_exports(
    account: &NewAccount,
    region: &Region,
    (address, operations): (SocketAddr, SocketAddr),
    of_kmip: Option<[(&str, String); 4]>,
) -> Result<()> {
    let endpoint = format!("http://{address}");
    print_line("# Keystead is ready. Paste these lines into the shell that you use:")?;
    let exports = [
        ("AWS_ACCESS_KEY_ID", account.access_key_id.as_str()),
        ("AWS_SECRET_ACCESS_KEY", &account.secret),
        ("AWS_REGION", region.as_str()),
        ("AWS_DEFAULT_REGION", region.as_str()),
    ];
    let endpoints = ENDPOINT_VARIABLES.map(|name| (name, endpoint.as_str()));
    let of_kmip = of_kmip.iter().flatten().map(|(name, value)| (*name, value.as_str()));
    // A profile's folder would override all these variables. The line is an export like the others,
    // because scripts take only such lines.
    let no_profile = (profile_folder::VARIABLE, "");
    for (name, value) in exports.into_iter().chain(endpoints).chain(of_kmip).chain([no_profile]) {
        ensure!(!value.contains('\''), "{name} contains a quote and cannot be pasted");
        print_line(&format!("export {name}='{value}'"))?;
    }
    let bearer = format!("{}:{}", account.access_key_id.as_str(), account.secret.as_str());
    print_line(&format!(
        "# gRPC: grpcurl -plaintext -H 'authorization: Bearer {bearer}' {address} \
        keystead.kms.v1.KeyManagementService/ListKeys"
    ))?;
    print_line(&format!("# Older tools: aws --endpoint-url {endpoint} kms list-keys"))?;
    print_line(&format!("# Health and metrics: http://{operations}/readyz /healthz /metrics"))
}
