//! Lets the endpoints of a peer follow that Region's members.
//!
//! Each `Welcome` announces the endpoints of the members. The leader adds a new one once the peer has
//! answered there, and removes that of a former member once the peer no longer does.

use std::time::{Duration, Instant};

use futures::future::join_all;
use http::uri::Authority;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{FollowRegionPeer, command};
use keystead_state_machine::{PEER_ENDPOINTS_VERSION, RegionPeer, View};

use crate::{ExchangeError, PeerExchange};

pub const MAX_ENDPOINTS: usize = 16;
/// The longest DNS name, a colon and a port.
const MAX_ENDPOINT_BYTES: usize = 259;
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Deliveries wait for a probe, so the pause doubles while an endpoint stays in doubt.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const LONGEST_PAUSE: Duration = Duration::from_secs(5 * 60);

/// Returns where other Regions reach the present members: at the hosts that those advertise.
pub(crate) fn own_endpoints(region: &RegionServer, view: &View) -> Vec<String> {
    let members = region.node().members();
    let endpoints = members.iter().filter_map(|status| {
        let port = view.setup()?.machine(status.id)?.region_port;
        let (host, _) = status.member.address.rsplit_once(':')?;
        let is_unspecified = matches!(host, "0.0.0.0" | "[::]");
        (port != 0 && !is_unspecified).then(|| format!("{host}:{port}"))
    });
    endpoints.collect()
}

/// The differences between the known endpoints of a peer and those that it announces.
pub(crate) struct Comparison<'a> {
    peer: &'a RegionPeer,
    announced: Vec<String>,
}

impl<'a> Comparison<'a> {
    /// Returns `None` if the peer announces nothing, or if the operator has chosen only other addresses
    /// than those of members, such as a load balancer's. The node must not go around that choice.
    pub fn new(peer: &'a RegionPeer, announced: &[String]) -> Option<Self> {
        let valid = announced.iter().filter(|endpoint| is_endpoint(endpoint));
        let mut announced = Vec::from_iter(valid.take(MAX_ENDPOINTS).cloned());
        announced.sort();
        announced.dedup();
        let names_members = !peer.member_endpoints.is_empty()
            || announced.iter().any(|endpoint| peer.endpoints.contains(endpoint));
        (names_members && !announced.is_empty()).then_some(Self { peer, announced })
    }

    /// Returns the endpoints of new and of former members.
    pub fn in_doubt(&self) -> Vec<&String> {
        let new = self.announced.iter().filter(|endpoint| !self.peer.endpoints.contains(endpoint));
        let former =
            self.peer.member_endpoints.iter().filter(|endpoint| !self.announced.contains(endpoint));
        new.chain(former).collect()
    }

    /// Takes those endpoints in doubt at which the peer has answered. Returns the change, if any.
    pub fn change(&self, answering: &[&String]) -> Option<FollowRegionPeer> {
        let peer = self.peer;
        let in_doubt = self.in_doubt();
        let mut endpoints = peer.endpoints.clone();
        let new = answering.iter().filter(|endpoint| !peer.endpoints.contains(endpoint));
        endpoints.extend(new.map(|endpoint| (*endpoint).clone()));
        // A probe may fail by chance, so former members stay until a present one is known.
        // A sole member may be in a recovery, which an operator can repeat on another machine.
        let is_known = endpoints.iter().any(|endpoint| self.announced.contains(endpoint));
        if is_known && self.announced.len() > 1 {
            endpoints
                .retain(|endpoint| !in_doubt.contains(&endpoint) || answering.contains(&endpoint));
        }
        endpoints.truncate(MAX_ENDPOINTS);
        let mut member_endpoints = endpoints.clone();
        member_endpoints.retain(|endpoint| {
            self.announced.contains(endpoint) || peer.member_endpoints.contains(endpoint)
        });
        let is_same = endpoints == peer.endpoints && member_endpoints == peer.member_endpoints;
        (!is_same).then(|| FollowRegionPeer {
            region: peer.region.to_string(),
            earlier_endpoints: peer.endpoints.clone(),
            endpoints,
            member_endpoints,
        })
    }
}

fn is_endpoint(text: &str) -> bool {
    let has_port = |address: Authority| address.port_u16().is_some() && !address.host().is_empty();
    text.len() <= MAX_ENDPOINT_BYTES && !text.contains('@') && text.parse().is_ok_and(has_port)
}

/// Follows the announcements of one peer.
#[derive(Clone, Default)]
pub(crate) struct EndpointFollower {
    announced: Vec<String>,
    last_attempt: Option<Instant>,
    pause: Duration,
}

impl EndpointFollower {
    pub async fn follow(
        &mut self,
        exchange: &PeerExchange,
        peer: &RegionPeer,
        announced: Vec<String>,
    ) -> Result<(), ExchangeError> {
        let view = exchange.region.view();
        if !exchange.region.node().is_leader() || view.cluster_version() < PEER_ENDPOINTS_VERSION {
            return Ok(());
        }
        if announced != self.announced {
            (self.announced, self.pause) = (announced, Duration::ZERO);
        }
        if self.last_attempt.is_some_and(|attempt| attempt.elapsed() < self.pause) {
            return Ok(());
        }
        let Some(comparison) = Comparison::new(peer, &self.announced) else { return Ok(()) };
        let in_doubt = comparison.in_doubt();
        let probes = in_doubt.iter().map(|endpoint| exchange.answers_at(&view, peer, endpoint));
        let answers = join_all(probes).await;
        self.last_attempt = Some(Instant::now());
        self.pause = if in_doubt.is_empty() { FIRST_PAUSE } else { self.longer_pause() };
        let answering = in_doubt.into_iter().zip(answers).filter(|(_, answers)| *answers);
        let answering = Vec::from_iter(answering.map(|(endpoint, _)| endpoint));
        let Some(change) = comparison.change(&answering) else { return Ok(()) };
        let endpoints = change.endpoints.clone();
        exchange.propose_checked(command::Operation::FollowRegionPeer(change)).await?;
        if endpoints != peer.endpoints {
            tracing::info!(peer = %peer.region, endpoints = endpoints.join(", "),
                "the endpoints of a peer Region have followed its members");
        }
        Ok(())
    }

    fn longer_pause(&self) -> Duration {
        (2 * self.pause).clamp(FIRST_PAUSE, LONGEST_PAUSE)
    }
}

impl PeerExchange {
    /// Whether the peer signs a fresh `Welcome` at this endpoint.
    async fn answers_at(&self, view: &View, peer: &RegionPeer, endpoint: &str) -> bool {
        let transport = self.transport().ok().and_then(|shared| shared.with_own_connections());
        let Some(transport) = transport else { return false };
        let peer = RegionPeer { endpoints: vec![endpoint.to_owned()], ..peer.clone() };
        let greeting = self.greet(&*transport, view, &peer);
        matches!(tokio::time::timeout(PROBE_TIMEOUT, greeting).await, Ok(Ok(_)))
    }
}
