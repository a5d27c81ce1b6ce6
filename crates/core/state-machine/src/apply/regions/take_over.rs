//! A takeover makes a replica the primary (UpdatePrimaryRegion). The old primary sends a request,
//! and from then on changes no shared properties. When the new primary answers, the old one becomes
//! a replica. Each primary has its own epoch, and messages from an earlier epoch have no effect.

use keystead_types::{KeyId, KeyState, Region};

use super::shared_properties::ReceivedProperties;
use crate::apply::execution::{refuse_until_full_sync, refuse_unusable};
use crate::apply::{OpResult, customer_key_unless_stale, done};
use crate::model::{Key, MultiRegion, Replica, Revision};
use crate::proto::region_message::Kind;
use crate::proto::{self, Reason};
use crate::records::{read_replica, read_revision, revision_record, shared_replica_record};
use crate::transition::{self, Transition};

/// Asks the Region of a replica to become the primary.
pub(in crate::apply) fn start_take_over(
    next: &mut Transition<'_>,
    at: u64,
    op: &proto::UpdatePrimaryRegion,
) -> OpResult {
    let mut key = customer_key_unless_stale(next, at, op.key.as_ref())?;
    let region: Region = op.region.parse().map_err(|_| Reason::Malformed)?;
    let related = key.as_primary().ok_or(Reason::KeyNotPrimary)?;
    if related.successor.as_ref() == Some(&region) {
        return Ok(done());
    }
    refuse_unusable(&key)?;
    refuse_until_full_sync(next, &key)?;
    related.replica(&region).ok_or(Reason::ReplicaNotFound)?;
    // A replica that is still being created would not accept a new primary.
    if related.replicas.iter().any(Replica::is_creating) {
        return Err(Reason::KeyCreating.into());
    }
    if next.view.region_peer(&region).is_none() {
        return Err(Reason::RegionPeerNotFound.into());
    }
    let question = take_over_request(related, &region, next.command_tag);
    key.state = KeyState::Updating;
    key.multi_region.iter_mut().for_each(|related| related.successor = Some(region.clone()));
    let id = key.id;
    next.put_key(key);
    next.enqueue(&region, id, question);
    Ok(done())
}

/// Builds the takeover request that a primary sends to the replica that is to succeed it.
pub(super) fn take_over_request(related: &MultiRegion, successor: &Region, tag: u64) -> Kind {
    let since = related.revision.after_epochs(1, tag);
    let holds = Some(revision_record(Revision::default()));
    let old = Replica::offered(related.primary.clone(), since);
    let old = proto::ReplicaRecord { holds, ..shared_replica_record(&old) };
    let others = related.replicas.iter().filter(|replica| replica.region != *successor);
    let others = others.map(|replica| proto::ReplicaRecord {
        holds: replica.known_revision.map(revision_record),
        ..shared_replica_record(replica)
    });
    let replicas = others.chain([old]).collect();
    Kind::TakeOver(proto::TakeOver {
        revision: Some(revision_record(since)),
        shared: None,
        replicas,
    })
}

/// Makes this replica the primary, or sends a refusal. Returns whether it became the primary.
pub(super) fn handle_take_over(
    next: &mut Transition<'_>,
    from: &Region,
    id: KeyId,
    op: &proto::TakeOver,
) -> bool {
    let Some(first) = op.revision.map(read_revision) else { return false };
    let key = next.key(&id);
    let related = key.as_deref().and_then(|key| key.multi_region.as_deref());
    if let Some(related) = related.filter(|own| own.revision.epoch >= first.epoch) {
        // A duplicate request: the sender missed the answer, so send the current revision.
        if related.has_related_key_in(from) {
            next.enqueue(from, id, transition::change_message(related));
        }
        return false;
    }
    if let Some(mut key) = key.and_then(|key| promoted_key(next, from, &key, first, op)) {
        let spreads = key.has_propagating_material();
        next.bump_revision(&mut key, spreads);
        next.put_key(key);
        return true;
    }
    let refusal = proto::TakeOverRefusal { revision: Some(revision_record(first)) };
    next.enqueue(from, id, Kind::TakeOverRefusal(refusal));
    false
}

/// Returns a copy of the replica `key` as the new primary, or `None` if it cannot take over.
fn promoted_key(
    next: &Transition<'_>,
    from: &Region,
    key: &Key,
    first: Revision,
    op: &proto::TakeOver,
) -> Option<Key> {
    let related = key.as_replica()?;
    if related.primary != *from || key.state != KeyState::Enabled {
        return None;
    }
    let received = ReceivedProperties::from_record(op.shared.as_ref()?)?;
    if !received.matches_key(key, from) || !received.includes_required_material(key) {
        return None;
    }
    let replicas: Vec<_> = op.replicas.iter().map(read_replica).collect::<Option<_>>()?;
    // The new primary would never hear from a replica in a Region that is not connected.
    if replicas.iter().any(|replica| next.view.region_peer(&replica.region).is_none()) {
        return None;
    }
    let mut new = key.clone();
    received.apply_to(&mut new);
    new.state = KeyState::Updating;
    new.multi_region = Some(Box::new(MultiRegion {
        primary: next.view.region()?.clone(),
        replicas,
        revision: first,
        offer_revision: None,
        propagating_revision: None,
        successor: None,
        secret: related.secret,
        discarded_changes: None,
        refused_offers: Vec::new(),
    }));
    Some(new)
}

/// Handles a replica's refusal to take over. This key stays the primary. It moves to an epoch after
/// the one in the request, so that the replica cannot accept a late copy of the request.
pub(super) fn handle_refusal(
    next: &mut Transition<'_>,
    from: &Region,
    id: KeyId,
    refusal: &proto::TakeOverRefusal,
) {
    let Some(refused) = refusal.revision.map(read_revision) else { return };
    let Some(key) = next.key(&id) else { return };
    let mut key = Key::clone(&key);
    let tag = next.command_tag;
    let Some(related) = key.multi_region.as_deref_mut() else { return };
    let asked = related.revision.after_epochs(1, refused.command_tag);
    if related.successor.as_ref() != Some(from) || refused != asked {
        return;
    }
    related.successor = None;
    related.revision = asked.after_epochs(1, tag);
    key.leave_updating_state();
    next.notify_replicas(&key);
    next.put_key(key);
}

/// Cancels a takeover: the key stays the primary, whatever its successor answers.
pub(super) fn cancel_take_over(key: &mut Key, tag: u64) {
    if let Some(related) = key.multi_region.as_deref_mut() {
        related.successor = None;
        related.revision = related.revision.after_epochs(2, tag);
    }
    key.leave_updating_state();
}
