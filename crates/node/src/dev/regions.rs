//! The Regions of a development node: how they start, and how a reset replaces them.

use std::borrow::Borrow;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_admin_api::proto::DeclaredState;
use keystead_audit::{AuditTrail, RecentEvents, Sink};
use keystead_config::ExternalConfig;
use keystead_crypto::seal::{self, Seal};
use keystead_lifecycle::boot::{self, DataLocation, NewKey, Setup};
use keystead_peers::LocalRegionTransport;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::faults::Faults;
use keystead_region::region::{RegionServer, RequestSettings};
use keystead_server::{Front, FrontOptions, Readiness, RegionOptions, ServedRegion};
use keystead_types::Region;
use tokio::sync::{Mutex, watch};

use super::directory::SEAL_FILE;
use crate::declared;
use crate::serve::{self, RunningRegions};
use crate::setup::kms_options;

/// The node's initial state. The files are read once, so each reset gives the same state.
pub struct DevConfig {
    /// The data directory. `None` for an ephemeral node.
    pub folder: Option<PathBuf>,
    pub regions: Vec<Region>,
    pub accounts: Vec<NewAccount>,
    pub keys: Vec<NewKey>,
    pub declared: Option<(PathBuf, DeclaredState)>,
    pub external: ExternalConfig,
    /// Shows the access keys of the accounts that `declared` creates.
    pub show_accounts: fn(&[NewAccount]) -> Result<()>,
}

/// The state that a reset replaces, so that earlier requests cannot affect the new Regions.
pub struct Regions {
    pub running: RunningRegions,
    pub audit: Arc<AuditTrail>,
    pub calls: Arc<RecentEvents>,
    pub faults: Arc<Faults>,
}

impl Borrow<RunningRegions> for Regions {
    fn borrow(&self) -> &RunningRegions {
        &self.running
    }
}

pub struct DevNode {
    pub config: DevConfig,
    pub regions: watch::Sender<Arc<Regions>>,
    /// The readiness of the current Regions.
    pub readiness: watch::Sender<Arc<Readiness>>,
    reset_lock: Mutex<()>,
}

impl DevNode {
    pub async fn start(config: DevConfig) -> Result<Self> {
        let first = config.start().await?;
        let readiness = watch::Sender::new(first.running.readiness.clone());
        Ok(Self {
            config,
            regions: watch::Sender::new(first),
            readiness,
            reset_lock: Mutex::new(()),
        })
    }

    pub fn current(&self) -> Arc<Regions> {
        watch::Sender::borrow(&self.regions).clone()
    }

    /// Replaces the Regions of an ephemeral node by new ones. Connections stay open.
    pub async fn reset(self: Arc<Self>) -> Result<()> {
        let _alone = self.reset_lock.lock().await;
        let new = self.config.start().await?;
        self.readiness.send_replace(new.running.readiness.clone());
        self.regions.send_replace(new).running.discard().await
    }
}

impl DevConfig {
    async fn start(&self) -> Result<Arc<Regions>> {
        let mut opened = Vec::new();
        let started = Box::pin(self.start_all(&mut opened)).await;
        if started.is_err() {
            // Shutdown errors are ignored in favour of the start error.
            let _ = serve::shut_down(&opened, Ok(())).await;
        }
        started.map(Arc::new)
    }

    async fn start_all(&self, regions: &mut Vec<Arc<ServedRegion>>) -> Result<Regions> {
        let (calls, faults) = (Arc::<RecentEvents>::default(), Arc::<Faults>::default());
        let mut sinks: Vec<Arc<dyn Sink>> = vec![Arc::new(std::io::stderr())];
        if self.folder.is_none() {
            sinks.insert(0, calls.clone());
        }
        let audit = Arc::new(AuditTrail::new(sinks));
        for name in &self.regions {
            let options =
                RegionOptions { kms: kms_options(&self.external, name)?, ..Default::default() };
            let settings =
                RequestSettings { dev_faults: Some(faults.clone()), ..Default::default() };
            let region = self.open(name).await.with_context(|| format!("start {name}"))?;
            regions.push(ServedRegion::new(region.with_settings(settings), audit.clone(), options));
        }
        let exchanges: Vec<_> = regions.iter().map(|region| region.exchange.clone()).collect();
        LocalRegionTransport::connect(&exchanges).await?;
        for region in regions.iter() {
            self.seed_region(&region.server, &audit).await?;
        }
        // Do not report the steps of --apply among the calls that a test made.
        calls.clear();
        let readiness = Arc::new(Readiness::new(regions.clone()));
        let jwks_account = self.accounts.first().map(|first| first.account);
        let options =
            FrontOptions { accept_access_keys: true, reject_browsers: true, jwks_account };
        let front = Front::new(regions.clone(), readiness.clone(), options);
        Ok(Regions { running: RunningRegions::start(front, readiness), audit, calls, faults })
    }

    async fn open(&self, region: &Region) -> Result<RegionServer> {
        let (place, seal) = match &self.folder {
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
        Ok(Setup::alone(region, &place, &[seal]).open_or_initialise().await?)
    }

    /// Creates the accounts and keys that do not exist yet, and applies the declared state.
    async fn seed_region(&self, region: &Arc<RegionServer>, audit: &Arc<AuditTrail>) -> Result<()> {
        for account in &self.accounts {
            accounts::ensure_account(region, account).await?;
        }
        for key in &self.keys {
            let created = boot::ensure_key(region, key.clone()).await;
            created.with_context(|| format!("seed key {}", key.id))?;
        }
        if let Some((path, state)) = &self.declared {
            (self.show_accounts)(&declared::apply(region, audit, state, path).await?)?;
        }
        Ok(())
    }
}
