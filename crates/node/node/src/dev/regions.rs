//! The state of a development node, and how a reset replaces it.

use std::borrow::Borrow;
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_audit::AuditTrail;
use keystead_server::{Frontend, FrontendOptions, Readiness};
use keystead_transit::Mounts;
use tokio::sync::{Mutex, watch};

use super::region_set::{DevConfig, RegionSet};
use crate::serve::RunningRegions;

/// Everything that a reset replaces. Requests in flight keep the old instance, so they cannot
/// affect the new Regions.
pub struct ResettableState {
    pub running: RunningRegions,
    pub audit: Arc<AuditTrail>,
    pub regions: Arc<RegionSet>,
}

impl ResettableState {
    async fn start(config: &Arc<DevConfig>) -> Result<Arc<Self>> {
        let (set, regions) = Box::pin(RegionSet::start(config.clone())).await?;
        let (set, readiness) = (Arc::new(set), Arc::new(Readiness::new(regions.clone())));
        let audit = regions.first().context("no Region")?.audit.clone();
        let jwks_account = config.accounts.first().map(|first| first.account);
        let transit = jwks_account.filter(|_| config.has_transit).map(Mounts::of_account);
        let options = FrontendOptions {
            accept_access_keys: true,
            reject_browsers: true,
            jwks_account,
            health_account: None,
            transit,
            kmip_account: jwks_account.filter(|_| config.kmip.is_some()),
        };
        let front = Frontend::new(regions, readiness.clone(), options);
        let front = if config.is_lenient { front.with_region_source(set.clone()) } else { front };
        Ok(Arc::new(Self { running: RunningRegions::start(front, readiness), audit, regions: set }))
    }
}

impl Borrow<RunningRegions> for ResettableState {
    fn borrow(&self) -> &RunningRegions {
        &self.running
    }
}

pub struct DevNode {
    pub config: Arc<DevConfig>,
    pub state: watch::Sender<Arc<ResettableState>>,
    /// The readiness of the current Regions.
    pub readiness: watch::Sender<Arc<Readiness>>,
    reset_lock: Mutex<()>,
}

impl DevNode {
    pub async fn start(config: DevConfig) -> Result<Self> {
        let config = Arc::new(config);
        let first = ResettableState::start(&config).await?;
        let readiness = watch::Sender::new(first.running.readiness.clone());
        Ok(Self { config, state: watch::Sender::new(first), readiness, reset_lock: Mutex::new(()) })
    }

    pub fn current_state(&self) -> Arc<ResettableState> {
        watch::Sender::borrow(&self.state).clone()
    }

    /// Replaces the Regions of an ephemeral node by new ones. Connections stay open.
    pub async fn reset(self: Arc<Self>) -> Result<()> {
        let _alone = self.reset_lock.lock().await;
        let new = ResettableState::start(&self.config).await?;
        self.readiness.send_replace(new.running.readiness.clone());
        let old = self.state.send_replace(new);
        let stopped = old.regions.stop_later_regions().await;
        old.running.discard().await.and(stopped)
    }
}
