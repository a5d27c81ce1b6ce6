//! Failover: an operator declares a Region lost, and the others continue without it. If that Region
//! returns, its primary keys become replicas, because the new primaries have a greater epoch.

use keystead_types::{KeyId, Region};

use super::take_over::cancel_take_over;
use crate::apply::OpResult;
use crate::apply::execution::parse_key_id;
use crate::model::{Key, Replica, Revision};
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{self, Reason};
use crate::transition::{self, Transition};

/// Fails over the keys in `op`. If it names none, fails over all keys shared with the lost Region.
pub(in crate::apply) fn fail_over(next: &mut Transition<'_>, op: &proto::FailOver) -> OpResult {
    let lost: Region = op.region.parse().map_err(|_| Reason::Malformed)?;
    let own = next.view.region().cloned().ok_or(Reason::NotInitialised)?;
    if lost == own {
        return Err(Reason::RegionPeerNotFound.into());
    }
    let mut ids =
        op.keys.iter().map(|key| parse_key_id(Some(key))).collect::<Result<Vec<_>, _>>()?;
    if ids.iter().any(|id| next.view.key(id).is_none()) {
        return Err(Reason::KeyNotFound.into());
    }
    if ids.is_empty() {
        ids = next.view.multi_region_keys().collect();
    }
    let mut promoted = Vec::new();
    for id in ids {
        let Some(key) = next.key(&id) else { continue };
        if key.as_primary().is_some() {
            stop_waiting_for_replica(next, &key, &lost);
        } else if promote_replica(next, &key, &own, &lost) {
            promoted.push(id.into());
        }
    }
    Ok(OutcomeResult::FailedOver(proto::FailedOver { promoted }))
}

/// Promotes a replica whose primary is in the lost Region. Returns whether it was promoted.
fn promote_replica(next: &mut Transition<'_>, key: &Key, own: &Region, lost: &Region) -> bool {
    let mut new = key.clone();
    let tag = next.command_tag;
    let Some(related) = new.multi_region.as_deref_mut() else { return false };
    // Do not promote a replica at the default revision: it has not received any key material yet.
    if related.primary != *lost || related.revision == Revision::default() {
        return false;
    }
    related.revision = related.revision.after_failover(tag);
    related.primary = own.clone();
    (related.offer_revision, related.propagating_revision, related.successor) = (None, None, None);
    related.replicas.retain(|replica| replica.region != *own && replica.region != *lost);
    // The other replicas' revisions are unknown here, so assume the lowest until they report.
    let holds = Some(Revision::default());
    related.replicas.iter_mut().for_each(|replica| replica.known_revision = holds);
    related.replicas.push(Replica::offered(lost.clone(), related.revision));
    let spreads = new.has_propagating_material();
    next.bump_revision(&mut new, spreads);
    new.update_deletion_state(next.view.clock);
    next.put_key(new);
    enqueue_shared_properties(next, key.id, lost);
    true
}

/// Stops a primary from waiting for its replica in the lost Region.
fn stop_waiting_for_replica(next: &mut Transition<'_>, key: &Key, lost: &Region) {
    let mut new = key.clone();
    let Some(related) = new.multi_region.as_deref_mut() else { return };
    let moves = related.successor.as_ref() == Some(lost);
    // Without a known revision, the replica is not known to exist, so there is no wait to end.
    let Some(replica) =
        related.replica_mut(lost).filter(|replica| replica.known_revision.is_some())
    else {
        return;
    };
    replica.known_revision = None;
    if moves {
        cancel_take_over(&mut new, next.command_tag);
        next.notify_replicas(&new);
    } else if !new.awaits_successor() {
        // A new primary stays `Updating` until the old one answers. A lost Region never answers.
        new.leave_updating_state();
    }
    next.update_material_propagation(&mut new);
    next.put_key(new);
    enqueue_shared_properties(next, key.id, lost);
}

/// Queues the key's shared properties, to be sent when the Region is reachable again.
fn enqueue_shared_properties(next: &mut Transition<'_>, id: KeyId, region: &Region) {
    let key = next.key(&id);
    if let Some(related) = key.as_deref().and_then(|key| key.multi_region.as_deref()) {
        next.enqueue(region, id, transition::change_message(related));
    }
}
