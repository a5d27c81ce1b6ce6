//! After a rollback, a Region and its peers resend all shared properties to each other (full sync).

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::{KeyId, Region};

use super::messages::peer_stream;
use super::take_over::take_over_request;
use crate::apply::{OpResult, done};
use crate::model::{Key, PeerStreams, new_stream_id, stream_generation};
use crate::proto::region_message::Kind;
use crate::proto::{self, Reason, RegionMessage};
use crate::transition::{self, Transition};
use crate::view::PeerCursors;

/// Starts recovery if this Region was rolled back, and sends a full sync if the peer requests one.
pub(in crate::apply) fn resynchronise(
    next: &mut Transition<'_>,
    op: &proto::Resynchronise,
) -> OpResult {
    let (region, _) = peer_stream(next, &op.region)?;
    let random = op.stream.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    let wanted = op.wanted.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    let peer = op.peer.as_ref().and_then(PeerCursors::from_proto).ok_or(Reason::Malformed)?;
    if next.view.is_rolled_back(&region, &peer) && peer_stream(next, &op.region)?.1.is_initial_sync
    {
        // Not a rollback: the peer was added again, and still has its streams from before.
        restart_stream(next, &region, &peer, random);
        if let Some(stream) = next.view.region_stream(&region).copied() {
            next.put_region_stream(&region, PeerStreams { sync_request: Some(wanted), ..stream });
        }
        enqueue_inquiries(next, &region);
    } else if next.view.is_rolled_back(&region, &peer) {
        restart_stream(next, &region, &peer, random);
        // This peer has seen changes that the rollback lost, so other peers may have too.
        let all: Vec<Region> = next.view.region_peers().map(|peer| peer.region.clone()).collect();
        for region in &all {
            let Some(stream) = next.view.region_stream(region).copied() else { continue };
            let asks = PeerStreams { sync_request: Some(wanted), is_initial_sync: false, ..stream };
            next.put_region_stream(region, asks);
            enqueue_inquiries(next, region);
        }
    }
    let Some(stream) = next.view.region_stream(&region).copied() else { return Ok(done()) };
    if peer.needs_full_sync(&stream) {
        next.put_region_stream(
            &region,
            PeerStreams { answered_sync_request: peer.sync_request, ..stream },
        );
        enqueue_full_sync(next, &region);
        let wanted = peer.sync_request.map(Vec::from).unwrap_or_default();
        next.enqueue_control(&region, Kind::AllTold(proto::AllTold { wanted }));
    }
    Ok(done())
}

/// Starts a new outgoing stream with a full sync. The incoming stream skips to the peer's position,
/// so the caller must request a full sync to make up for the skipped messages.
fn restart_stream(
    next: &mut Transition<'_>,
    region: &Region,
    peer: &PeerCursors,
    random: [u8; 16],
) {
    let Some(old) = next.view.region_stream(region).copied() else { return };
    let known = peer.incoming_stream_id.as_ref().map_or(0, stream_generation);
    let newest = stream_generation(&old.outgoing_stream_id).max(known);
    let mut new = PeerStreams {
        outgoing_stream_id: new_stream_id(random, newest + 1),
        sent_sequence: 0,
        confirmed_tag: 0,
        answered_sync_request: None,
        ..old
    };
    // If the peer was rolled back too, it reports an older stream than we know. Do not adopt that.
    if stream_generation(&peer.outgoing_stream_id)
        >= old.incoming_stream_id.as_ref().map_or(0, stream_generation)
    {
        new.incoming_stream_id = Some(peer.outgoing_stream_id);
        (new.received_sequence, new.received_tag) = (peer.confirmed_sequence, peer.confirmed_tag);
    }
    for message in next.begin_stream(region, new) {
        next.append_to_outbox(region, &message);
    }
    enqueue_full_sync(next, region);
}

/// Asks `region` about each key that is not known to have a related key there: a rollback may have
/// lost that knowledge.
fn enqueue_inquiries(next: &mut Transition<'_>, region: &Region) {
    let Some(own) = next.view.region().cloned() else { return };
    let keys: Vec<KeyId> = next.view.multi_region_keys().collect();
    for id in keys {
        let key = next.key(&id);
        let related = key.as_deref().and_then(|key| key.multi_region.as_deref());
        let unrelated = related.filter(|related| !related.has_related_key_in(region));
        if let Some(proof) = unrelated.and_then(|related| related.secret.proof(id, &own)) {
            next.enqueue(region, id, Kind::Inquiry(proto::RelativeInquiry { proof: proof.into() }));
        }
    }
}

/// Queues a message for every key that has a related key in `region`.
pub(super) fn enqueue_full_sync(next: &mut Transition<'_>, region: &Region) {
    let unconfirmed = next.view.outbox(region).map(|(_, message)| message);
    let offers = unconfirmed.filter(|message| matches!(message.kind, Some(Kind::Offer(_))));
    let offers: BTreeMap<Vec<u8>, Arc<RegionMessage>> =
        offers.map(|offer| (offer.key_id.clone(), offer.clone())).collect();
    let keys: Vec<KeyId> = next.view.multi_region_keys().collect();
    for id in keys {
        let Some(key) = next.key(&id) else { continue };
        // Resend an unconfirmed offer: a replica gets no key material until the peer accepts it.
        if let Some(offer) = offers.get(&id.bytes()[..]) {
            next.append_to_outbox(region, offer);
        } else if let Some(kind) = sync_message(next, &key, region) {
            next.enqueue(region, id, kind);
        }
    }
}

/// Returns the message that brings the related key in `region` up to date, if there is such a key.
fn sync_message(next: &Transition<'_>, key: &Key, region: &Region) -> Option<Kind> {
    let related =
        key.multi_region.as_deref().filter(|related| related.has_related_key_in(region))?;
    Some(match related.successor.as_ref() == Some(region) {
        true => take_over_request(related, region, next.command_tag),
        false => transition::change_message(related),
    })
}
