//! Converts multi-Region configurations to and from records, for storage and for messages to peers.

use keystead_types::{MaterialId, Origin, UnixMillis};

use crate::model::{
    FamilySecret, GivenUp, Key, Material, MultiRegion, RefusedOffer, Replica, Revision,
};
use crate::proto::{self, Reason};
use crate::records;

impl Key {
    /// Returns the shared properties, with key material as wrapped in this Region, or `None` for a
    /// single-Region key. Imported key material is left empty: each Region imports it separately.
    pub fn shared(&self) -> Option<proto::SharedKeyRecord> {
        let relatives = self.multi_region.as_deref()?;
        let material = |material: &Material| {
            let record = records::material(material);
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
            revision: Some(revision(relatives.revision)),
            primary_region: relatives.primary.to_string(),
            replicas: relatives.replicas.iter().map(shared_replica_record).collect(),
            materials: self.materials.iter().map(material).collect(),
            current_material: self.current_material,
            rotation: self.rotation.as_deref().map(records::rotation),
            family: relatives.family.bytes(),
        })
    }
}

pub(crate) fn read_material_id(bytes: &[u8]) -> Option<MaterialId> {
    bytes.try_into().ok().map(MaterialId::new)
}

pub(crate) fn revision(revision: Revision) -> proto::RevisionRecord {
    proto::RevisionRecord { epoch: revision.epoch, number: revision.number, tag: revision.tag }
}

pub(crate) fn read_revision(record: proto::RevisionRecord) -> Revision {
    Revision { epoch: record.epoch, number: record.number, tag: record.tag }
}

/// Returns the replica's record for messages to peers, without `holds` and `imported`.
pub(crate) fn shared_replica_record(replica: &Replica) -> proto::ReplicaRecord {
    let (region, since) = (replica.region.to_string(), Some(revision(replica.since)));
    proto::ReplicaRecord { region, since, holds: None, imported: Vec::new() }
}

pub(crate) fn read_replica(record: &proto::ReplicaRecord) -> Option<Replica> {
    Some(Replica {
        region: record.region.parse().ok()?,
        since: record.since.map(read_revision).unwrap_or_default(),
        holds: record.holds.map(read_revision),
        imported: read_material_id(&record.imported),
    })
}

pub(crate) fn multi_region(relatives: &MultiRegion) -> proto::MultiRegionRecord {
    let replica = |replica: &Replica| proto::ReplicaRecord {
        holds: replica.holds.map(revision),
        imported: replica.imported.map(|id| id.bytes().to_vec()).unwrap_or_default(),
        ..shared_replica_record(replica)
    };
    let is_first = relatives.revision == Revision::FIRST;
    proto::MultiRegionRecord {
        replicas: relatives.replicas.iter().map(replica).collect(),
        revision: (!is_first).then(|| revision(relatives.revision)),
        primary_region: relatives.primary.to_string(),
        since: relatives.since.map(revision),
        spreads: relatives.spreads.map(revision),
        successor: relatives.successor.as_ref().map(ToString::to_string).unwrap_or_default(),
        family: relatives.family.bytes(),
        given_up: relatives.given_up.as_deref().map(given_up),
        refused: relatives.refused.iter().map(refused).collect(),
    }
}

fn given_up(given_up: &GivenUp) -> proto::GivenUpRecord {
    proto::GivenUpRecord {
        region: given_up.region.to_string(),
        at_ms: given_up.at.0,
        material_ids: given_up.materials.iter().map(|id| id.bytes().to_vec()).collect(),
        schedule: given_up.period_days.is_some(),
        period_days: given_up.period_days.unwrap_or_default(),
        replicas: given_up.replicas.iter().map(ToString::to_string).collect(),
    }
}

fn read_given_up(record: &proto::GivenUpRecord) -> Option<GivenUp> {
    let materials = record.material_ids.iter().map(|id| read_material_id(id));
    Some(GivenUp {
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

fn refused(offer: &RefusedOffer) -> proto::RefusedOfferRecord {
    let region = offer.region.to_string();
    let reason = u32::try_from(i32::from(offer.reason)).unwrap_or_default();
    proto::RefusedOfferRecord { region, reason, at_ms: offer.at.0 }
}

fn read_refused(record: &proto::RefusedOfferRecord) -> Option<RefusedOffer> {
    let (region, at) = (record.region.parse().ok()?, UnixMillis(record.at_ms));
    let reason = i32::try_from(record.reason).ok().and_then(|code| Reason::try_from(code).ok());
    Some(RefusedOffer { region, reason: reason.unwrap_or(Reason::Unspecified), at })
}

pub(crate) fn read_multi_region(record: proto::MultiRegionRecord) -> Option<MultiRegion> {
    Some(MultiRegion {
        primary: record.primary_region.parse().ok()?,
        replicas: record.replicas.iter().map(read_replica).collect::<Option<_>>()?,
        revision: record.revision.map_or(Revision::FIRST, read_revision),
        since: record.since.map(read_revision),
        spreads: record.spreads.map(read_revision),
        successor: match record.successor.as_str() {
            "" => None,
            region => Some(region.parse().ok()?),
        },
        family: FamilySecret::read(&record.family)?,
        given_up: match &record.given_up {
            Some(given_up) => Some(Box::new(read_given_up(given_up)?)),
            None => None,
        },
        refused: record.refused.iter().map(read_refused).collect::<Option<_>>()?,
    })
}
