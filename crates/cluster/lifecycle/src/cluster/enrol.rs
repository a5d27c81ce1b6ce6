//! Adds a started node to the Raft membership, and detects when the node has been removed.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures::future::BoxFuture;
use keystead_background::{Job, Next, Periodic, every, repeat};
use keystead_raft::peer::{NodeTlsIdentity, resolve_addresses};
use keystead_raft::traits::NoAnswer;
use keystead_region::region::RegionServer;

use super::address_faults::AddressFaults;
use super::former_ids::FormerIds;
use super::identity::renew_certificate;
use super::own_place::OwnPlace;

/// How often a member checks whether it has been removed, and looks for wrong addresses.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const CALL_INTERVAL: Duration = Duration::from_secs(2);

/// The role that this node wants in its cluster, and whether it has lost its membership.
#[derive(Default)]
pub struct Enrolment {
    place: OwnPlace,
    /// Whether other members have reported that this node was removed.
    removed: AtomicBool,
    address_faults: ArcSwap<AddressFaults>,
}

impl Enrolment {
    pub fn new(is_learner: bool, former_ids: FormerIds) -> Self {
        Self { place: OwnPlace::new(is_learner, former_ids), ..Self::default() }
    }

    /// Returns whether the node has reached its intended role, voter or learner. Until then it
    /// serves requests but reports "not ready", so that no other node is taken down meanwhile.
    pub fn has_intended_role(&self, region: &RegionServer) -> bool {
        self.place.is_reached(region.node())
    }

    /// Returns what the last check of the addresses found.
    pub fn address_faults(&self) -> AddressFaults {
        AddressFaults::clone(&self.address_faults.load())
    }

    pub fn was_removed(&self) -> bool {
        self.removed.load(Ordering::Relaxed)
    }
}

/// Requests membership as a learner or voter until it is granted, then waits until the node is
/// removed. A removed node does not request membership again, because that would undo the removal.
pub fn enrol_until_removed<'a>(
    region: &'a RegionServer,
    enrolment: &'a Enrolment,
    seeds: &'a [String],
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let staying = async {
            enrolment.place.take(region, seeds).await;
            repeat(RemovalWatch { region, seeds }).await;
        };
        tokio::select! {
            () = staying => {}
            () = Job::MemberCalls.run(|| call_all_members(region)) => {}
            () = Job::AddressCheck.run(|| check_addresses(region, enrolment, seeds)) => {}
        }
        // The other side of a fork never knew this node, and must not get it as a new member.
        if region.node().fork().is_some() {
            return;
        }
        enrolment.removed.store(true, Ordering::Relaxed);
        tracing::error!(
            "this node was removed from its cluster; move its data directory aside to let it join again"
        );
    })
}

/// Ends when the node was removed.
struct RemovalWatch<'a> {
    region: &'a RegionServer,
    seeds: &'a [String],
}

impl Periodic for RemovalWatch<'_> {
    async fn run_once(&mut self) -> Next {
        let was_removed =
            self.region.node().was_removed(&resolve_addresses(self.seeds).await).await;
        if was_removed { Next::Never } else { Next::After(POLL_INTERVAL) }
    }
}

async fn check_addresses(region: &RegionServer, enrolment: &Enrolment, seeds: &[String]) {
    every(POLL_INTERVAL, || async {
        let faults = AddressFaults::find(region.node(), seeds).await;
        faults.log_new(&enrolment.address_faults());
        enrolment.address_faults.store(faults.into());
    })
    .await;
}

/// Stays connected to all members, so that each knows this node's IP address without DNS. Raft alone
/// would not connect one follower to another.
async fn call_all_members(region: &RegionServer) {
    every(CALL_INTERVAL, || async {
        region.node().member_infos().await;
    })
    .await;
}

/// On a sole voter, asks the seeds if its disk was rolled back to before other members joined.
///
/// # Errors
/// The disk was rolled back. The node has stopped permanently.
pub fn check_for_rollback<'a>(
    region: &'a RegionServer,
    identity: &'a NodeTlsIdentity,
    data_dir: &'a Path,
    seeds: &'a [String],
) -> BoxFuture<'a, Result<(), NoAnswer>> {
    Box::pin(async move {
        if seeds.is_empty() || !region.node().leads_as_sole_voter() {
            return Ok(());
        }
        // A rolled-back disk may have an expired certificate, which nothing else would renew.
        if let Err(error) = renew_certificate(region, identity, data_dir).await {
            tracing::warn!(%error, "cannot renew the certificate of this node");
        }
        let own = resolve_addresses(&[region.node().address().to_owned()]).await;
        let mut others = resolve_addresses(seeds).await;
        others.retain(|address| !own.contains(address));
        region.node().check_disk_rollback_with_seeds(&others).await
    })
}
