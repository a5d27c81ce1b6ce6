//! Commands for peer Regions and multi-Region keys.

mod fail_over;
mod messages;
mod orphaned_replicas;
mod replicas;
mod resynchronise;
mod shared_properties;
mod take_over;

use keystead_types::Region;

use super::{OpResult, done};
use crate::cluster_versions::FAILOVER_VERSION;
use crate::model::{PeerStreams, RegionIdentity, RegionPeer};
use crate::proto::{self, Reason};
use crate::records;
use crate::transition::Transition;

pub(super) use fail_over::fail_over;
pub(super) use messages::{confirm, receive};
pub(super) use replicas::{notify_replica_deleted, offer_replica};
pub(super) use resynchronise::resynchronise;
pub(super) use take_over::start_take_over;

pub(super) fn create_identity(
    next: &mut Transition<'_>,
    op: &proto::CreateRegionIdentity,
) -> OpResult {
    if next.view.region_identity().is_some() {
        return Err(Reason::RegionIdentityExists.into());
    }
    let (public, sealed_private) = (op.public.clone(), op.sealed_private.clone());
    let created = next.view.clock;
    next.put_region_identity(RegionIdentity {
        public_keys: public,
        encrypted_private_keys: sealed_private,
        created,
    });
    Ok(done())
}

/// Adds a peer. It may have been a peer before and still hold related keys, so their state is sent
/// to it again. If the Region is already a peer, only its endpoints are updated.
pub(super) fn add_peer(next: &mut Transition<'_>, op: &proto::AddRegionPeer) -> OpResult {
    let peer = op.peer.clone().and_then(records::read_peer).ok_or(Reason::Malformed)?;
    let peer = RegionPeer { connected_at: next.view.clock, ..peer };
    let stream = op.stream.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    if next.view.region() == Some(&peer.region) || next.view.cluster_id() == Some(peer.cluster) {
        return Err(Reason::RegionPeerExists.into());
    }
    let region = peer.region.clone();
    if let Some(known) = next.view.region_peer(&region).cloned() {
        if (known.cluster, &known.public_keys) != (peer.cluster, &peer.public_keys) {
            return Err(Reason::RegionPeerExists.into());
        }
        next.put_region_peer(RegionPeer { connected_at: known.connected_at, ..peer });
        return Ok(done());
    }
    next.put_region_peer(peer);
    let first = PeerStreams::for_new_peer(stream);
    let joining = next.view.cluster_version() >= FAILOVER_VERSION;
    next.put_region_stream(
        &region,
        match joining {
            true => PeerStreams { sync_request: Some(stream), is_initial_sync: joining, ..first },
            false => first,
        },
    );
    resynchronise::enqueue_full_sync(next, &region);
    Ok(done())
}

/// Changes only the endpoints. The peer's identity stays, so this needs no approval.
pub(super) fn follow_peer(next: &mut Transition<'_>, op: &proto::FollowRegionPeer) -> OpResult {
    let region: Region = op.region.parse().map_err(|_| Reason::Malformed)?;
    if op.endpoints.is_empty() {
        return Err(Reason::Malformed.into());
    }
    let mut peer =
        RegionPeer::clone(next.view.region_peer(&region).ok_or(Reason::RegionPeerNotFound)?);
    if peer.endpoints == op.earlier_endpoints {
        peer.endpoints.clone_from(&op.endpoints);
        peer.member_endpoints.clone_from(&op.member_endpoints);
        next.put_region_peer(peer);
    }
    Ok(done())
}

/// Removes a peer. Its replicas stay listed as related keys, but primaries stop waiting for them to
/// confirm changes. If a primary is being moved to that peer, the move is cancelled. Before
/// `FAILOVER_VERSION`, such a move makes this command fail instead.
pub(super) fn remove_peer(next: &mut Transition<'_>, op: &proto::RemoveRegionPeer) -> OpResult {
    let region: Region = op.region.parse().map_err(|_| Reason::Malformed)?;
    if next.view.region_peer(&region).is_none() {
        return Err(Reason::RegionPeerNotFound.into());
    }
    if next.view.cluster_version() < FAILOVER_VERSION && replicas::is_takeover_target(next, &region)
    {
        return Err(Reason::PrimaryMoving.into());
    }
    next.remove_region_peer(&region);
    replicas::handle_peer_disconnected(next, &region);
    Ok(done())
}
