//! `keystead xks serve`: an XKS proxy for external key stores in AWS.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_background::EssentialTask;
use keystead_gateways::monitoring::Readiness;
use keystead_gateways::xks::{
    AllowedCallers, ClientCertificateCheck, Credentials, Kms, RefusalLog, XksApi, XksService,
};
use keystead_net::listener::Listener;
use keystead_net::tls::TlsIdentity;
use keystead_node::signals::{ShutdownSignals, watch_sighup};
use keystead_terminal::output::print_line;
use keystead_terminal::process::harden_process;
use keystead_terminal::{ProfileArguments, logging};
use keystead_types::{KeyArn, KeyId};
use rustls::version::{TLS12, TLS13};

use crate::serve::gateway_monitoring::MonitoringArguments;

const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// The longest XksProxyUriPath that AWS accepts.
const MAX_AWS_PATH_LEN: usize = 128;

/// Arguments of `keystead xks serve`.
#[derive(Args)]
pub struct XksArguments {
    /// HMAC_256 key to serve, by id or ARN; NAME is its XksKeyId in AWS, by default the key id. Repeatable.
    #[arg(long = "key", required = true, value_parser = parse_named_key, value_name = "[NAME=]KEY")]
    keys: Vec<(String, String)>,
    /// Limit the key NAME to this principal in AWS; a final * stands for any text. Repeatable.
    #[arg(long = "allow-caller", value_parser = parse_caller, value_name = "NAME=PRINCIPAL")]
    allowed_callers: Vec<(String, String)>,
    /// HMAC_256 key, by id or ARN, with which health checks encrypt and decrypt.
    #[arg(long, value_parser = parse_key, value_name = "KEY")]
    health_key: Option<String>,
    /// File with the credentials of AWS's key stores: an access key id and its secret on each line.
    #[arg(long, value_name = "FILE")]
    credentials: PathBuf,
    /// Address to listen on.
    #[arg(long, default_value = "127.0.0.1:9475", value_name = "ADDR", value_parser = keystead_config::parse_address)]
    listen: SocketAddr,
    /// PEM file with the certificate chain; read again when it changes.
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    tls_certificate: Option<PathBuf>,
    /// PEM file with its private key.
    #[arg(long, requires = "tls_certificate", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// PEM file with the CAs of client certificates; each call must then have a certificate.
    #[arg(long, requires_all = ["tls_certificate", "client_names"], conflicts_with = "allow_plain_http", value_name = "FILE")]
    client_ca: Option<PathBuf>,
    /// Common name of a client certificate, such as cks.kms.eu-west-1.amazonaws.com. Repeatable.
    #[arg(
        long = "client-name",
        requires = "client_ca",
        conflicts_with = "allow_plain_http",
        value_name = "NAME"
    )]
    client_names: Vec<String>,
    /// Accept other machines without TLS, such as a load balancer that ends it.
    #[arg(long, conflicts_with = "tls_certificate")]
    allow_plain_http: bool,
    /// The key store's XksProxyUriPath.
    #[arg(long, default_value = keystead_xks::BASE_PATH, value_parser = parse_uri_path, value_name = "PATH")]
    uri_path: String,
    /// Endpoint of the service; default: AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470. Repeatable.
    #[arg(long, value_name = "URL")]
    endpoint_url: Vec<String>,
    #[command(flatten)]
    monitoring: MonitoringArguments,
    #[command(flatten)]
    profile: ProfileArguments,
}

pub async fn run(arguments: XksArguments, version: &'static str) -> Result<()> {
    arguments.profile.select();
    logging::install(true);
    let (mut signals, mut hangups) = (ShutdownSignals::watch()?, watch_sighup()?);
    harden_process();
    let listener = Listener::bind(arguments.listen, load_tls(&arguments)?).await?;
    let mut key_ids = BTreeMap::new();
    for (name, key) in arguments.keys {
        ensure!(
            key_ids.insert(name.clone(), key).is_none(),
            "--key: the name {name} is used twice"
        );
    }
    let mut callers = AllowedCallers::default();
    for (name, principal) in arguments.allowed_callers {
        let unknown = || format!("--allow-caller: no --key has the name {name}");
        callers.allow(key_ids.get(&name).with_context(unknown)?, principal);
    }
    if arguments.uri_path.len() > MAX_AWS_PATH_LEN {
        tracing::warn!("--uri-path is too long for AWS");
    }
    let credentials = Credentials::load(arguments.credentials)?;
    let kms = Kms::new(arguments.endpoint_url).await?;
    let keys = XksApi { key_ids, health_key: arguments.health_key, kms, version };
    keys.check_key_specs().await?;
    let front = Arc::new(XksService {
        path_prefix: arguments.uri_path,
        credentials,
        needs_client_certificate: arguments.client_ca.is_some(),
        callers,
        api: keys,
        readiness: Readiness::default(),
        refusals: RefusalLog::default(),
    });
    arguments.monitoring.start(front.clone()).await;
    print_line(&format!("Serving the XKS proxy API on {}", listener.address()))?;
    let stop = async {
        loop {
            tokio::select! {
                () = signals.recv() => return,
                _ = hangups.recv() => front.credentials.reload(),
            }
        }
    };
    let serving = listener.serve(front.clone(), Box::pin(stop), SHUTDOWN_GRACE);
    EssentialTask::ClientListener.run(serving).await?;
    Ok(())
}

fn load_tls(arguments: &XksArguments) -> Result<Option<TlsIdentity>> {
    if let (Some(certificate), Some(key)) = (&arguments.tls_certificate, &arguments.tls_key) {
        let Some(ca_file) = &arguments.client_ca else {
            return Ok(Some(TlsIdentity::load(certificate, key, &[])?));
        };
        let check = ClientCertificateCheck::load(ca_file, arguments.client_names.clone())?;
        return Ok(Some(TlsIdentity::load_with_verifier(
            (certificate, key),
            Arc::new(check),
            &[&TLS13, &TLS12],
            &[b"h2", b"http/1.1"],
        )?));
    }
    ensure!(
        arguments.listen.ip().is_loopback() || arguments.allow_plain_http,
        "{} accepts other machines; use --tls-certificate and --tls-key, or --allow-plain-http",
        arguments.listen
    );
    Ok(None)
}

fn parse_named_key(text: &str) -> Result<(String, String)> {
    let (name, key) = text.split_once('=').map_or((None, text), |(name, key)| (Some(name), key));
    let key = key.trim();
    let id = key_id(key)?;
    let name = name.map_or_else(|| id.to_string(), |name| name.trim().to_owned());
    ensure!(keystead_xks::is_key_id(&name), "a name has 1 to 128 letters, digits, '.', '_' or '-'");
    Ok((name, key.to_owned()))
}

fn parse_key(text: &str) -> Result<String> {
    key_id(text.trim())?;
    Ok(text.trim().to_owned())
}

fn key_id(key: &str) -> Result<KeyId> {
    let id = key.parse::<KeyId>().ok().or_else(|| Some(key.parse::<KeyArn>().ok()?.id));
    id.context("use the key's id or ARN; an alias may point to another key later")
}

fn parse_caller(text: &str) -> Result<(String, String)> {
    let (name, principal) = text.split_once('=').unwrap_or_default();
    let (name, principal) = (name.trim(), principal.trim());
    ensure!(!name.is_empty() && !principal.is_empty(), "expected NAME=PRINCIPAL");
    let start = principal.strip_suffix('*').unwrap_or(principal);
    ensure!(!start.contains('*'), "a * can only be the last character");
    Ok((name.to_owned(), principal.to_owned()))
}

fn parse_uri_path(text: &str) -> Result<String> {
    let path = text.trim().trim_end_matches('/');
    let allowed = |letter: char| letter.is_ascii_alphanumeric() || "/_-".contains(letter);
    ensure!(
        path.starts_with('/')
            && path.ends_with(keystead_xks::BASE_PATH)
            && path.chars().all(allowed),
        "expected /kms/xks/v1 or /PREFIX/kms/xks/v1"
    );
    Ok(path.to_owned())
}
