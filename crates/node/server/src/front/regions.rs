//! Selects the Region that serves a request.

use std::sync::Arc;

use futures::future::BoxFuture;
use keystead_api::cbor::{self, Schema};
use keystead_api::{MAX_REQUEST_KIB, Wire};
use keystead_types::Region;

use crate::served_region::ServedRegion;

/// Starts Regions when requests first name them. Only lenient development nodes have one.
pub trait RegionSource: Send + Sync {
    /// Returns the Region, or `None` if it cannot be started.
    fn get_or_start(&self, name: Region) -> BoxFuture<'_, Option<Arc<ServedRegion>>>;
}

pub(super) struct Regions {
    /// The Regions that are served from the start. The first is the default.
    pub fixed: Vec<Arc<ServedRegion>>,
    pub source: Option<Arc<dyn RegionSource>>,
}

impl Regions {
    /// Returns the Region for requests that name none.
    pub fn default(&self) -> Option<&Arc<ServedRegion>> {
        self.fixed.first()
    }

    pub async fn named(&self, name: &str) -> Option<Arc<ServedRegion>> {
        match self.fixed.iter().find(|region| region.server.name().as_str() == name) {
            Some(region) => Some(region.clone()),
            None => self.source.as_ref()?.get_or_start(name.parse().ok()?).await,
        }
    }

    /// Returns the Region that a request was signed for, or the default if that one is not served.
    pub async fn signed_or_default<'a>(
        &self,
        scope: impl FnOnce() -> Option<&'a str>,
    ) -> Option<Arc<ServedRegion>> {
        let has_choice = self.fixed.len() > 1 || self.source.is_some();
        let found = match has_choice.then(scope).flatten() {
            Some(name) => self.named(name).await,
            None => None,
        };
        found.or_else(|| self.default().cloned())
    }

    /// Whether the default Region serves IAM and STS for all Regions.
    pub fn share_iam(&self) -> bool {
        let development =
            self.default().and_then(|region| region.server.settings.development.as_ref());
        development.is_some_and(|settings| settings.shared_iam.is_some())
    }

    /// Starts the Region that a request to ReplicateKey names, if Regions start on demand.
    pub async fn start_replica_region(&self, wire: Wire, body: &[u8]) {
        let input = self.source.as_ref().and_then(|_| {
            let json = match wire {
                Wire::Cbor => cbor::to_json(body, Schema::UNKNOWN, MAX_REQUEST_KIB).ok()?,
                _ => body.to_vec(),
            };
            serde_json::from_slice::<serde_json::Value>(&json).ok()
        });
        if let Some(name) = input.as_ref().and_then(|input| input["ReplicaRegion"].as_str()) {
            self.named(name).await;
        }
    }
}
