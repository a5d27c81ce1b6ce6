//! Converts peers, streams and outgoing messages to and from their stored records.

use keystead_types::{Region, UnixMillis};
use prost::Message;

use crate::model::{RegionIdentity, RegionPeer, RegionStream, read_optional_id};
use crate::proto::{self, RegionMessage};
use crate::records::read_cluster_id;

pub(crate) fn identity(identity: &RegionIdentity) -> Vec<u8> {
    proto::RegionIdentityRecord {
        public: identity.public.clone(),
        sealed_private: identity.sealed_private.clone(),
        created_ms: identity.created.0,
    }
    .encode_to_vec()
}

pub(crate) fn peer(peer: &RegionPeer) -> Vec<u8> {
    proto::RegionPeerRecord {
        region: peer.region.to_string(),
        cluster_id: peer.cluster.bytes().to_vec(),
        identity: peer.identity.clone(),
        authority: peer.authority.clone(),
        endpoints: peer.endpoints.clone(),
        added_ms: peer.added.0,
    }
    .encode_to_vec()
}

pub(crate) fn read_peer(record: proto::RegionPeerRecord) -> Option<RegionPeer> {
    Some(RegionPeer {
        region: record.region.parse().ok()?,
        cluster: read_cluster_id(&record.cluster_id)?,
        identity: record.identity,
        authority: record.authority,
        endpoints: record.endpoints,
        added: UnixMillis(record.added_ms),
    })
}

pub(crate) fn stream(region: &Region, stream: &RegionStream) -> Vec<u8> {
    proto::RegionStreamRecord {
        region: region.to_string(),
        outgoing: stream.outgoing.to_vec(),
        sent: stream.sent,
        incoming: stream.incoming.map(|name| name.to_vec()).unwrap_or_default(),
        received: stream.received,
        wanted: stream.sync_request.map(|id| id.to_vec()).unwrap_or_default(),
        answered: stream.answered.map(|id| id.to_vec()).unwrap_or_default(),
        confirmed_tag: stream.confirmed_tag,
        received_tag: stream.received_tag,
        joining: stream.joining,
    }
    .encode_to_vec()
}

pub(crate) fn outgoing(region: &Region, sequence: u64, message: &RegionMessage) -> Vec<u8> {
    let message = Some(message.clone());
    proto::OutgoingRecord { region: region.to_string(), sequence, message }.encode_to_vec()
}

pub(crate) fn read_identity(record: proto::RegionIdentityRecord) -> RegionIdentity {
    RegionIdentity {
        public: record.public,
        sealed_private: record.sealed_private,
        created: UnixMillis(record.created_ms),
    }
}

pub(crate) fn read_stream(record: &proto::RegionStreamRecord) -> Option<(Region, RegionStream)> {
    let stream = RegionStream {
        outgoing: record.outgoing.as_slice().try_into().ok()?,
        sent: record.sent,
        incoming: read_optional_id(&record.incoming)?,
        received: record.received,
        sync_request: read_optional_id(&record.wanted)?,
        answered: read_optional_id(&record.answered)?,
        confirmed_tag: record.confirmed_tag,
        received_tag: record.received_tag,
        joining: record.joining,
    };
    Some((record.region.parse().ok()?, stream))
}
