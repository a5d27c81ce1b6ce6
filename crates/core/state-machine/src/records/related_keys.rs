//! Converts multi-Region configurations to and from records, for storage and for messages to peers.

use keystead_types::{MaterialId, Origin, UnixMillis};

use crate::model::{
    DiscardedChanges, Key, Material, MultiRegion, RefusedOffer, RelatedKeysSecret, Replica,
    Revision,
};
use crate::proto::{self, Reason};
use crate::records;

impl Key {
    /// Returns the properties that related keys share, or `None` for a single-Region key. Key
    /// material stays wrapped under this Region's domain key. Imported key material is left empty,
    /// because each Region imports it separately.
    pub fn shared_properties(&self) -> Option<proto::SharedKeyRecord> {
        let related = self.multi_region.as_deref()?;
        let material = |material: &Material| {
            let record = records::material_record(material);
            match self.origin {
                Origin::External => {
                    proto::MaterialRecord { wrapped: Vec::new(), expires_ms: None, ..record }
                }
                _ => record,
            }
        };
        Some(proto::SharedKeyRecord {
            spec: self.spec.code().into(),
            usage: self.usage.code().into(),
            origin: self.origin.code().into(),
            revision: Some(revision_record(related.revision)),
            primary_region: related.primary.to_string(),
            replicas: related.replicas.iter().map(shared_replica_record).collect(),
            materials: self.materials.iter().map(material).collect(),
            current_material: self.current_material,
            rotation: self.rotation.as_deref().map(records::rotation_record),
            family: related.secret.bytes(),
        })
    }
}

pub(crate) fn read_material_id(bytes: &[u8]) -> Option<MaterialId> {
    bytes.try_into().ok().map(MaterialId::new)
}

pub(crate) fn revision_record(revision: Revision) -> proto::RevisionRecord {
    proto::RevisionRecord {
        epoch: revision.epoch,
        number: revision.number,
        tag: revision.command_tag,
    }
}

pub(crate) fn read_revision(record: proto::RevisionRecord) -> Revision {
    Revision { epoch: record.epoch, number: record.number, command_tag: record.tag }
}

/// Returns a replica's record for peers. Omits its known revision and its imported key material.
pub(crate) fn shared_replica_record(replica: &Replica) -> proto::ReplicaRecord {
    let (region, since) =
        (replica.region.to_string(), Some(revision_record(replica.offer_revision)));
    proto::ReplicaRecord { region, since, holds: None, imported: Vec::new() }
}

pub(crate) fn read_replica(record: &proto::ReplicaRecord) -> Option<Replica> {
    Some(Replica {
        region: record.region.parse().ok()?,
        offer_revision: record.since.map(read_revision).unwrap_or_default(),
        known_revision: record.holds.map(read_revision),
        imported_material: read_material_id(&record.imported),
    })
}

pub(crate) fn multi_region_record(related: &MultiRegion) -> proto::MultiRegionRecord {
    let replica = |replica: &Replica| proto::ReplicaRecord {
        holds: replica.known_revision.map(revision_record),
        imported: replica.imported_material.map(|id| id.bytes().to_vec()).unwrap_or_default(),
        ..shared_replica_record(replica)
    };
    let is_first = related.revision == Revision::FIRST;
    proto::MultiRegionRecord {
        replicas: related.replicas.iter().map(replica).collect(),
        revision: (!is_first).then(|| revision_record(related.revision)),
        primary_region: related.primary.to_string(),
        since: related.offer_revision.map(revision_record),
        spreads: related.propagating_revision.map(revision_record),
        successor: related.successor.as_ref().map(ToString::to_string).unwrap_or_default(),
        family: related.secret.bytes(),
        given_up: related.discarded_changes.as_deref().map(discarded_changes_record),
        refused: related.refused_offers.iter().map(refused_offer_record).collect(),
    }
}

fn discarded_changes_record(given_up: &DiscardedChanges) -> proto::GivenUpRecord {
    proto::GivenUpRecord {
        region: given_up.region.to_string(),
        at_ms: given_up.at.0,
        material_ids: given_up.materials.iter().map(|id| id.bytes().to_vec()).collect(),
        schedule: given_up.period_days.is_some(),
        period_days: given_up.period_days.unwrap_or_default(),
        replicas: given_up.replicas.iter().map(ToString::to_string).collect(),
    }
}

fn read_discarded_changes(record: &proto::GivenUpRecord) -> Option<DiscardedChanges> {
    let materials = record.material_ids.iter().map(|id| read_material_id(id));
    Some(DiscardedChanges {
        region: record.region.parse().ok()?,
        at: UnixMillis(record.at_ms),
        materials: materials.collect::<Option<_>>()?,
        period_days: record.schedule.then_some(record.period_days),
        replicas: record
            .replicas
            .iter()
            .map(|region| region.parse().ok())
            .collect::<Option<_>>()?,
    })
}

fn refused_offer_record(offer: &RefusedOffer) -> proto::RefusedOfferRecord {
    let region = offer.region.to_string();
    let reason = u32::try_from(i32::from(offer.reason)).unwrap_or_default();
    proto::RefusedOfferRecord { region, reason, at_ms: offer.at.0 }
}

fn read_refused_offer(record: &proto::RefusedOfferRecord) -> Option<RefusedOffer> {
    let (region, at) = (record.region.parse().ok()?, UnixMillis(record.at_ms));
    let reason = i32::try_from(record.reason).ok().and_then(|code| Reason::try_from(code).ok());
    Some(RefusedOffer { region, reason: reason.unwrap_or(Reason::Unspecified), at })
}

pub(crate) fn read_multi_region(record: proto::MultiRegionRecord) -> Option<MultiRegion> {
    Some(MultiRegion {
        primary: record.primary_region.parse().ok()?,
        replicas: record.replicas.iter().map(read_replica).collect::<Option<_>>()?,
        revision: record.revision.map_or(Revision::FIRST, read_revision),
        offer_revision: record.since.map(read_revision),
        propagating_revision: record.spreads.map(read_revision),
        successor: match record.successor.as_str() {
            "" => None,
            region => Some(region.parse().ok()?),
        },
        secret: RelatedKeysSecret::from_bytes(&record.family)?,
        discarded_changes: match &record.given_up {
            Some(given_up) => Some(Box::new(read_discarded_changes(given_up)?)),
            None => None,
        },
        refused_offers: record.refused.iter().map(read_refused_offer).collect::<Option<_>>()?,
    })
}
