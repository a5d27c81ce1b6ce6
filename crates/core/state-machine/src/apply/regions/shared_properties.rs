//! Merges the shared properties of related keys. The greater revision wins, whichever Region sends
//! it, so all Regions converge even if messages were lost or reordered.

use keystead_types::{KeyId, KeySpec, KeyState, KeyUsage, MaterialId, Origin, Region};

use crate::cluster_versions::FAILOVER_VERSION;
use crate::model::{
    DiscardedChanges, Key, Material, MaterialState, MultiRegion, RelatedKeysSecret, Replica,
    Revision,
};
use crate::proto::region_message::Kind;
use crate::proto::{self, SharedKeyRecord};
use crate::records::{self, enum_from_code, read_material, read_revision, read_rotation};
use crate::transition::{self, Transition};

/// Adopts a related key's shared properties if they are newer. Otherwise replies with ours, if
/// they differ.
pub(super) fn handle_change(
    next: &mut Transition<'_>,
    from: &Region,
    id: KeyId,
    change: &proto::SharedChange,
) {
    let (Some(shared), Some(own)) = (&change.shared, next.view.region().cloned()) else { return };
    let Some(key) = next.key(&id) else { return report_missing_key(next, from, &own, id, shared) };
    let Some(received) =
        ReceivedProperties::from_record(shared).filter(|received| received.matches_key(&key, from))
    else {
        return;
    };
    let Some(related) = key.multi_region.as_deref() else { return };
    // The sender's description of itself, if it is a replica.
    let replica = change.since.map(|since| Replica {
        region: from.clone(),
        offer_revision: read_revision(since),
        known_revision: Some(received.revision),
        imported_material: records::read_material_id(&change.imported),
    });
    if received.revision > related.revision && received.includes_required_material(&key) {
        match received.primary == own {
            true => become_primary(next, &key, replica, &received),
            false => become_replica(next, &own, &key, related, &received),
        }
    } else if key.as_primary().is_some() {
        handle_change_as_primary(next, from, &key, replica, &received);
    } else if received.revision != related.revision {
        next.enqueue(from, id, transition::change_message(related));
    } else if related.revision == Revision::default() {
        // Neither key has received shared properties yet. The local key may have been the primary
        // before a rollback, so record the sender as a replica.
        let mut new = Key::clone(&key);
        if let Some(related) = new.multi_region.as_deref_mut() {
            record_replica(related, replica);
        }
        next.put_key(new);
    }
}

/// Sends a key's shared properties to a rolled-back Region that proves that it has a related key.
pub(super) fn handle_inquiry(
    next: &mut Transition<'_>,
    from: &Region,
    id: KeyId,
    inquiry: &proto::RelativeInquiry,
) {
    let Some(key) = next.key(&id) else { return };
    let Some(related) = key.multi_region.as_deref() else { return };
    if related.secret.proof(id, from).is_some_and(|proof| proof[..] == inquiry.proof[..]) {
        next.enqueue(from, id, transition::change_message(related));
    }
}

fn report_missing_key(
    next: &mut Transition<'_>,
    from: &Region,
    own: &Region,
    id: KeyId,
    shared: &SharedKeyRecord,
) {
    let replica = shared.replicas.iter().find(|replica| replica.region == own.as_str());
    if shared.primary_region == own.as_str() {
        let revision = shared.revision;
        next.enqueue(from, id, Kind::PrimaryEnd(proto::PrimaryEnd { revision }));
    } else if let Some(since) = replica.map(|replica| replica.since)
        // Reply only to the primary. A replica may list us before our offer has arrived.
        && shared.primary_region == from.as_str()
    {
        next.enqueue(from, id, Kind::End(proto::ReplicaEnd { since }));
    }
}

/// Makes the local key the primary again after a rollback, which is the only case in which a newer
/// revision names this Region as the primary. The key continues from that revision.
fn become_primary(
    next: &mut Transition<'_>,
    key: &Key,
    replica: Option<Replica>,
    received: &ReceivedProperties<'_>,
) {
    let mut new = key.clone();
    received.apply_to(&mut new);
    let Some(related) = new.multi_region.as_deref_mut() else { return };
    // Keep replicas that only this Region knows of. If one was deleted, its Region reports that.
    let follows = |own: &&Replica| key.as_primary().is_some() || own.known_revision.is_some();
    let is_received = |own: &&Replica| received.replicas.iter().any(|one| one.region == own.region);
    let others = related.replicas.iter().filter(follows).filter(|own| !is_received(own));
    let all = received.replicas.iter().chain(others);
    let holds = Some(Revision::default());
    related.replicas = all.map(|one| Replica { known_revision: holds, ..one.clone() }).collect();
    related.primary.clone_from(&received.primary);
    related.revision = received.revision;
    (related.offer_revision, related.propagating_revision, related.successor) = (None, None, None);
    record_replica(related, replica);
    new.leave_updating_state();
    update_key_state(next, &mut new);
    let spreads = new.has_propagating_material();
    next.bump_revision(&mut new, spreads);
    next.put_key(new);
}

/// Makes this key a replica of the primary that `received` names.
fn become_replica(
    next: &mut Transition<'_>,
    own: &Region,
    key: &Key,
    before: &MultiRegion,
    received: &ReceivedProperties<'_>,
) {
    let mut new = key.clone();
    let lacks = received.apply_to(&mut new);
    let known = received.replicas.iter().find(|replica| replica.region == *own);
    let since = known
        .map(|known| known.offer_revision)
        .or(before.offer_revision)
        .unwrap_or(received.revision);
    let related = MultiRegion {
        primary: received.primary.clone(),
        replicas: received.replicas.clone(),
        revision: received.revision,
        offer_revision: Some(since),
        propagating_revision: None,
        successor: None,
        secret: before.secret,
        discarded_changes: discarded_changes(next, key, before, received)
            .or_else(|| before.discarded_changes.clone()),
        refused_offers: Vec::new(),
    };
    let change = transition::change_message(&related);
    new.multi_region = Some(Box::new(related));
    new.leave_updating_state();
    update_key_state(next, &mut new);
    next.put_key(new);
    // After a failover, the new primary may not know that this replica exists.
    let primary_changed =
        next.view.cluster_version() >= FAILOVER_VERSION && before.primary != received.primary;
    if lacks || known.is_none() || primary_changed {
        next.enqueue(&received.primary, key.id, change.clone());
    }
    if before.offer_revision.is_none() {
        // This key was the primary, and its replicas may not know the new one.
        for replica in before.replicas.iter().filter(|replica| replica.region != received.primary) {
            next.enqueue(&replica.region, key.id, change.clone());
        }
    }
}

/// If the local key was the primary and another Region failed over: returns its lost changes.
fn discarded_changes(
    next: &Transition<'_>,
    key: &Key,
    before: &MultiRegion,
    received: &ReceivedProperties<'_>,
) -> Option<Box<DiscardedChanges>> {
    // The other Region may fail over while members here still run a release without failover.
    if next.view.cluster_version() < FAILOVER_VERSION {
        return None;
    }
    if before.offer_revision.is_some() || !received.revision.is_failover_ahead_of(before.revision) {
        return None;
    }
    let is_received = |own: &&Material| received.materials.iter().any(|one| one.id == own.id);
    let permanent = key.materials.iter().filter(|own| own.is_permanent());
    let days = |period: Option<u32>| period.unwrap_or_default();
    let own = days(key.rotation.as_deref().map(|rotation| rotation.period_days));
    let new = days(received.record.rotation.map(|rotation| read_rotation(rotation).period_days));
    let replicas = before.replicas.iter().map(|replica| &replica.region);
    let is_relative = |region: &&Region| {
        received.primary == **region || received.replicas.iter().any(|one| one.region == **region)
    };
    let nothing = DiscardedChanges::empty(received.primary.clone(), next.view.clock);
    let given_up = DiscardedChanges {
        materials: permanent.filter(|own| !is_received(own)).map(|own| own.id).collect(),
        period_days: (own != new).then_some(own),
        replicas: replicas.filter(|region| !is_relative(region)).cloned().collect(),
        ..nothing.clone()
    };
    (given_up != nothing).then(|| Box::new(given_up))
}

/// Handles a change that the local primary does not adopt. Records the sender's replica, and adds
/// key material that only the sender has. Replies with our shared properties if theirs differ.
fn handle_change_as_primary(
    next: &mut Transition<'_>,
    from: &Region,
    key: &Key,
    replica: Option<Replica>,
    received: &ReceivedProperties<'_>,
) {
    let mut new = key.clone();
    let added = received.add_missing_material(&mut new);
    let Some(related) = new.multi_region.as_deref_mut() else { return };
    if !added.is_empty() && next.view.cluster_version() >= FAILOVER_VERSION {
        // A former or unknown primary rotated to this key material. Record the conflict.
        let nothing = || Box::new(DiscardedChanges::empty(from.clone(), next.view.clock));
        related.discarded_changes.get_or_insert_with(nothing).materials.extend(added);
    }
    record_replica(related, replica);
    let (before, change) = (related.revision, transition::change_message(related));
    next.update_material_propagation(&mut new);
    new.finish_promotion();
    update_key_state(next, &mut new);
    next.put_key(new);
    let now = next.key(&key.id).and_then(|key| Some(key.as_primary()?.revision));
    // If the revision has changed, all replicas have already been notified.
    if now == Some(before) && received.revision != before {
        next.enqueue(from, key.id, change);
    }
}

/// Adds or updates the entry for the sender of a message, if the sender is a replica.
fn record_replica(related: &mut MultiRegion, replica: Option<Replica>) {
    let Some(replica) = replica else { return };
    let (region, since) = (&replica.region, replica.offer_revision);
    related.replicas.retain(|known| known.region != *region || known.offer_revision == since);
    match related.replica_mut(region) {
        Some(known) => {
            *known = Replica {
                known_revision: known.known_revision.max(replica.known_revision),
                ..replica
            }
        }
        None => related.replicas.push(replica),
    }
}

/// Updates the key state: a key is usable only while it has all its key material.
fn update_key_state(next: &Transition<'_>, key: &mut Key) {
    key.state = match key.state {
        KeyState::Creating if key.has_all_material() => KeyState::Enabled,
        KeyState::Creating if !key.materials.is_empty() || key.origin == Origin::External => {
            KeyState::PendingImport
        }
        KeyState::Enabled | KeyState::Disabled if !key.has_all_material() => {
            KeyState::PendingImport
        }
        state => state,
    };
    key.update_deletion_state(next.view.clock);
}

/// The parsed shared properties from a related key's message.
pub(super) struct ReceivedProperties<'a> {
    record: &'a SharedKeyRecord,
    revision: Revision,
    primary: Region,
    replicas: Vec<Replica>,
    materials: Vec<Material>,
}

impl<'a> ReceivedProperties<'a> {
    pub(super) fn from_record(record: &'a SharedKeyRecord) -> Option<Self> {
        let replicas = record.replicas.iter().map(records::read_replica);
        Some(Self {
            revision: read_revision(record.revision?),
            primary: record.primary_region.parse().ok()?,
            replicas: replicas.collect::<Option<_>>()?,
            materials: record
                .materials
                .iter()
                .cloned()
                .map(read_material)
                .collect::<Option<_>>()?,
            record,
        })
    }

    /// Returns whether these properties can belong to `key`: spec, usage, origin and the related
    /// keys' secret must match. If `key` has no secret, `from` must be known to have a related key.
    pub(super) fn matches_key(&self, key: &Key, from: &Region) -> bool {
        let Some(related) = key.multi_region.as_deref() else { return false };
        let is_trusted = related.secret.is_set() || related.has_related_key_in(from);
        let kind = (
            enum_from_code(self.record.spec, KeySpec::from_code),
            enum_from_code(self.record.usage, KeyUsage::from_code),
            enum_from_code(self.record.origin, Origin::from_code),
        );
        let current = self.record.current_material.and_then(|at| usize::try_from(at).ok());
        is_trusted
            && RelatedKeysSecret::from_bytes(&self.record.family) == Some(related.secret)
            && kind == (Some(key.spec), Some(key.usage), Some(key.origin))
            && current.is_none_or(|at| at < self.materials.len())
    }

    /// Returns whether all key material was sent. Always true for imported keys, which send none.
    pub(super) fn includes_required_material(&self, key: &Key) -> bool {
        key.origin == Origin::External || self.materials.iter().all(Material::is_present)
    }

    /// Copies these properties into `key`. Key material that only `key` has is kept, because it may
    /// have been used. Returns whether there is any such key material.
    pub(super) fn apply_to(&self, key: &mut Key) -> bool {
        let mut materials: Vec<_> =
            self.materials.iter().map(|received| self.local_material(key, received)).collect();
        let received = materials.len();
        let is_received =
            |own: &Material| self.materials.iter().any(|received| received.id == own.id);
        let lacking = key.materials.iter().filter(|own| own.is_permanent() && !is_received(own));
        materials.extend(lacking.cloned().map(into_non_current));
        let lacks = materials.len() > received;
        key.materials = materials.into();
        key.current_material = self.record.current_material;
        key.rotation = self.record.rotation.map(|rotation| Box::new(read_rotation(rotation)));
        lacks
    }

    /// Returns the entry to store for `received`. Imported material keeps this Region's own import.
    fn local_material(&self, key: &Key, received: &Material) -> Material {
        if key.origin != Origin::External {
            return received.clone();
        }
        match key.materials.iter().find(|own| own.id == received.id) {
            Some(own) => {
                Material { state: received.state, rotation: received.rotation, ..own.clone() }
            }
            None => unimported_material(received.clone()),
        }
    }

    /// Adds received key material that `key` lacks, as ciphertexts may need it. Returns the ids.
    fn add_missing_material(&self, key: &mut Key) -> Vec<MaterialId> {
        let is_known = |received: &Material| key.materials.iter().any(|own| own.id == received.id);
        let missing =
            self.materials.iter().filter(|received| received.is_permanent() && !is_known(received));
        let missing: Vec<_> = match key.origin {
            Origin::External => missing.cloned().map(unimported_material).collect(),
            _ => missing.filter(|received| received.is_present()).cloned().collect(),
        };
        let added = missing.iter().map(|material| material.id).collect();
        let mut materials = std::mem::take(&mut key.materials).into_vec();
        materials.extend(missing.into_iter().map(into_non_current));
        key.materials = materials.into();
        added
    }
}

/// Marks key material as usable for decryption only.
fn into_non_current(material: Material) -> Material {
    Material { state: MaterialState::NonCurrent, ..material }
}

/// Returns the entry for key material that was imported in another Region, but not in this one.
fn unimported_material(material: Material) -> Material {
    let (wrapped, expires, description) = Default::default();
    Material { wrapped, expires, description, ..material }
}
