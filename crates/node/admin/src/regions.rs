//! The admin calls that connect this Region with peer Regions.

use keystead_admin_api::proto;
use keystead_lifecycle::cluster;
use keystead_multi_region::{MAX_ENDPOINTS, NewRegionPeer};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto as state;
use keystead_state_machine::proto::command;
use keystead_types::{ClusterId, Region};
use tonic::Status;

use crate::approval::Guard;
use crate::errors::change_failed;
use crate::guarded::Guarded;

/// Returns the public keys and CA certificate that peers need of this Region. Creates missing ones.
pub(crate) async fn region_card(region: &RegionServer) -> Result<proto::RegionCard, Status> {
    let cluster = region.view().cluster_id();
    let cluster = cluster.ok_or_else(|| Status::unavailable("the region has no id yet"))?;
    let identity =
        keystead_multi_region::ensure_region_identity(region).await.map_err(change_failed)?;
    let authority = cluster::ensure_ca(region).await;
    let authority = authority.map_err(|error| Status::internal(error.to_string()))?;
    Ok(proto::RegionCard {
        region: region.name().to_string(),
        cluster_id: cluster.bytes().to_vec(),
        identity,
        authority: authority.certificate().to_vec(),
    })
}

pub(crate) async fn add_peer(
    region: &RegionServer,
    guard: &Guard<'_>,
    request: &proto::AddRegionPeerRequest,
) -> Result<(), Status> {
    let invalid = |text: &str| Status::invalid_argument(text.to_owned());
    let card = request.peer.as_ref().ok_or_else(|| invalid("there is no card"))?;
    let name: Region = card.region.parse().map_err(|_| invalid("the card names no Region"))?;
    let cluster = card.cluster_id.as_slice().try_into();
    let cluster = cluster.map(ClusterId::new).map_err(|_| invalid("the card names no cluster"))?;
    if !(1..=MAX_ENDPOINTS).contains(&request.endpoints.len()) {
        return Err(invalid("say 1 to 16 endpoints at which it is reached"));
    }
    let view = region.view();
    let known = view.region_peer(&name);
    if known.is_some_and(|known| (known.cluster, &known.public_keys) != (cluster, &card.identity)) {
        let text = format!("{name} is connected, and another cluster than the card's");
        return Err(Status::already_exists(text));
    }
    // This Region needs its own key pair (its identity) to sign messages to the peer.
    keystead_multi_region::ensure_region_identity(region).await.map_err(change_failed)?;
    guard.require(Guarded::RegionPeer(request)).await?;
    let peer = NewRegionPeer {
        region: name,
        cluster,
        public_keys: card.identity.clone(),
        ca_certificate: card.authority.clone(),
        endpoints: request.endpoints.clone(),
    };
    keystead_multi_region::add_peer(region, peer).await.map_err(change_failed)
}

/// Removes a peer, which stops replication to it.
pub(crate) async fn remove_peer(region: &RegionServer, peer: &str) -> Result<(), Status> {
    let remove = state::RemoveRegionPeer { region: peer.to_owned() };
    region
        .propose_system_checked(command::Operation::RemoveRegionPeer(remove))
        .await
        .map_err(change_failed)
}

/// Lists the peer Regions, with their status as this node sees it.
pub(crate) fn list_peers(region: &RegionServer) -> proto::ListRegionPeersResponse {
    let (view, status) = (region.view(), region.node().status());
    let peers = view.region_peers().map(|peer| {
        let (waiting, oldest_ms) =
            keystead_multi_region::replication_lag(region, &view, &peer.region);
        let tracked = region.peer_tracker.status_of(&peer.region);
        proto::RegionPeer {
            region: peer.region.to_string(),
            cluster_id: peer.cluster.bytes().to_vec(),
            endpoints: peer.endpoints.clone(),
            added_ms: peer.connected_at.0,
            waiting,
            oldest_ms,
            heard_ms: tracked.last_response.map(|last_response| last_response.0),
            failure: tracked.last_error,
            asked: view.region_stream(&peer.region).is_some_and(|stream| stream.awaits_resync()),
            silent_since_ms: tracked.unreachable_since.map(|since| since.0),
        }
    });
    let name_of = |id| status.members.iter().find(|known| known.id == id);
    proto::ListRegionPeersResponse {
        region: region.name().to_string(),
        node: name_of(status.node_id).map(|own| own.member.name.clone()).unwrap_or_default(),
        leader: status.leader.and_then(name_of).map(|leader| leader.member.name.clone()),
        peers: peers.collect(),
    }
}
