//! `keystead pkcs11 setup`: writes the file of the PKCS#11 module, and prints the URIs of its keys.

mod advice;
mod chains;
mod destination;
mod lookup;

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use keystead_aws_client::node_pool::NodePool;
use keystead_aws_client::profile_folder;
use keystead_aws_client::settings::parse_endpoint;
use keystead_aws_client::transport::{base_url, check_scheme};
use keystead_cluster_client::key_name;
use keystead_net::outbound::OutboundProxy;
use keystead_pkcs11_file::{Key, MAX_KEYS, ModuleFile};
use keystead_terminal::ProfileArguments;
use keystead_terminal::output::print_result;
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

#[derive(Subcommand)]
pub enum Pkcs11Command {
    /// Write the module's file for these keys, and print the PKCS#11 URI of each.
    ///
    /// The command needs only kms:GetPublicKey and kms:Sign. The file has no secret. It keeps the options
    /// for the connection, but no variables: the module reads those in the program that loads it.
    Setup(SetupArguments),
}

#[derive(Args)]
pub struct SetupArguments {
    /// Key id, ARN or alias of each key that the module offers.
    #[arg(required = true, value_name = "KEY", value_parser = key_name::parse)]
    keys: Vec<String>,
    /// File with the certificate of one of the keys and its chain, in PEM or DER; may be repeated.
    #[arg(long = "certificate", value_name = "FILE")]
    certificates: Vec<PathBuf>,
    /// The module's file; default: KEYSTEAD_PKCS11_CONFIG, else ~/.config/keystead/pkcs11.toml.
    #[arg(short, long, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Replace that file even if it has keys, certificates or options that this command leaves out.
    #[arg(long)]
    force: bool,
    /// Endpoint of the service; default: AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470. Repeatable.
    #[arg(long, value_name = "URL")]
    endpoint_url: Vec<String>,
    #[command(flatten)]
    profile: ProfileArguments,
}

pub async fn run(Pkcs11Command::Setup(arguments): Pkcs11Command) -> Result<()> {
    ensure!(arguments.keys.len() <= MAX_KEYS, "the module takes at most {MAX_KEYS} keys");
    let path = destination::choose(arguments.out.as_deref())?;
    let chains = chains::read(&arguments.certificates)?;
    arguments.profile.select();
    if OutboundProxy::current().is_some() {
        warn(["the module uses no outbound proxy, so this command uses none either"]);
        OutboundProxy::set_current(None);
    }
    let mut file = arguments.to_file_without_keys()?;
    let nodes = NodePool::new(file.endpoint_urls.clone());
    for name in &arguments.keys {
        let key = lookup::signing_key(&nodes, name).await;
        file.keys.push(key.with_context(|| format!("key {name}"))?);
    }
    chains::assign(chains, &mut file.keys)?;
    if let Some(key) = file.keys.first() {
        lookup::check_endpoints(&file.endpoint_urls, key).await;
    }
    if arguments.out.is_none() {
        destination::create_folder_of(&path)?;
    }
    destination::write(&path, &file, arguments.force)?;
    advice::print(&path, &file);
    let uris = Vec::from_iter(file.keys.iter().map(Key::uri));
    let keys = Vec::from_iter(file.keys.iter().map(to_json));
    print_result(&uris.join("\n"), &json!({ "File": path.display().to_string(), "Keys": keys }))
}

impl SetupArguments {
    /// Keeps only the scheme, the host and the port, because the other parts may hold a secret.
    fn endpoint_urls(&self) -> Result<Vec<String>> {
        let mut urls = Vec::new();
        for given in &self.endpoint_url {
            let endpoint = parse_endpoint(given)?;
            check_scheme(&endpoint)?;
            let url = base_url(&endpoint)?;
            if !urls.contains(&url) {
                urls.push(url);
            }
        }
        let (with_tls, plain): (Vec<_>, Vec<_>) =
            urls.iter().partition(|url| url.starts_with("https:"));
        if let (Some(with_tls), Some(plain)) = (with_tls.first(), plain.first()) {
            bail!(
                "{with_tls} has TLS, but the module would go on to {plain} without it; write https://"
            );
        }
        Ok(urls)
    }

    fn to_file_without_keys(&self) -> Result<ModuleFile> {
        let given = |option: &Option<String>| option.clone().filter(|text| !text.is_empty());
        let profile = match given(&self.profile.profile) {
            // The module runs in other working directories.
            Some(name) if profile_folder::is_folder(&name) => {
                let folder = std::path::absolute(name)?.into_os_string().into_string().ok();
                Some(folder.context("the path of the profile's folder is not UTF-8")?)
            }
            name => name,
        };
        Ok(ModuleFile {
            profile,
            region: given(&self.profile.region),
            endpoint_urls: self.endpoint_urls()?,
            keys: Vec::new(),
        })
    }
}

fn to_json(key: &Key) -> Value {
    json!({
        "Label": key.label(),
        "KeyArn": key.arn(),
        "KeySpec": key.public_key().spec().as_str(),
        "Uri": key.uri(),
        "Certificates": key.chain().len(),
    })
}
