//! Starts the Regions of a development node: those of its arguments at once, and on a lenient node
//! any other when a request names it.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures::future::BoxFuture;
use keystead_admin_api::proto::DeclaredState;
use keystead_audit::{LossyStderr, RecentEvents};
use keystead_background::TaskHandle;
use keystead_config::ExternalConfig;
use keystead_crypto::seal::{self, Seal};
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_multi_region::LocalRegionTransport;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::faults::Faults;
use keystead_region::region::{DevSettings, RegionServer, RequestSettings, SharedIam};
use keystead_server::{RegionOptions, RegionSource, ServedRegion};
use keystead_types::Region;
use tempfile::TempDir;
use tokio::sync::Mutex;

use super::directory::{self, SEAL_FILE};
use super::kmip::DevKmip;
use super::predefined_key::PredefinedKey;
use crate::audit::open_development_audit;
use crate::setup::kms_options;
use crate::{declared, serve};

const MAX_REGIONS: usize = 50;

/// The node's initial state. The files are read once, so each reset gives the same state.
pub struct DevConfig {
    /// The data directory. `None` for an ephemeral node.
    pub data_dir: Option<PathBuf>,
    /// Gives an ephemeral node an admin socket and a signed audit trail.
    pub temporary_dir: Option<PathBuf>,
    pub regions: Vec<Region>,
    pub accounts: Vec<NewAccount>,
    pub keys: Vec<PredefinedKey>,
    pub declared_state: Option<(PathBuf, DeclaredState)>,
    pub external_config: ExternalConfig,
    /// Whether the node takes any credentials and any Region.
    pub is_lenient: bool,
    pub shares_iam: bool,
    /// The origins of the web pages that may call the node.
    pub allowed_origins: Vec<String>,
    /// Whether Vault's transit API serves the keys of the first account.
    pub has_transit: bool,
    /// The KMIP listener, which serves the first account in the first Region.
    pub kmip: Option<Arc<DevKmip>>,
    /// Shows the access keys of the accounts that `declared_state` creates.
    pub show_accounts: fn(&[NewAccount]) -> Result<()>,
}

impl DevConfig {
    /// Returns the directory of the admin socket, if the node has one.
    pub fn socket_dir(&self) -> Option<&PathBuf> {
        self.data_dir.as_ref().or(self.temporary_dir.as_ref())
    }
}

/// The Regions between one reset and the next, and what they share.
pub struct RegionSet {
    config: Arc<DevConfig>,
    pub recent_events: Arc<RecentEvents>,
    pub faults: Arc<Faults>,
    stderr: Arc<LossyStderr>,
    transport: Arc<LocalRegionTransport>,
    shared_iam: Option<Arc<SharedIam>>,
    started: Mutex<Started>,
    /// In the temporary directory, each reset begins new trails.
    trails: Option<TempDir>,
}

#[derive(Default)]
struct Started {
    regions: Vec<Arc<ServedRegion>>,
    /// The background jobs of the Regions that requests have started.
    jobs: Vec<TaskHandle>,
    has_stopped: bool,
}

impl RegionSet {
    /// Starts the Regions of the arguments, and returns them.
    pub async fn start(config: Arc<DevConfig>) -> Result<(Self, Vec<Arc<ServedRegion>>)> {
        let trails = config.temporary_dir.as_ref().map(TempDir::new_in).transpose();
        let set = Self {
            trails: trails.context("create a directory for the audit trail")?,
            recent_events: Arc::default(),
            faults: Arc::default(),
            stderr: Arc::new(LossyStderr::new()?),
            transport: Arc::default(),
            shared_iam: config.shares_iam.then(Arc::default),
            started: Mutex::default(),
            config,
        };
        let mut regions = Vec::new();
        for name in &set.config.regions {
            match Box::pin(set.start_region(name, regions.is_empty())).await {
                Ok(region) => regions.push(region),
                // Shutdown errors are ignored in favour of the start error.
                Err(error) => {
                    let _ = serve::shut_down(&regions, Ok(())).await;
                    return Err(error);
                }
            }
        }
        // Forget the audit events of the start, so that a test sees only its own calls.
        set.recent_events.clear();
        Ok((set, regions))
    }

    /// Stops the Regions that requests have started.
    pub async fn stop_later_regions(&self) -> Result<()> {
        let mut started = self.started.lock().await;
        started.has_stopped = true;
        started.jobs.clear();
        serve::shut_down(&std::mem::take(&mut started.regions), Ok(())).await
    }

    async fn find_or_start(&self, name: &Region) -> Result<Option<Arc<ServedRegion>>> {
        let mut started = self.started.lock().await;
        let found = started.regions.iter().find(|region| region.server.name() == name);
        if found.is_some() || started.has_stopped {
            return Ok(found.cloned());
        }
        let count = self.config.regions.len() + started.regions.len();
        ensure!(count < MAX_REGIONS, "a node serves at most {MAX_REGIONS} Regions");
        if let Some(folder) = &self.config.data_dir {
            directory::refuse_server_directory(folder, std::slice::from_ref(name))?;
        }
        let region = self.start_region(name, false).await?;
        started.jobs.extend(region.spawn_jobs());
        started.regions.push(region.clone());
        Ok(Some(region))
    }

    async fn start_region(&self, name: &Region, is_first: bool) -> Result<Arc<ServedRegion>> {
        let config = &self.config;
        let options = RegionOptions {
            kms: kms_options(&config.external_config, name)?,
            ..Default::default()
        };
        let development = Some(DevSettings {
            faults: self.faults.clone(),
            lenient_account: config
                .accounts
                .first()
                .filter(|_| config.is_lenient)
                .map(|first| first.account),
            shared_iam: self.shared_iam.clone(),
        });
        let server = self.open_region(name).await.with_context(|| format!("start {name}"))?;
        let server = server.with_settings(RequestSettings { development, ..Default::default() });
        let sinks = (config.data_dir.is_none().then_some(&self.recent_events), &self.stderr);
        let dir = config.data_dir.as_deref().or(self.trails.as_ref().map(TempDir::path));
        let region = match open_development_audit(name, dir, sinks) {
            Ok(audit) => ServedRegion::new(server, audit, options),
            Err(error) => return serve::stop_node(&server).await.and(Err(error)),
        };
        if let Err(error) = self.seed_region(&region, is_first).await {
            let _ = serve::shut_down(&[region], Ok(())).await;
            return Err(error);
        }
        Ok(region)
    }

    async fn open_region(&self, region: &Region) -> Result<RegionServer> {
        let (place, seal) = match &self.config.data_dir {
            None => (DataLocation::Memory, Seal::in_memory()?),
            Some(all) => {
                let folder = all.join(region.as_str());
                let created = std::fs::create_dir_all(&folder);
                created.with_context(|| format!("create {}", folder.display()))?;
                // A seal file beside the data is convenient, but gives no protection.
                let path = folder.join(SEAL_FILE);
                let seal = if path.exists() { seal::file::open } else { seal::file::create };
                (DataLocation::Folder(folder), seal(&path)?)
            }
        };
        Ok(NodeSetup::single_node(region, &place, &[seal]).open_or_initialise().await?)
    }

    /// Connects a Region with the others. Creates the accounts and keys that do not exist yet, and
    /// applies the declared state.
    async fn seed_region(&self, region: &ServedRegion, is_first: bool) -> Result<()> {
        let (config, server) = (&self.config, &region.server);
        self.transport.connect(&region.peer_exchange).await?;
        if let Some(iam) = &self.shared_iam {
            iam.add_region(server).await?;
        }
        let has_own_iam = is_first || self.shared_iam.is_none();
        for account in config.accounts.iter().filter(|_| has_own_iam) {
            accounts::ensure_account(server, account).await?;
        }
        for key in &config.keys {
            key.ensure(server).await.with_context(|| format!("seed key {}", key.id))?;
        }
        if let Some((path, state)) = config.declared_state.as_ref().filter(|_| has_own_iam) {
            (config.show_accounts)(&declared::apply(server, &region.audit, state, path).await?)?;
        }
        if let Some((kmip, first)) =
            config.kmip.as_ref().zip(config.accounts.first()).filter(|_| is_first)
        {
            kmip.enrol(server, first.account).await.context("enrol the KMIP client")?;
        }
        region.cloudtrail.write_changes().await;
        Ok(())
    }
}

impl RegionSource for RegionSet {
    fn get_or_start(&self, name: Region) -> BoxFuture<'_, Option<Arc<ServedRegion>>> {
        Box::pin(async move {
            self.find_or_start(&name).await.unwrap_or_else(|error| {
                tracing::warn!(region = %name, error = format!("{error:#}"), "cannot start a Region for a request");
                None
            })
        })
    }
}
