//! Merges the shared properties of related keys. The greater revision wins, whichever Region sends
//! it, so all Regions converge even if messages were lost or reordered.

use keystead_types::{KeyId, KeySpec, KeyState, KeyUsage, MaterialId, Origin, Region};

use crate::apply::versions::FAILS_OVER;
use crate::model::{Family, GivenUp, Key, Material, MaterialState, MultiRegion, Replica, Revision};
use crate::proto::region_message::Kind;
use crate::proto::{self, SharedKeyRecord};
use crate::records::{self, code, read_material, read_revision, read_rotation};
use crate::transition::{self, Transition};

/// Adopts a related key's shared properties if they are newer; replies with ours if they are older.
pub(super) fn take_change(
    next: &mut Transition<'_>,
    from: &Region,
    id: KeyId,
    change: &proto::SharedChange,
) {
    let (Some(shared), Some(own)) = (&change.shared, next.view.region().cloned()) else { return };
    let Some(key) = next.key(&id) else { return tell_absence(next, from, &own, id, shared) };
    let Some(told) = Told::read(shared).filter(|told| told.is_of(&key, from)) else { return };
    let Some(relatives) = key.multi_region.as_deref() else { return };
    // The sender's description of itself, if it is a replica.
    let replica = change.since.map(|since| Replica {
        region: from.clone(),
        since: read_revision(since),
        holds: Some(told.revision),
        imported: records::read_material_id(&change.imported),
    });
    if told.revision > relatives.revision && told.is_complete(&key) {
        match told.primary == own {
            true => become_primary(next, &key, replica, &told),
            false => become_replica(next, &own, &key, relatives, &told),
        }
    } else if key.as_primary().is_some() {
        answer_as_primary(next, from, &key, replica, &told);
    } else if told.revision != relatives.revision {
        next.tell(from, id, transition::change(relatives));
    } else if relatives.revision == Revision::default() {
        // Neither key has a revision. This one may be a rolled-back primary: record the sender.
        let mut new = Key::clone(&key);
        if let Some(relatives) = new.multi_region.as_deref_mut() {
            note_replica(relatives, replica);
        }
        next.put_key(new);
    }
}

/// Answers a rolled-back Region that asks for related keys, if its proof is valid.
pub(super) fn take_inquiry(
    next: &mut Transition<'_>,
    from: &Region,
    id: KeyId,
    inquiry: &proto::RelativeInquiry,
) {
    let Some(key) = next.key(&id) else { return };
    let Some(relatives) = key.multi_region.as_deref() else { return };
    if relatives.family.proof(id, from).is_some_and(|proof| proof[..] == inquiry.proof[..]) {
        next.tell(from, id, transition::change(relatives));
    }
}

/// Reports to the sender that this Region does not have the key.
fn tell_absence(
    next: &mut Transition<'_>,
    from: &Region,
    own: &Region,
    id: KeyId,
    shared: &SharedKeyRecord,
) {
    let replica = shared.replicas.iter().find(|replica| replica.region == own.as_str());
    if shared.primary_region == own.as_str() {
        let revision = shared.revision;
        next.tell(from, id, Kind::PrimaryEnd(proto::PrimaryEnd { revision }));
    } else if let Some(since) = replica.map(|replica| replica.since)
        // Only answer the primary: another replica may list a replica whose offer is still open.
        && shared.primary_region == from.as_str()
    {
        next.tell(from, id, Kind::End(proto::ReplicaEnd { since }));
    }
}

/// Makes this key the primary because a newer revision says so, which means that this Region was
/// rolled back. The key continues from that revision.
fn become_primary(next: &mut Transition<'_>, key: &Key, replica: Option<Replica>, told: &Told<'_>) {
    let mut new = key.clone();
    told.take_into(&mut new);
    let Some(relatives) = new.multi_region.as_deref_mut() else { return };
    // Keep the replicas that are known here; a deleted one will be reported by its Region.
    let follows = |own: &&Replica| key.as_primary().is_some() || own.holds.is_some();
    let is_told = |own: &&Replica| told.replicas.iter().any(|one| one.region == own.region);
    let others = relatives.replicas.iter().filter(follows).filter(|own| !is_told(own));
    let all = told.replicas.iter().chain(others);
    let holds = Some(Revision::default());
    relatives.replicas = all.map(|one| Replica { holds, ..one.clone() }).collect();
    relatives.primary.clone_from(&told.primary);
    relatives.revision = told.revision;
    (relatives.since, relatives.spreads, relatives.successor) = (None, None, None);
    note_replica(relatives, replica);
    new.end_update();
    settle(next, &mut new);
    let spreads = new.spreads();
    next.renew(&mut new, spreads);
    next.put_key(new);
}

/// Makes this key a replica of the primary that `received` names.
fn become_replica(
    next: &mut Transition<'_>,
    own: &Region,
    key: &Key,
    before: &MultiRegion,
    told: &Told<'_>,
) {
    let mut new = key.clone();
    let lacks = told.take_into(&mut new);
    let known = told.replicas.iter().find(|replica| replica.region == *own);
    let since = known.map(|known| known.since).or(before.since).unwrap_or(told.revision);
    let relatives = MultiRegion {
        primary: told.primary.clone(),
        replicas: told.replicas.clone(),
        revision: told.revision,
        since: Some(since),
        spreads: None,
        successor: None,
        family: before.family,
        given_up: given_up(next, key, before, told).or_else(|| before.given_up.clone()),
        refused: Vec::new(),
    };
    let change = transition::change(&relatives);
    new.multi_region = Some(Box::new(relatives));
    new.end_update();
    settle(next, &mut new);
    next.put_key(new);
    // After a failover, the new primary may believe that this replica does not exist yet.
    let is_news = next.view.cluster_version() >= FAILS_OVER && before.primary != told.primary;
    if lacks || known.is_none() || is_news {
        next.tell(&told.primary, key.id, change.clone());
    }
    if before.since.is_none() {
        // This key was the primary, and its replicas may not know the new one.
        for replica in before.replicas.iter().filter(|replica| replica.region != told.primary) {
            next.tell(&replica.region, key.id, change.clone());
        }
    }
}

/// Returns the changes of this primary that are discarded because another Region failed over.
fn given_up(
    next: &Transition<'_>,
    key: &Key,
    before: &MultiRegion,
    told: &Told<'_>,
) -> Option<Box<GivenUp>> {
    // The other Region may fail over while members here still run a release without failover.
    if next.view.cluster_version() < FAILS_OVER {
        return None;
    }
    if before.since.is_some() || !told.revision.has_failed_over_from(before.revision) {
        return None;
    }
    let is_told = |own: &&Material| told.materials.iter().any(|one| one.id == own.id);
    let lasting = key.materials.iter().filter(|own| own.is_lasting());
    let days = |period: Option<u32>| period.unwrap_or_default();
    let own = days(key.rotation.as_deref().map(|rotation| rotation.period_days));
    let new = days(told.shared.rotation.map(|rotation| read_rotation(rotation).period_days));
    let replicas = before.replicas.iter().map(|replica| &replica.region);
    let is_relative = |region: &&Region| {
        told.primary == **region || told.replicas.iter().any(|one| one.region == **region)
    };
    let nothing = GivenUp::nothing(told.primary.clone(), next.view.clock);
    let given_up = GivenUp {
        materials: lasting.filter(|own| !is_told(own)).map(|own| own.id).collect(),
        period_days: (own != new).then_some(own),
        replicas: replicas.filter(|region| !is_relative(region)).cloned().collect(),
        ..nothing.clone()
    };
    (given_up != nothing).then(|| Box::new(given_up))
}

/// Handles a message that is not adopted by a primary: records an unknown replica and missing key
/// material, and replies with the current shared properties if the sender's differ.
fn answer_as_primary(
    next: &mut Transition<'_>,
    from: &Region,
    key: &Key,
    replica: Option<Replica>,
    told: &Told<'_>,
) {
    let mut new = key.clone();
    let added = told.add_missing_to(&mut new);
    let Some(relatives) = new.multi_region.as_deref_mut() else { return };
    if !added.is_empty() && next.view.cluster_version() >= FAILS_OVER {
        // Another Region rotated to this key material: one that was failed over from, or unknown.
        let nothing = || Box::new(GivenUp::nothing(from.clone(), next.view.clock));
        relatives.given_up.get_or_insert_with(nothing).materials.extend(added);
    }
    note_replica(relatives, replica);
    let (before, change) = (relatives.revision, transition::change(relatives));
    next.settle(&mut new);
    new.finish_take_over();
    settle(next, &mut new);
    next.put_key(new);
    let now = next.key(&key.id).and_then(|key| Some(key.as_primary()?.revision));
    // If the revision has changed, all replicas have already been notified.
    if now == Some(before) && told.revision != before {
        next.tell(from, key.id, change);
    }
}

/// Records the sender's replica, if it has one, and the revision that it holds.
fn note_replica(relatives: &mut MultiRegion, replica: Option<Replica>) {
    let Some(replica) = replica else { return };
    let (region, since) = (&replica.region, replica.since);
    relatives.replicas.retain(|known| known.region != *region || known.since == since);
    match relatives.replica_mut(region) {
        Some(known) => *known = Replica { holds: known.holds.max(replica.holds), ..replica },
        None => relatives.replicas.push(replica),
    }
}

/// Updates the key state: a key is usable only while it has all its key material.
fn settle(next: &Transition<'_>, key: &mut Key) {
    key.state = match key.state {
        KeyState::Creating if key.is_whole() => KeyState::Enabled,
        KeyState::Creating if !key.materials.is_empty() || key.origin == Origin::External => {
            KeyState::PendingImport
        }
        KeyState::Enabled | KeyState::Disabled if !key.is_whole() => KeyState::PendingImport,
        state => state,
    };
    key.settle_deletion(next.view.clock);
}

/// The parsed shared properties from a related key's message.
pub(super) struct Told<'a> {
    shared: &'a SharedKeyRecord,
    revision: Revision,
    primary: Region,
    replicas: Vec<Replica>,
    materials: Vec<Material>,
}

impl<'a> Told<'a> {
    pub(super) fn read(shared: &'a SharedKeyRecord) -> Option<Self> {
        let replicas = shared.replicas.iter().map(records::read_replica);
        Some(Self {
            revision: read_revision(shared.revision?),
            primary: shared.primary_region.parse().ok()?,
            replicas: replicas.collect::<Option<_>>()?,
            materials: shared
                .materials
                .iter()
                .cloned()
                .map(read_material)
                .collect::<Option<_>>()?,
            shared,
        })
    }

    /// Returns whether these properties can belong to `key`: spec, usage, origin and family must
    /// match. A key without a family accepts them only from Regions with a known related key.
    pub(super) fn is_of(&self, key: &Key, from: &Region) -> bool {
        let Some(relatives) = key.multi_region.as_deref() else { return false };
        let is_heard = relatives.family.is_known() || relatives.is_related(from);
        let kind = (
            code(self.shared.spec, KeySpec::from_code),
            code(self.shared.usage, KeyUsage::from_code),
            code(self.shared.origin, Origin::from_code),
        );
        let current = self.shared.current_material.and_then(|at| usize::try_from(at).ok());
        is_heard
            && Family::read(&self.shared.family) == Some(relatives.family)
            && kind == (Some(key.spec), Some(key.usage), Some(key.origin))
            && current.is_none_or(|at| at < self.materials.len())
    }

    /// Returns whether the message includes all key material. Imported key material is never sent.
    pub(super) fn is_complete(&self, key: &Key) -> bool {
        key.origin == Origin::External || self.materials.iter().all(Material::is_present)
    }

    /// Copies these properties into `key`. Key material that only `key` has is kept, because it may
    /// have been used. Returns whether there is any such key material.
    pub(super) fn take_into(&self, key: &mut Key) -> bool {
        let mut materials: Vec<_> =
            self.materials.iter().map(|told| self.as_known(key, told)).collect();
        let told = materials.len();
        let is_told = |own: &Material| self.materials.iter().any(|told| told.id == own.id);
        let lacking = key.materials.iter().filter(|own| own.is_lasting() && !is_told(own));
        materials.extend(lacking.cloned().map(retired));
        let lacks = materials.len() > told;
        key.materials = materials.into();
        key.current_material = self.shared.current_material;
        key.rotation = self.shared.rotation.map(|rotation| Box::new(read_rotation(rotation)));
        lacks
    }

    /// Returns the local form of received key material. Imports are separate in each Region.
    fn as_known(&self, key: &Key, told: &Material) -> Material {
        if key.origin != Origin::External {
            return told.clone();
        }
        match key.materials.iter().find(|own| own.id == told.id) {
            Some(own) => Material { state: told.state, rotation: told.rotation, ..own.clone() },
            None => elsewhere(told.clone()),
        }
    }

    /// Adds the key material that `key` lacks, as it may have been used. Returns the added ids.
    fn add_missing_to(&self, key: &mut Key) -> Vec<MaterialId> {
        let is_known = |told: &Material| key.materials.iter().any(|own| own.id == told.id);
        let missing = self.materials.iter().filter(|told| told.is_lasting() && !is_known(told));
        let missing: Vec<_> = match key.origin {
            Origin::External => missing.cloned().map(elsewhere).collect(),
            _ => missing.filter(|told| told.is_present()).cloned().collect(),
        };
        let added = missing.iter().map(|material| material.id).collect();
        let mut materials = std::mem::take(&mut key.materials).into_vec();
        materials.extend(missing.into_iter().map(retired));
        key.materials = materials.into();
        added
    }
}

/// Marks key material as usable for decryption only.
fn retired(material: Material) -> Material {
    Material { state: MaterialState::NonCurrent, ..material }
}

/// Returns the entry for key material that was imported in another Region, but not in this one.
fn elsewhere(material: Material) -> Material {
    let (wrapped, expires, description) = Default::default();
    Material { wrapped, expires, description, ..material }
}
