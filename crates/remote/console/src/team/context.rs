//! What all requests share, and what belongs to one.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::HeaderMap;
use keystead_aws_client::Route;
use keystead_sign_in::Cluster;
use parking_lot::Mutex;

use super::cookies::Cookies;
use super::provider_cache::ProviderCache;
use super::queues::{Queues, Turn};
use super::settings::Settings;
use crate::confirmations::Confirmations;

/// Any stranger can cause a warning, so each kind is logged at most once in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Shared {
    pub settings: Settings,
    pub providers: ProviderCache,
    pub confirmations: Arc<Confirmations>,
    /// By address, for what strangers can cause. A slow provider must not delay those who are in.
    callbacks: Queues,
    identifications: Queues,
    /// By person. A download is built in memory.
    pub pages: Queues,
    pub downloads: Queues,
    warned_at: Mutex<HashMap<&'static str, Instant>>,
}

impl Shared {
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            providers: ProviderCache::default(),
            confirmations: Arc::default(),
            callbacks: Queues::new(64, 8),
            identifications: Queues::new(128, 16),
            pages: Queues::new(64, 4),
            downloads: Queues::new(2, 1),
            warned_at: Mutex::default(),
        }
    }

    pub fn may_warn(&self, kind: &'static str) -> bool {
        let mut warned_at = self.warned_at.lock();
        let is_due = warned_at.get(kind).is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            warned_at.insert(kind, Instant::now());
        }
        is_due
    }
}

/// One request and its response.
pub(super) struct Exchange<'a> {
    pub shared: &'a Shared,
    pub address: IpAddr,
    /// Whether the request names another client, but its sender may not do that.
    pub has_untrusted_proxy: bool,
    pub is_from_other_site: bool,
    pub cookies: Cookies,
    /// Whether the cluster has accepted the visitor's session.
    pub is_signed_in: bool,
}

impl<'a> Exchange<'a> {
    pub fn new(shared: &'a Shared, peer: IpAddr, headers: &HeaderMap) -> Self {
        let address = shared.settings.proxies.client(peer, headers).address;
        Self {
            shared,
            address: address.to_canonical(),
            has_untrusted_proxy: address == peer && headers.contains_key("x-forwarded-for"),
            is_from_other_site: headers
                .get("sec-fetch-site")
                .is_some_and(|site| site != "same-origin" && site != "none"),
            cookies: Cookies::read(headers),
            is_signed_in: false,
        }
    }

    /// Returns the cluster, for calls that name the visitor's address.
    pub fn cluster(&self) -> Cluster {
        let Cluster { endpoint, route } = self.shared.settings.cluster.clone();
        Cluster { endpoint, route: Route { forwarded_for: Some(self.address), ..route } }
    }

    pub async fn turn_for_callback(&self) -> Turn {
        self.shared.callbacks.wait(&self.network()).await
    }

    pub async fn turn_for_identification(&self) -> Turn {
        self.shared.identifications.wait(&self.network()).await
    }

    /// One machine can have all addresses of an IPv6 network of 64 bits.
    fn network(&self) -> String {
        match self.address {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).to_string(),
        }
    }
}
