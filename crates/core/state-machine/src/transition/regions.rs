//! Updates the records of peers, streams and outboxes. Queues messages to peers when keys change.

use std::sync::Arc;

use keystead_types::{KeyId, Region};

use crate::model::{Key, MaterialState, MultiRegion, PeerStreams, RegionIdentity, RegionPeer};
use crate::proto::region_message::Kind;
use crate::proto::{self, RegionMessage};
use crate::records::{self, encode_identity, encode_peer, encode_stream, revision_record};
use crate::rows;
use crate::transition::Transition;

impl Transition<'_> {
    pub(crate) fn put_region_identity(&mut self, new: RegionIdentity) {
        let old = self.view.regions.identity.as_deref().map(encode_identity);
        self.put_row(rows::region_identity(), old, encode_identity(&new));
        self.view.regions.identity = Some(Arc::new(new));
    }

    pub(crate) fn put_region_peer(&mut self, new: RegionPeer) {
        let old = self.view.regions.peers.get(&new.region).map(|old| encode_peer(old));
        self.put_row(rows::region_peer(&new.region), old, encode_peer(&new));
        self.view.regions.peers.insert_mut(new.region.clone(), Arc::new(new));
    }

    pub(crate) fn put_region_stream(&mut self, region: &Region, new: PeerStreams) {
        let old = self.view.regions.streams.get(region).map(|old| encode_stream(region, old));
        self.put_row(rows::region_stream(region), old, encode_stream(region, &new));
        self.view.regions.streams.insert_mut(region.clone(), new);
    }

    pub(crate) fn put_outbox_message(
        &mut self,
        region: Region,
        sequence: u64,
        new: Arc<RegionMessage>,
    ) {
        let record = |message: &Arc<RegionMessage>| {
            records::encode_outgoing_message(&region, sequence, message)
        };
        let old = self.view.regions.outbox.get(&(region.clone(), sequence)).map(record);
        self.put_row(rows::outgoing_message(&region, sequence), old, record(&new));
        self.view.regions.outbox.insert_mut((region, sequence), new);
    }

    pub(crate) fn remove_outbox_message(&mut self, region: &Region, sequence: u64) {
        let place = (region.clone(), sequence);
        let old = self.view.regions.outbox.get(&place);
        let old = old.map(|old| records::encode_outgoing_message(region, sequence, old));
        self.delete_row(rows::outgoing_message(region, sequence), old);
        self.view.regions.outbox.remove_mut(&place);
    }

    /// Removes a peer with its streams and its outbox.
    pub(crate) fn remove_region_peer(&mut self, region: &Region) {
        let unconfirmed: Vec<u64> =
            self.view.outbox(region).map(|(sequence, _)| sequence).collect();
        unconfirmed.into_iter().for_each(|sequence| self.remove_outbox_message(region, sequence));
        let old = self.view.regions.streams.get(region).map(|old| encode_stream(region, old));
        self.delete_row(rows::region_stream(region), old);
        self.view.regions.streams.remove_mut(region);
        let old = self.view.regions.peers.get(region).map(|old| encode_peer(old));
        self.delete_row(rows::region_peer(region), old);
        self.view.regions.peers.remove_mut(region);
    }

    /// Adds a message about a key to a peer's outbox. Does nothing if `region` is not a peer.
    pub(crate) fn enqueue(&mut self, region: &Region, key: KeyId, kind: Kind) {
        self.enqueue_new(region, key.bytes().to_vec(), kind);
    }

    /// Adds a message that is not about a key to a peer's outbox.
    pub(crate) fn enqueue_control(&mut self, region: &Region, kind: Kind) {
        self.enqueue_new(region, Vec::new(), kind);
    }

    fn enqueue_new(&mut self, region: &Region, key_id: Vec<u8>, kind: Kind) {
        let (kind, told_ms, tag) = (Some(kind), self.view.clock.0, self.command_tag);
        self.append_to_outbox(region, &RegionMessage { key_id, kind, told_ms, tag });
    }

    /// Appends a copy of `message` to a peer's outbox, with the current command's tag.
    pub(crate) fn append_to_outbox(&mut self, region: &Region, message: &RegionMessage) {
        let Some(stream) = self.view.region_stream(region).copied() else { return };
        let sequence = stream.sent_sequence + 1;
        self.put_region_stream(region, PeerStreams { sent_sequence: sequence, ..stream });
        let message = RegionMessage { tag: self.command_tag, ..message.clone() };
        self.put_outbox_message(region.clone(), sequence, Arc::new(message));
    }

    /// Starts a new, empty stream to a peer. Returns the old stream's unconfirmed messages for
    /// resending. Omits `Change` and `AllTold` messages, which a full sync sends anyway.
    pub(crate) fn begin_stream(
        &mut self,
        region: &Region,
        new: PeerStreams,
    ) -> Vec<Arc<RegionMessage>> {
        let unconfirmed: Vec<_> =
            self.view.outbox(region).map(|(at, message)| (at, message.clone())).collect();
        for (sequence, _) in &unconfirmed {
            self.remove_outbox_message(region, *sequence);
        }
        self.put_region_stream(region, new);
        let mut unconfirmed: Vec<_> = unconfirmed.into_iter().map(|(_, message)| message).collect();
        let is_in_full_sync = |kind: &Kind| matches!(kind, Kind::Change(_) | Kind::AllTold(_));
        unconfirmed
            .retain(|message| message.kind.as_ref().is_some_and(|kind| !is_in_full_sync(kind)));
        unconfirmed
    }

    /// Runs on every key update. If the properties that a primary shares with its replicas have
    /// changed, gives the primary a new revision and notifies the replicas. Skips a primary without
    /// replicas, and a key whose revision the caller has already changed.
    pub(crate) fn propagate_shared_change(&mut self, old: &Key, new: &mut Key) {
        self.report_pending_import(old, new);
        let has_replicas =
            |key: &Key| key.as_primary().is_some_and(|primary| !primary.replicas.is_empty());
        let revision = |key: &Key| key.multi_region.as_deref().map(|related| related.revision);
        if (has_replicas(old) || has_replicas(new))
            && revision(old) == revision(new)
            && shared_properties_differ(old, new)
        {
            let adds_material = new.has_propagating_material() && !old.has_propagating_material();
            self.bump_revision(new, adds_material);
        }
    }

    /// Tells the primary which imported key material is pending rotation on this replica. Does so
    /// when that key material changes, or when another Region becomes the primary.
    fn report_pending_import(&mut self, old: &Key, new: &Key) {
        let Some(replica) = new.as_replica() else { return };
        let primary = old.multi_region.as_deref().map(|related| &related.primary);
        let (before, now) =
            (old.imported_pending_material_id(), new.imported_pending_material_id());
        if before != now || (now.is_some() && primary != Some(&replica.primary)) {
            self.enqueue(&replica.primary, new.id, change_message(replica));
        }
    }

    /// Gives a primary its next revision and notifies its existing replicas. `adds_material`
    /// means that this revision adds key material that the replicas must receive.
    pub(crate) fn bump_revision(&mut self, key: &mut Key, adds_material: bool) {
        let tag = self.command_tag;
        let Some(related) = key.multi_region.as_deref_mut() else { return };
        if related.offer_revision.is_some() {
            return;
        }
        related.revision = related.revision.next(tag);
        if adds_material {
            related.propagating_revision = Some(related.revision);
        }
        self.notify_replicas(key);
        // End the propagation of new key material at once if there is no replica to wait for.
        self.update_material_propagation(key);
    }

    /// Queues a `Change` message about the key for each replica that is known to exist.
    pub(crate) fn notify_replicas(&mut self, key: &Key) {
        let Some(related) = key.multi_region.as_deref() else { return };
        for replica in related.replicas.iter().filter(|replica| replica.known_revision.is_some()) {
            self.enqueue(&replica.region, key.id, change_message(related));
        }
    }

    /// Makes a primary's newest key material current (or, if imported, ready for rotation) once
    /// every replica in a connected Region has it.
    pub(crate) fn update_material_propagation(&self, key: &mut Key) {
        let Some(related) = key.as_primary() else { return };
        let mut reachable = related.replicas.iter().filter(|replica| {
            replica.known_revision.is_some() && self.view.region_peer(&replica.region).is_some()
        });
        if let Some(pending) = key.pending_material().map(|pending| pending.id) {
            let waits = reachable.any(|replica| replica.imported_material != Some(pending));
            let state =
                if waits { MaterialState::Propagating } else { MaterialState::PendingRotation };
            let mut materials = key.materials.iter_mut();
            materials.find(|one| one.id == pending).into_iter().for_each(|one| one.state = state);
        } else if let Some(spreads) = related.propagating_revision {
            let waits = reachable.any(|replica| replica.known_revision < Some(spreads));
            if !waits {
                key.finish_propagation();
            }
        }
    }
}

/// Builds the message that announces a key's current revision to a peer.
pub(crate) fn change_message(related: &MultiRegion) -> Kind {
    let revisions =
        (Some(revision_record(related.revision)), related.offer_revision.map(revision_record));
    let (revision, since) = revisions;
    Kind::Change(proto::SharedChange { revision, since, ..proto::SharedChange::default() })
}

impl Key {
    /// Makes the newest key material current, now that every replica has it.
    fn finish_propagation(&mut self) {
        if let Some(related) = self.multi_region.as_deref_mut() {
            related.propagating_revision = None;
        }
        let newest = self.materials.iter().position(|one| one.state == MaterialState::Propagating);
        let Some(newest) = newest else { return };
        for material in &mut self.materials {
            if material.state == MaterialState::Current {
                material.state = MaterialState::NonCurrent;
            }
        }
        self.materials[newest].state = MaterialState::Current;
        self.current_material = u32::try_from(newest).ok();
    }
}

/// Returns whether the properties that related keys share differ. Ignores how the key material is
/// wrapped. Also ignores each replica's progress, which only the primary tracks.
fn shared_properties_differ(old: &Key, new: &Key) -> bool {
    let related = |key: &Key| {
        let regions = |related: &MultiRegion| {
            let replicas = related.replicas.iter().map(|replica| replica.region.clone());
            (related.primary.clone(), replicas.collect::<Vec<_>>())
        };
        key.multi_region.as_deref().map(regions)
    };
    let materials = |key: &Key| {
        let all = key.materials.iter();
        all.map(|one| (one.id, one.state, one.rotation)).collect::<Vec<_>>()
    };
    (old.current_material, &old.rotation) != (new.current_material, &new.rotation)
        || related(old) != related(new)
        || materials(old) != materials(new)
}
