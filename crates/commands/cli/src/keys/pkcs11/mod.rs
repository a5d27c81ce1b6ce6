//! `keystead pkcs11 setup`: writes the file of the PKCS#11 module, and prints the URIs of its keys.

mod chains;
mod destination;
mod lookup;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use keystead_aws_client::node_pool::NodePool;
use keystead_aws_client::profile_folder;
use keystead_aws_client::settings::parse_endpoint;
use keystead_aws_client::transport::base_url;
use keystead_net::outbound::OutboundProxy;
use keystead_pkcs11_file::{Key, MAX_KEYS, ModuleFile, location};
use keystead_terminal::ProfileArguments;
use keystead_terminal::output::print_result;
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::KeySpec;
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
    #[arg(required = true, value_name = "KEY")]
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
    if arguments.out.is_none() {
        destination::create_folder_of(&path)?;
    }
    destination::write(&path, &file, arguments.force)?;
    explain_use(&path, &file);
    warn_of_rare_specs(&file.keys);
    let uris = Vec::from_iter(file.keys.iter().map(Key::uri));
    let keys = Vec::from_iter(file.keys.iter().map(to_json));
    print_result(&uris.join("\n"), &json!({ "File": path.display().to_string(), "Keys": keys }))
}

impl SetupArguments {
    fn to_file_without_keys(&self) -> Result<ModuleFile> {
        let mut endpoint_urls = Vec::new();
        for given in &self.endpoint_url {
            // This drops a password, and the misspelt scheme stays for the client to refuse.
            let url = parse_endpoint(given)?;
            let url = if url.scheme().is_some() { url.to_string() } else { base_url(&url)? };
            if !endpoint_urls.contains(&url) {
                endpoint_urls.push(url);
            }
        }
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
            endpoint_urls,
            keys: Vec::new(),
        })
    }
}

fn explain_use(path: &Path, file: &ModuleFile) {
    let shown = path.display();
    eprint_line(&format!("Wrote {shown}. Each key has passed a dry run of Sign."));
    eprint_line(&match &file.profile {
        Some(profile) => {
            format!("A program that signs must be able to read the profile {profile}.")
        }
        None => {
            "A program that signs needs the same variables and credentials as this command.".into()
        }
    });
    let found = location::in_use();
    if found.canonicalize().ok() != path.canonicalize().ok() {
        let (found, variable) = (found.display(), location::VARIABLE);
        warn([format!("in this shell the module reads {found}; set {variable} to {shown}")]);
    }
}

/// Some tools give up at a key of a type that they do not know, and then use no other key either.
fn warn_of_rare_specs(keys: &[Key]) {
    use KeySpec::{EccNistEdwards25519, EccSecgP256k1, MlDsa44, MlDsa65, MlDsa87};
    let is_rare = |key: &&Key| {
        let spec = key.public_key().spec();
        matches!(spec, EccNistEdwards25519 | EccSecgP256k1 | MlDsa44 | MlDsa65 | MlDsa87)
    };
    let rare_labels = Vec::from_iter(keys.iter().filter(is_rare).map(Key::label));
    if !rare_labels.is_empty() && rare_labels.len() < keys.len() {
        warn([format!(
            "OpenSSL's engine or ssh-agent may use none of the keys, because they do not know the \
             type of {}; --out gives such keys a file of their own",
            rare_labels.join(", ")
        )]);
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
