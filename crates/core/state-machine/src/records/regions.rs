//! Converts the state about peer Regions to and from records: this Region's signing keys, its
//! peers, the positions of the message streams, and the messages waiting to be sent.

use keystead_types::{Region, UnixMillis};
use prost::Message;

use crate::model::{PeerStreams, RegionIdentity, RegionPeer, parse_optional_id};
use crate::proto::{self, RegionMessage};
use crate::records::read_cluster_id;

pub(crate) fn encode_identity(identity: &RegionIdentity) -> Vec<u8> {
    proto::RegionIdentityRecord {
        public: identity.public_keys.clone(),
        sealed_private: identity.encrypted_private_keys.clone(),
        created_ms: identity.created.0,
    }
    .encode_to_vec()
}

pub(crate) fn encode_peer(peer: &RegionPeer) -> Vec<u8> {
    proto::RegionPeerRecord {
        region: peer.region.to_string(),
        cluster_id: peer.cluster.bytes().to_vec(),
        identity: peer.public_keys.clone(),
        authority: peer.ca_certificate.clone(),
        endpoints: peer.endpoints.clone(),
        member_endpoints: peer.member_endpoints.clone(),
        added_ms: peer.connected_at.0,
    }
    .encode_to_vec()
}

pub(crate) fn read_peer(record: proto::RegionPeerRecord) -> Option<RegionPeer> {
    Some(RegionPeer {
        region: record.region.parse().ok()?,
        cluster: read_cluster_id(&record.cluster_id)?,
        public_keys: record.identity,
        ca_certificate: record.authority,
        endpoints: record.endpoints,
        member_endpoints: record.member_endpoints,
        connected_at: UnixMillis(record.added_ms),
    })
}

pub(crate) fn encode_stream(region: &Region, stream: &PeerStreams) -> Vec<u8> {
    proto::RegionStreamRecord {
        region: region.to_string(),
        outgoing: stream.outgoing_stream_id.to_vec(),
        sent: stream.sent_sequence,
        incoming: stream.incoming_stream_id.map(|name| name.to_vec()).unwrap_or_default(),
        received: stream.received_sequence,
        wanted: stream.sync_request.map(|id| id.to_vec()).unwrap_or_default(),
        answered: stream.answered_sync_request.map(|id| id.to_vec()).unwrap_or_default(),
        confirmed_tag: stream.confirmed_tag,
        received_tag: stream.received_tag,
        joining: stream.is_initial_sync,
    }
    .encode_to_vec()
}

pub(crate) fn encode_outgoing_message(
    region: &Region,
    sequence: u64,
    message: &RegionMessage,
) -> Vec<u8> {
    let message = Some(message.clone());
    proto::OutgoingRecord { region: region.to_string(), sequence, message }.encode_to_vec()
}

pub(crate) fn read_identity(record: proto::RegionIdentityRecord) -> RegionIdentity {
    RegionIdentity {
        public_keys: record.public,
        encrypted_private_keys: record.sealed_private,
        created: UnixMillis(record.created_ms),
    }
}

pub(crate) fn read_stream(record: &proto::RegionStreamRecord) -> Option<(Region, PeerStreams)> {
    let stream = PeerStreams {
        outgoing_stream_id: record.outgoing.as_slice().try_into().ok()?,
        sent_sequence: record.sent,
        incoming_stream_id: parse_optional_id(&record.incoming)?,
        received_sequence: record.received,
        sync_request: parse_optional_id(&record.wanted)?,
        answered_sync_request: parse_optional_id(&record.answered)?,
        confirmed_tag: record.confirmed_tag,
        received_tag: record.received_tag,
        is_initial_sync: record.joining,
    };
    Some((record.region.parse().ok()?, stream))
}
