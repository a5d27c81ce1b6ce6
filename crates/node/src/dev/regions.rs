//! The Regions of a development node: how they start, and how a reset replaces them.

use std::borrow::Borrow;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_admin_api::proto::DeclaredState;
use keystead_audit::{AuditTrail, LossyStderr, RecentEvents};
use keystead_config::ExternalConfig;
use keystead_crypto::seal::{self, Seal};
use keystead_lifecycle::boot::{self, DataLocation, NodeSetup, PredefinedKey};
use keystead_peers::LocalRegionTransport;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::faults::Faults;
use keystead_region::region::{RegionServer, RequestSettings};
use keystead_server::{Frontend, FrontendOptions, Readiness, RegionOptions, ServedRegion};
use keystead_types::Region;
use tokio::sync::{Mutex, watch};

use super::directory::SEAL_FILE;
use crate::audit::open_development_audit;
use crate::declared;
use crate::serve::{self, RunningRegions};
use crate::setup::kms_options;

/// The node's initial state. The files are read once, so each reset gives the same state.
pub struct DevConfig {
    /// The data directory. `None` for an ephemeral node.
    pub data_dir: Option<PathBuf>,
    pub regions: Vec<Region>,
    pub accounts: Vec<NewAccount>,
    pub keys: Vec<PredefinedKey>,
    pub declared_state: Option<(PathBuf, DeclaredState)>,
    pub external_config: ExternalConfig,
    /// Shows the access keys of the accounts that `declared_state` creates.
    pub show_accounts: fn(&[NewAccount]) -> Result<()>,
}

/// Everything that a reset replaces. Requests in flight keep the old instance, so they cannot
/// affect the new Regions.
pub struct ResettableState {
    pub running: RunningRegions,
    pub audit: Arc<AuditTrail>,
    pub recent_events: Arc<RecentEvents>,
    pub faults: Arc<Faults>,
}

impl Borrow<RunningRegions> for ResettableState {
    fn borrow(&self) -> &RunningRegions {
        &self.running
    }
}

pub struct DevNode {
    pub config: DevConfig,
    pub state: watch::Sender<Arc<ResettableState>>,
    /// The readiness of the current Regions.
    pub readiness: watch::Sender<Arc<Readiness>>,
    reset_lock: Mutex<()>,
}

impl DevNode {
    pub async fn start(config: DevConfig) -> Result<Self> {
        let first = config.start().await?;
        let readiness = watch::Sender::new(first.running.readiness.clone());
        Ok(Self { config, state: watch::Sender::new(first), readiness, reset_lock: Mutex::new(()) })
    }

    pub fn current_state(&self) -> Arc<ResettableState> {
        watch::Sender::borrow(&self.state).clone()
    }

    /// Replaces the Regions of an ephemeral node by new ones. Connections stay open.
    pub async fn reset(self: Arc<Self>) -> Result<()> {
        let _alone = self.reset_lock.lock().await;
        let new = self.config.start().await?;
        self.readiness.send_replace(new.running.readiness.clone());
        self.state.send_replace(new).running.discard().await
    }
}

impl DevConfig {
    async fn start(&self) -> Result<Arc<ResettableState>> {
        let mut opened = Vec::new();
        let started = Box::pin(self.start_regions(&mut opened)).await;
        if started.is_err() {
            // Shutdown errors are ignored in favour of the start error.
            let _ = serve::shut_down(&opened, Ok(())).await;
        }
        started.map(Arc::new)
    }

    async fn start_regions(&self, regions: &mut Vec<Arc<ServedRegion>>) -> Result<ResettableState> {
        let (calls, faults) = (Arc::<RecentEvents>::default(), Arc::<Faults>::default());
        let stderr = Arc::new(LossyStderr::new()?);
        for name in &self.regions {
            let options = RegionOptions {
                kms: kms_options(&self.external_config, name)?,
                ..Default::default()
            };
            let settings =
                RequestSettings { dev_faults: Some(faults.clone()), ..Default::default() };
            let region = self.open_region(name).await.with_context(|| format!("start {name}"))?;
            match open_development_audit(name, self.data_dir.as_deref(), (&calls, &stderr)) {
                Ok(audit) => {
                    regions.push(ServedRegion::new(region.with_settings(settings), audit, options))
                }
                Err(error) => return serve::stop_node(&region).await.and(Err(error)),
            }
        }
        let exchanges: Vec<_> = regions.iter().map(|region| region.peer_exchange.clone()).collect();
        LocalRegionTransport::connect(&exchanges).await?;
        for region in regions.iter() {
            self.seed_region(&region.server, &region.audit).await?;
            region.cloudtrail.write_changes().await;
        }
        // Forget the audit events of the start, so that a test sees only its own calls.
        calls.clear();
        let readiness = Arc::new(Readiness::new(regions.clone()));
        let jwks_account = self.accounts.first().map(|first| first.account);
        let options =
            FrontendOptions { accept_access_keys: true, reject_browsers: true, jwks_account };
        let front = Frontend::new(regions.clone(), readiness.clone(), options);
        Ok(ResettableState {
            running: RunningRegions::start(front, readiness),
            audit: regions.first().context("no Region")?.audit.clone(),
            recent_events: calls,
            faults,
        })
    }

    async fn open_region(&self, region: &Region) -> Result<RegionServer> {
        let (place, seal) = match &self.data_dir {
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

    /// Creates the accounts and keys that do not exist yet, and applies the declared state.
    async fn seed_region(&self, region: &Arc<RegionServer>, audit: &Arc<AuditTrail>) -> Result<()> {
        for account in &self.accounts {
            accounts::ensure_account(region, account).await?;
        }
        for key in &self.keys {
            let created = boot::ensure_key(region, key.clone()).await;
            created.with_context(|| format!("seed key {}", key.id))?;
        }
        if let Some((path, state)) = &self.declared_state {
            (self.show_accounts)(&declared::apply(region, audit, state, path).await?)?;
        }
        Ok(())
    }
}
