//! `keystead kubernetes create-secrets`: generates the Secrets of a trial, in a pod.
//!
//! It only ever asks to create a Secret, which Kubernetes refuses if the name is taken. So it cannot
//! replace a seal, and needs no permission to read one.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use clap::{ArgGroup, Args};
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use keystead_crypto::random;
use keystead_net::client::PooledClient;
use keystead_net::trusted_cas;
use keystead_terminal::output::{escape_controls, print_escaped, print_json_result};
use keystead_terminal::process::harden_process;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use serde_json::{Value, json};
use time::OffsetDateTime;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_ANSWER_BYTES: usize = 1 << 20;
const CA_DAYS: i64 = 3650;
const CERTIFICATE_DAYS: i64 = 825;

/// The files of a Secret, in base64.
type Files<'a> = BTreeMap<&'a str, String>;

/// Arguments of `keystead kubernetes create-secrets`.
#[derive(Args)]
#[command(group(ArgGroup::new("secrets").required(true).multiple(true)))]
pub struct CreateSecretsArguments {
    /// Secret for seal files.
    #[arg(long, group = "secrets", value_name = "NAME")]
    seal: Option<String>,
    /// Name of a seal file in it; may be repeated.
    #[arg(long = "seal-file", default_value = "seal.key", value_name = "FILE")]
    seal_files: Vec<String>,
    /// Secret for join.secret.
    #[arg(long, group = "secrets", value_name = "NAME")]
    join: Option<String>,
    /// Secret for a certificate, its key and the certificate of a new CA.
    #[arg(long, group = "secrets", requires = "hosts", value_name = "NAME")]
    tls: Option<String>,
    /// DNS name or IP address in the certificate; may be repeated.
    #[arg(long = "host", requires = "tls", value_name = "HOST")]
    hosts: Vec<String>,
}

pub async fn run(arguments: &CreateSecretsArguments) -> Result<()> {
    harden_process();
    let api = ApiServer::of_this_pod()
        .context("this command needs a pod with the token of a service account")?;
    let (mut created, mut existing) = (Vec::new(), Vec::new());
    for (name, files) in generate(arguments)? {
        let is_new = api.create_secret(name, &files).await;
        if is_new.with_context(|| format!("create the Secret {name}"))? {
            print_escaped(&format!("Created the Secret {name}."))?;
            created.push(name);
        } else {
            print_escaped(&format!("The Secret {name} exists, and stays as it is."))?;
            existing.push(name);
        }
    }
    print_json_result(&json!({ "Created": created, "Existing": existing }))
}

/// Returns the Secrets by name. One Secret may serve several purposes.
fn generate(arguments: &CreateSecretsArguments) -> Result<BTreeMap<&str, Files<'_>>> {
    let mut secrets = BTreeMap::<&str, Files<'_>>::new();
    if let Some(name) = &arguments.seal {
        for file in &arguments.seal_files {
            secrets.entry(name).or_default().insert(file, STANDARD.encode(random::bytes::<32>()?));
        }
    }
    if let Some(name) = &arguments.join {
        let text = URL_SAFE_NO_PAD.encode(random::bytes::<32>()?);
        secrets.entry(name).or_default().insert("join.secret", STANDARD.encode(text));
    }
    if let Some(name) = &arguments.tls {
        let files = issue_certificate(&arguments.hosts).context("issue the certificate")?;
        secrets.entry(name).or_default().extend(files);
    }
    Ok(secrets)
}

/// The key of the CA is not kept, so it signs nothing else.
fn issue_certificate<'a>(hosts: &[String]) -> Result<Files<'a>, rcgen::Error> {
    let (ca_key, key) = (KeyPair::generate()?, KeyPair::generate()?);
    let mut ca = parameters("Keystead trial CA", &[], CA_DAYS)?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let mut server = parameters("Keystead trial", hosts, CERTIFICATE_DAYS)?;
    server.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    server.use_authority_key_identifier_extension = true;
    let files = [
        ("ca.crt", ca.self_signed(&ca_key)?.pem()),
        ("tls.crt", server.signed_by(&key, &Issuer::from_params(&ca, &ca_key))?.pem()),
        ("tls.key", key.serialize_pem()),
    ];
    Ok(files.map(|(name, pem)| (name, STANDARD.encode(pem))).into())
}

fn parameters(name: &str, hosts: &[String], days: i64) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new(hosts)?;
    parameters.distinguished_name.push(DnType::CommonName, name);
    // A client's clock may be behind.
    parameters.not_before = OffsetDateTime::now_utc() - time::Duration::HOUR;
    parameters.not_after = parameters.not_before + time::Duration::days(days);
    Ok(parameters)
}

struct ApiServer {
    client: PooledClient,
    secrets_url: String,
    token: String,
}

impl ApiServer {
    fn of_this_pod() -> Result<Self> {
        let variable = |name: &'static str| std::env::var(name).context(name);
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let port = variable("KUBERNETES_SERVICE_PORT")?;
        let read = |name: &str| {
            let path = format!("{SERVICE_ACCOUNT}/{name}");
            let text = std::fs::read_to_string(&path).with_context(|| format!("read {path}"));
            text.map(|text| text.trim().to_owned())
        };
        let (namespace, token) = (read("namespace")?, read("token")?);
        let roots = trusted_cas::from_file(&Path::new(SERVICE_ACCOUNT).join("ca.crt"));
        let roots =
            roots.with_context(|| format!("{SERVICE_ACCOUNT}/ca.crt has no certificate"))?;
        Ok(Self {
            client: PooledClient::new(trusted_cas::client_config(roots)?, None),
            secrets_url: format!("https://{host}:{port}/api/v1/namespaces/{namespace}/secrets"),
            token,
        })
    }

    /// Returns `false` if the Secret exists. A new one has no labels, by which tools would prune it.
    async fn create_secret(&self, name: &str, files: &Files<'_>) -> Result<bool> {
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name},
            "type": if files.contains_key("tls.crt") { "kubernetes.io/tls" } else { "Opaque" },
            "data": files,
        });
        let request = Request::post(&self.secrets_url)
            .header(AUTHORIZATION, format!("Bearer {}", self.token))
            .header(CONTENT_TYPE, "application/json")
            .body(secret.to_string().into())?;
        let answer = tokio::time::timeout(TIMEOUT, self.client.send(request, MAX_ANSWER_BYTES));
        let (status, body) = answer.await.context("the API server did not answer in time")??;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        match status {
            200..=299 => Ok(true),
            409 if body["reason"] == "AlreadyExists" => Ok(false),
            _ => {
                // An admission webhook may quote the object that it refuses.
                let message = body["message"].as_str().unwrap_or_default().to_owned();
                let message = files.values().fold(message, |text, file| text.replace(file, "…"));
                bail!("the API server answered {status}: {}", escape_controls(&message))
            }
        }
    }
}
