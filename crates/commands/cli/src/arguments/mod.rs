//! Arguments that several commands share. They select a node, a Region or a key.

pub mod certificate_file;
pub mod key_kind;
mod local_nodes;
pub mod person;
pub mod provider;
pub mod proxy;
pub mod role;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use keystead_admin_api::client::{AdminClient, AdminClientError, RemoteNode};
use keystead_aws_client::profile_folder;
use keystead_config::{Config, LOCAL_CONFIG, SYSTEM_CONFIG, path_exists};
use keystead_install::packaged_service::is_installed;
use keystead_install::prepared::{operator_profile, profile_renewal};
use keystead_terminal::output::OutputFormat;
use keystead_terminal::profile_conflict;
use keystead_terminal::prompt::warn;
use keystead_types::Region;

/// The default data directory of `keystead dev`.
const DEFAULT_DATA_DIR: &str = "keystead-data";

/// Arguments that name a node: one on this machine by its data folder, any by its address.
#[derive(Args)]
pub struct NodeArguments {
    /// Data directory of the node; default: one in KEYSTEAD_LOCAL_NODES, else that of ./keystead.toml, else ./keystead-data, else that
    /// of /etc/keystead/keystead.toml.
    #[arg(long, value_name = "DIR", conflicts_with = "config")]
    data_dir: Option<PathBuf>,
    /// Configuration file of the node.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Folder of an administrator's profile; default: KEYSTEAD_PROFILE.
    #[arg(long, value_name = "PROFILE", conflicts_with_all = ["data_dir", "config"])]
    profile: Option<String>,
    /// Admin listener (`[admin] listen`) of a node on any machine; default: that of the profile.
    #[arg(
        long,
        value_name = "HOST:PORT",
        conflicts_with_all = ["data_dir", "config"],
        requires_all = options_that_address_needs()
    )]
    address: Option<String>,
    /// With --address: PEM file with the CA certificate of the node.
    #[arg(long, value_name = "FILE", requires = "address")]
    ca: Option<PathBuf>,
    /// With --address: PEM file with the operator's certificate chain.
    #[arg(long = "tls-certificate", alias = "cert", value_name = "FILE", requires = "address")]
    cert: Option<PathBuf>,
    /// With --address: PEM file with the operator's private key.
    #[arg(id = "operator_key", long = "tls-key", value_name = "FILE", requires = "address")]
    key: Option<PathBuf>,
}

fn options_that_address_needs() -> &'static [&'static str] {
    // clap has no rule for "requires these, unless that option is present".
    let has_option =
        std::env::args_os().any(|word| word.as_encoded_bytes().starts_with(b"--profile"));
    if has_option || profile_folder::current().is_some() {
        &[]
    } else {
        &["ca", "cert", "operator_key"]
    }
}

/// What a command is about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Cluster,
    Node,
}

impl NodeArguments {
    /// Connects for a command about the cluster, which any machine of a profile may answer.
    pub async fn connect(&self) -> Result<AdminClient> {
        self.connect_for(Subject::Cluster).await
    }

    /// Connects for a command that shows or uses one node's own state, files or clock.
    pub async fn connect_to_one_node(&self) -> Result<AdminClient> {
        self.connect_for(Subject::Node).await
    }

    async fn connect_for(&self, subject: Subject) -> Result<AdminClient> {
        if let Some(node) = self.remote_node() {
            return Ok(AdminClient::connect_remote(&node).await?);
        }
        let is_local = self.data_dir.is_some() || self.config.is_some();
        if !is_local && let Some(folder) = self.profile_folder().await? {
            let mut client = self.connect_by_profile(&folder, subject).await?;
            if self.cert.is_none() {
                profile_renewal::renew_if_due(&mut client, &folder).await;
            }
            return Ok(client);
        }
        ensure!(
            self.address.is_none(),
            "--address needs --ca, --tls-certificate and --tls-key, or a profile's folder"
        );
        let data_dir = self.data_dir()?;
        let listed = if is_local { Vec::new() } else { local_nodes::listed() };
        if let [first, others @ ..] = &listed[..] {
            local_nodes::refuse_if_another_runs(&data_dir, &listed).await?;
            let others = if subject == Subject::Cluster { others } else { &[] };
            return local_nodes::connect_to_any(first, others).await;
        }
        match local_nodes::connect(&data_dir).await {
            Err(AdminClientError::NoNode { .. }) if !self.has_local_node() => {
                Err(AdminClientError::NotOnNode.into())
            }
            connected => Ok(connected?),
        }
    }

    /// A variable is easily forgotten, so it never wins silently over a node on this machine.
    async fn profile_folder(&self) -> Result<Option<PathBuf>> {
        if let Some(folder) = &self.profile {
            return Ok(Some(folder.into()));
        }
        let Some(folder) = profile_folder::current() else { return Ok(None) };
        if self.address.is_none() {
            let name = folder.display();
            if let Some(local) =
                [LOCAL_CONFIG, DEFAULT_DATA_DIR].into_iter().find(|it| path_exists(it))
            {
                bail!(
                    "both KEYSTEAD_PROFILE ({name}) and ./{local} name a node; choose one with \
                     --profile, --config or --data-dir"
                );
            }
            if is_installed() {
                warn([format!(
                    "KEYSTEAD_PROFILE ({name}) selects the node, which may not be this one"
                )]);
            }
        }
        profile_conflict::confirm(self.address.as_deref()).await?;
        Ok(Some(folder))
    }

    async fn connect_by_profile(&self, folder: &Path, subject: Subject) -> Result<AdminClient> {
        let mut node = operator_profile::remote_node(folder, self.address.as_deref()).context(
            "this command is for operators. It needs the administrator's folder in --profile or \
             KEYSTEAD_PROFILE; an access key is not enough",
        )?;
        if self.address.is_some() {
            node.ca_file = self.ca.clone().unwrap_or(node.ca_file);
            node.certificate_file = self.cert.clone().unwrap_or(node.certificate_file);
            node.key_file = self.key.clone().unwrap_or(node.key_file);
        }
        let error = match self.connect_as(folder, &node, subject).await {
            Ok(client) => return Ok(client),
            Err(error) => error,
        };
        let first = profile_renewal::fallback_after(&error, folder).filter(|_| self.cert.is_none());
        let Some(first) = first else { return Err(error) };
        node.certificate_file = first;
        self.connect_as(folder, &node, subject).await.or(Err(error))
    }

    async fn connect_as(
        &self,
        folder: &Path,
        node: &RemoteNode,
        subject: Subject,
    ) -> Result<AdminClient> {
        if self.address.is_none() && subject == Subject::Cluster {
            return Box::pin(operator_profile::connect_to_any(folder, node)).await;
        }
        match AdminClient::connect_remote(node).await {
            Err(error @ AdminClientError::Unreachable { .. }) if self.address.is_none() => {
                bail!(
                    "{error}. This command is about one node. To ask another machine, add --address HOST:9473"
                )
            }
            connected => Ok(connected?),
        }
    }

    /// Whether an option or a file at a default path names a node of this machine.
    fn has_local_node(&self) -> bool {
        let is_named = self.data_dir.is_some() || self.config.is_some();
        is_named || [LOCAL_CONFIG, DEFAULT_DATA_DIR, SYSTEM_CONFIG].into_iter().any(path_exists)
    }

    fn remote_node(&self) -> Option<RemoteNode> {
        Some(RemoteNode {
            address: self.address.clone()?,
            ca_file: self.ca.clone()?,
            certificate_file: self.cert.clone()?,
            key_file: self.key.clone()?,
        })
    }

    fn data_dir(&self) -> Result<PathBuf> {
        if let Some(folder) = &self.data_dir {
            return Ok(folder.clone());
        }
        let file = match &self.config {
            Some(file) => file,
            None if path_exists(LOCAL_CONFIG) => Path::new(LOCAL_CONFIG),
            None if !path_exists(DEFAULT_DATA_DIR) && path_exists(SYSTEM_CONFIG) => {
                Path::new(SYSTEM_CONFIG)
            }
            None => return Ok(DEFAULT_DATA_DIR.into()),
        };
        Ok(Config::load(file)?.data_dir)
    }
}

/// A node and, where it serves several, one of its Regions.
#[derive(Args)]
pub struct RegionArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// Region to use, if the node serves several.
    #[arg(long, value_name = "REGION")]
    region: Option<Region>,
}

impl RegionArguments {
    pub async fn connect(&self) -> Result<AdminClient> {
        self.node.connect().await
    }

    pub async fn connect_to_one_node(&self) -> Result<AdminClient> {
        self.node.connect_to_one_node().await
    }

    pub fn profile(&self) -> Option<&str> {
        self.node.profile.as_deref()
    }

    /// For a command whose `--profile` has named a profile in `~/.aws`, which selects no node.
    pub fn clear_profile(&mut self) {
        self.node.profile = None;
    }

    /// Returns whether no option names a node.
    pub fn is_default_node(&self) -> bool {
        let NodeArguments { data_dir, config, address, .. } = &self.node;
        data_dir.is_none() && config.is_none() && address.is_none()
    }

    /// Returns the value of `--tls-key` if there is no `--address` for which it could be a file.
    pub fn key_without_address(&self) -> Option<String> {
        let key = self.node.key.as_ref().filter(|_| self.node.address.is_none());
        key.map(|key| key.display().to_string())
    }

    /// Returns the Region's name. An empty name means the node's only Region.
    pub fn region_name(&self) -> String {
        self.region.as_ref().map(ToString::to_string).unwrap_or_default()
    }
}

/// Arguments of a command that shows something about a node.
#[derive(Args)]
pub struct ShowNodeArguments {
    #[command(flatten)]
    pub node: NodeArguments,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
}

/// Arguments of a command that shows something about a Region.
#[derive(Args)]
pub struct ShowRegionArguments {
    #[command(flatten)]
    pub region: RegionArguments,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
}

/// Arguments of an operator's command for one key.
#[derive(Args)]
pub struct AdminKeyArguments {
    #[command(flatten)]
    pub node: NodeArguments,
    /// Region to use, if the node serves several.
    #[arg(long, value_name = "REGION", default_value = "", hide_default_value = true)]
    pub region: String,
    /// Key id or ARN.
    #[arg(long = "key", alias = "key-id", value_name = "KEY")]
    pub key_id: String,
}

/// Parses a pair of an encryption context.
pub fn parse_pair(text: &str) -> Result<(String, String), String> {
    let (name, value) =
        text.split_once('=').ok_or_else(|| format!("{text:?} is not of the form name=value"))?;
    // The `aws` command would split this, but existing ciphertexts have it as one pair.
    if value.split_once(',').is_some_and(|(_, rest)| rest.contains('=')) {
        keystead_terminal::prompt::eprint_line(&format!(
            "warning: {text:?} is one pair, with the value {value:?}; repeat --context for several"
        ));
    }
    Ok((name.to_owned(), value.to_owned()))
}

/// Collects the pairs of `--context`. A name may be repeated only with the same value.
pub fn to_context(pairs: Vec<(String, String)>) -> Result<BTreeMap<String, String>> {
    let mut context = BTreeMap::new();
    for (name, value) in pairs {
        ensure!(
            context.get(&name).is_none_or(|earlier| *earlier == value),
            "--context has {name} twice, with different values"
        );
        context.insert(name, value);
    }
    Ok(context)
}
