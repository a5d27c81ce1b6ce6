//! `keystead kubernetes serve`: the KMS v2 plugin of a Kubernetes API server.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use http::Uri;
use keystead_aws_client::transport::is_https;
use keystead_background::{EssentialTask, Job};
use keystead_cluster_client::key_name;
use keystead_config::parse_duration;
use keystead_gateways::kubernetes::{ClientCredentials, FailoverClient, Plugin, socket};
use keystead_node::signals::{ShutdownSignals, watch_sighup};
use keystead_terminal::output::print_line;
use keystead_terminal::process::harden_process;
use keystead_terminal::{ProfileArguments, logging};
use keystead_types::{AliasArn, AliasName, KeyArn, KeyId, Region};

use crate::serve::gateway_monitoring::MonitoringArguments;
use crate::serve::kubernetes_secrets::{self, CreateSecretsArguments};

/// The commands of `keystead kubernetes`.
#[derive(Subcommand)]
pub enum KubernetesCommand {
    /// Serve the KMS v2 plugin API to the API server on this machine.
    Serve(KmsArguments),
    /// In a pod, generate the missing Secrets of a trial. The Helm chart runs this.
    CreateSecrets(CreateSecretsArguments),
}

/// Arguments of `keystead kubernetes serve`.
#[derive(Args)]
pub struct KmsArguments {
    /// Symmetric key for new data keys: its id, ARN, alias name or alias ARN.
    #[arg(long, value_parser = parse_key_identifier)]
    key: String,
    /// URL of a node or of a load balancer; repeat it or separate URLs with commas.
    #[arg(
        long = "endpoint-url",
        env = "AWS_ENDPOINT_URL_KMS",
        required = true,
        value_delimiter = ',',
        value_parser = parse_endpoint,
        value_name = "URL"
    )]
    endpoints: Vec<Uri>,
    #[command(flatten)]
    profile: ProfileArguments,
    /// Unix socket to listen on.
    #[arg(long, default_value = "/run/keystead-kms/kms.sock", value_parser = socket::parse_path, value_name = "PATH")]
    socket: PathBuf,
    /// Value of kubernetes-cluster in the encryption context; never change it for a cluster.
    #[arg(long, default_value = "kubernetes", value_name = "NAME")]
    cluster: String,
    /// PEM file with a client certificate, in place of an access key.
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    tls_certificate: Option<PathBuf>,
    /// PEM file with its private key.
    #[arg(long, requires = "tls_certificate", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// How long to try the nodes for one request; keep it below the API server's timeout.
    #[arg(long, default_value = "2500ms", value_parser = parse_timeout, value_name = "DURATION")]
    timeout: Duration,
    #[command(flatten)]
    monitoring: MonitoringArguments,
}

pub async fn run(command: KubernetesCommand) -> Result<()> {
    match command {
        KubernetesCommand::Serve(arguments) => serve_plugin(arguments).await,
        KubernetesCommand::CreateSecrets(arguments) => kubernetes_secrets::run(&arguments).await,
    }
}

async fn serve_plugin(arguments: KmsArguments) -> Result<()> {
    logging::install(true);
    let (mut signals, _ignored) = (ShutdownSignals::watch()?, watch_sighup()?);
    harden_process();
    arguments.profile.select();
    let identity = client_credentials(&arguments)?;
    let KmsArguments { key, endpoints, socket, cluster, timeout, monitoring, .. } = arguments;
    let plugin =
        Arc::new(Plugin::new(FailoverClient::new(endpoints, identity), key, cluster, timeout));
    let listener = socket::listen(&socket).await;
    let listener = listener.with_context(|| format!("listen on {}", socket.display()))?;
    monitoring.start(plugin.clone()).await;
    print_line(&format!("Serving the KMS v2 plugin API on unix://{}", socket.display()))?;
    // An early probe logs configuration mistakes before an API server depends on the plugin.
    let _probe = Job::GatewayProbe.spawn(plugin.clone(), |plugin| async move {
        // The plugin logs the result.
        let _ = plugin.probe().await;
    });
    let serving = socket::serve(listener, plugin.into_service(), signals.recv(), timeout);
    EssentialTask::ClientListener.run(serving).await?
}

fn client_credentials(arguments: &KmsArguments) -> Result<ClientCredentials> {
    if let Some((chain, key)) = arguments.tls_certificate.clone().zip(arguments.tls_key.clone()) {
        ensure!(arguments.endpoints.iter().all(is_https), "--tls-certificate needs https:// URLs");
        return Ok(ClientCredentials::Certificate { chain, key });
    }
    Ok(ClientCredentials::AccessKey { region: arn_region(&arguments.key) })
}

fn arn_region(arn: &str) -> Option<Region> {
    let of_key = arn.parse().map(|arn: KeyArn| arn.region).ok();
    of_key.or_else(|| arn.parse().map(|arn: AliasArn| arn.region).ok())
}

fn parse_key_identifier(text: &str) -> Result<String> {
    let key = key_name::complete(text.trim());
    ensure!(
        key.parse::<KeyId>().is_ok()
            || key.parse::<AliasName>().is_ok()
            || arn_region(&key).is_some(),
        "expected a key id, an ARN or alias/NAME"
    );
    Ok(key)
}

fn parse_endpoint(text: &str) -> Result<Uri> {
    keystead_net::bearer_secrets::parse_secure_url(text.trim())
        .context("expected https://HOST:PORT; http:// works only on the loopback address")
}

fn parse_timeout(text: &str) -> Result<Duration> {
    let (timeout, allowed) = (parse_duration(text)?, 100..=60_000);
    ensure!(allowed.contains(&timeout.as_millis()), "expected 100ms to 60s");
    Ok(timeout)
}
