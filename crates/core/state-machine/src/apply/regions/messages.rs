//! Message streams between Regions. Incoming messages are applied once and in order. Outgoing
//! messages stay in the outbox until the peer confirms them.

use keystead_types::{KeyId, Region};

use super::{orphaned_replicas, replicas, shared_properties, take_over};
use crate::apply::{OpResult, done};
use crate::cluster_versions::FAILOVER_VERSION;
use crate::model::{Key, PeerStreams, Revision, stream_generation};
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::region_message::Kind;
use crate::proto::{self, Command, Reason};
use crate::records::read_revision;
use crate::transition::{self, Transition};

/// Applies a batch of messages from a peer. Skips a message that is invalid in the current state,
/// so that no message can block the stream.
pub(in crate::apply) fn receive(
    next: &mut Transition<'_>,
    command: &Command,
    op: &proto::ReceiveMessages,
) -> OpResult {
    let (region, mut stream) = peer_stream(next, &op.region)?;
    let name = op.stream.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    if stream.incoming_stream_id != Some(name) {
        if stream_generation(&name)
            <= stream.incoming_stream_id.as_ref().map_or(0, stream_generation)
        {
            return Err(Reason::MessagesMissing.into());
        }
        // The peer has started a new stream.
        stream = PeerStreams {
            incoming_stream_id: Some(name),
            received_sequence: 0,
            received_tag: 0,
            ..stream
        };
    }
    if op.first == 0 || op.first > stream.received_sequence + 1 {
        return Err(Reason::MessagesMissing.into());
    }
    let mut received = proto::MessagesReceived::default();
    for (sequence, message) in (op.first..).zip(&op.messages) {
        let is_known = sequence <= stream.received_sequence;
        if !is_known {
            (stream.received_sequence, stream.received_tag) = (sequence, message.tag);
        }
        match &message.kind {
            // Skip duplicates, except `Change`. A peer fills in the key's state at each send, so
            // after a rollback it may resend other contents. The greater revision then wins.
            Some(kind) if is_known && !matches!(kind, Kind::Change(_)) => {}
            Some(Kind::AllTold(sync)) => {
                stream.sync_request = stream.sync_request.filter(|wanted| sync.wanted != *wanted);
                stream.is_initial_sync &= stream.sync_request.is_some();
            }
            Some(kind) => {
                apply_message(next, command, &region, &message.key_id, kind, &mut received)
            }
            None => {}
        }
    }
    // Confirm only this batch: a rolled-back peer may reuse later numbers for new messages.
    received.through =
        stream.received_sequence.min(op.first.saturating_add(op.messages.len() as u64) - 1);
    // Read `sent_sequence` again: applying the messages may have queued replies to this peer.
    let sent =
        next.view.region_stream(&region).map_or(stream.sent_sequence, |now| now.sent_sequence);
    next.put_region_stream(&region, PeerStreams { sent_sequence: sent, ..stream });
    Ok(OutcomeResult::MessagesReceived(Box::new(received)))
}

fn apply_message(
    next: &mut Transition<'_>,
    command: &Command,
    from: &Region,
    id: &[u8],
    kind: &Kind,
    received: &mut proto::MessagesReceived,
) {
    let Ok(bytes) = id.try_into() else { return };
    let name = proto::KeyRef { id: id.to_vec(), multi_region: true };
    let id = KeyId::new(bytes, true);
    match kind {
        Kind::Offer(offer) => {
            if replicas::handle_offer(next, command, from, id, offer) {
                received.created.push(name);
            }
        }
        Kind::Change(change) => {
            let before = revision_of(next, id);
            let was_primary = next.key(&id).is_some_and(|key| key.as_primary().is_some());
            shared_properties::handle_change(next, from, id, change);
            if revision_of(next, id) != before {
                received.synchronised.push(name.clone());
            }
            let replica = next.key(&id).filter(|key| was_primary && key.as_replica().is_some());
            if replica.is_some_and(|key| {
                key.multi_region.iter().any(|own| own.discarded_changes.is_some())
            }) {
                received.given_up.push(name);
            }
        }
        Kind::Refusal(refusal) => {
            let reason = i32::try_from(refusal.reason).unwrap_or_default();
            if replicas::handle_refusal(next, from, id, refusal.since, reason) {
                received.refused.push(proto::RefusedReplica { key: Some(name), reason });
            }
        }
        Kind::End(end) => replicas::handle_replica_deleted(next, from, id, end),
        Kind::Inquiry(inquiry) => shared_properties::handle_inquiry(next, from, id, inquiry),
        Kind::PrimaryEnd(end) => orphaned_replicas::handle_primary_missing(next, from, id, end),
        Kind::TakeOver(question) => {
            if take_over::handle_take_over(next, from, id, question) {
                received.primaries.push(name);
            }
        }
        Kind::TakeOverRefusal(refusal) => take_over::handle_refusal(next, from, id, refusal),
        // This message is not about a key; `receive` handles it.
        Kind::AllTold(_) => {}
    }
}

fn revision_of(next: &Transition<'_>, id: KeyId) -> Option<Revision> {
    Some(next.key(&id)?.multi_region.as_deref()?.revision)
}

/// Handles a peer's confirmation: removes the confirmed messages from the outbox.
pub(in crate::apply) fn confirm(
    next: &mut Transition<'_>,
    op: &proto::ConfirmMessages,
) -> OpResult {
    let (region, stream) = peer_stream(next, &op.region)?;
    if op.stream != stream.outgoing_stream_id || op.through > stream.sent_sequence {
        return Err(Reason::MessagesMissing.into());
    }
    let confirmed: Vec<_> = next
        .view
        .outbox(&region)
        .take_while(|(sequence, _)| *sequence <= op.through)
        .map(|(sequence, message)| (sequence, message.clone()))
        .collect();
    if let Some((_, last)) = confirmed.last() {
        next.put_region_stream(&region, PeerStreams { confirmed_tag: last.tag, ..stream });
    }
    for (sequence, message) in confirmed {
        next.remove_outbox_message(&region, sequence);
        if let Some(Kind::Change(change)) = &message.kind
            && let Ok(id) = message.key_id.as_slice().try_into()
        {
            let revision = change.revision.map(read_revision).unwrap_or_default();
            record_replica_revision(next, KeyId::new(id, true), &region, revision);
        }
    }
    Ok(done())
}

/// Records that the replica in `region` has reached `revision`. New key material becomes current
/// once all replicas have it.
pub(super) fn record_replica_revision(
    next: &mut Transition<'_>,
    id: KeyId,
    region: &Region,
    revision: Revision,
) {
    let Some(key) = next.key(&id) else { return };
    let mut key = Key::clone(&key);
    let Some(related) = key.multi_region.as_deref_mut() else { return };
    let newest = related.revision;
    let Some(replica) = related.replica_mut(region) else { return };
    // A replica gets no changes while a failover marks its Region as lost, so it may be behind.
    let is_back =
        replica.known_revision.is_none() && next.view.cluster_version() >= FAILOVER_VERSION;
    replica.known_revision = replica.known_revision.max(Some(revision));
    if is_back && revision < newest {
        let change = transition::change_message(related);
        next.enqueue(region, id, change);
    }
    next.update_material_propagation(&mut key);
    key.finish_promotion();
    next.put_key(key);
}

/// Returns a connected peer and the positions of its streams.
pub(super) fn peer_stream(
    next: &Transition<'_>,
    region: &str,
) -> Result<(Region, PeerStreams), Reason> {
    let region: Region = region.parse().map_err(|_| Reason::Malformed)?;
    let stream = next.view.region_stream(&region).copied();
    Ok((region, stream.ok_or(Reason::RegionPeerNotFound)?))
}
