//! The positions in the two message streams between this Region and a peer. If the peer reports
//! positions that this Region has no record of, this Region was rolled back.

use keystead_types::Region;

use crate::model::{PeerStreams, parse_optional_id, stream_generation};
use crate::proto::StreamCursors;
use crate::view::View;

/// A validated [`StreamCursors`] from a peer. The fields are from the peer's point of view.
pub(crate) struct PeerCursors {
    pub(crate) outgoing_stream_id: [u8; 16],
    pub(crate) confirmed_sequence: u64,
    pub(crate) confirmed_tag: u64,
    pub(crate) incoming_stream_id: Option<[u8; 16]>,
    pub(crate) received_sequence: u64,
    pub(crate) received_tag: u64,
    pub(crate) sync_request: Option<[u8; 16]>,
}

impl PeerCursors {
    /// Returns `None` if the positions are malformed.
    pub(crate) fn from_proto(cursors: &StreamCursors) -> Option<Self> {
        let outgoing = cursors.outgoing.as_slice().try_into().ok()?;
        let incoming = parse_optional_id(&cursors.incoming)?;
        // Generations and sequence numbers are counters, so a huge value cannot be genuine.
        let is_count = |name: &[u8; 16]| stream_generation(name) < u64::MAX / 2;
        let is_sane = cursors.confirmed.max(cursors.received) < u64::MAX / 2;
        if !is_sane || !is_count(&outgoing) || !incoming.as_ref().is_none_or(is_count) {
            return None;
        }
        Some(Self {
            outgoing_stream_id: outgoing,
            confirmed_sequence: cursors.confirmed,
            confirmed_tag: cursors.confirmed_tag,
            incoming_stream_id: incoming,
            received_sequence: cursors.received,
            received_tag: cursors.received_tag,
            sync_request: parse_optional_id(&cursors.wanted)?,
        })
    }

    /// Returns whether the peer has requested a full sync that this Region has not sent yet.
    pub(crate) fn needs_full_sync(&self, stream: &PeerStreams) -> bool {
        self.sync_request.is_some() && stream.answered_sync_request != self.sync_request
    }
}

impl View {
    /// Returns the stream positions that this Region reports to the peer `region`.
    pub fn stream_cursors(&self, region: &Region) -> Option<StreamCursors> {
        let stream = self.region_stream(region)?;
        let id = |id: Option<[u8; 16]>| id.map(Vec::from).unwrap_or_default();
        Some(StreamCursors {
            outgoing: stream.outgoing_stream_id.to_vec(),
            confirmed: self.last_confirmed_sequence(region),
            confirmed_tag: stream.confirmed_tag,
            incoming: id(stream.incoming_stream_id),
            received: stream.received_sequence,
            received_tag: stream.received_tag,
            wanted: id(stream.sync_request),
        })
    }

    /// Returns whether the peer's positions show that this Region was rolled back, or that the peer
    /// needs a full sync. Malformed positions also return `true`, so that `apply` rejects them.
    pub fn needs_resync(&self, region: &Region, peer: &StreamCursors) -> bool {
        let read = PeerCursors::from_proto(peer).zip(self.region_stream(region));
        read.is_none_or(|(peer, stream)| {
            self.is_rolled_back(region, &peer) || peer.needs_full_sync(stream)
        })
    }

    /// Returns whether the peer has a message or a confirmation that this Region has no record of.
    pub(crate) fn is_rolled_back(&self, region: &Region, peer: &PeerCursors) -> bool {
        let Some(stream) = self.region_stream(region) else { return false };
        let has_got_more = match peer.incoming_stream_id {
            Some(name) if name == stream.outgoing_stream_id => {
                let tag = self.sent_tag(region, stream, peer.received_sequence);
                peer.received_sequence > stream.sent_sequence
                    || tag.is_some_and(|tag| tag != peer.received_tag)
            }
            Some(name) => stream_generation(&name) >= stream_generation(&stream.outgoing_stream_id),
            None => false,
        };
        let has_sent_more = match stream.incoming_stream_id {
            Some(name) if name == peer.outgoing_stream_id => {
                peer.confirmed_sequence > stream.received_sequence
            }
            other => {
                let newest = other.as_ref().map_or(0, stream_generation);
                peer.confirmed_sequence > 0 && stream_generation(&peer.outgoing_stream_id) >= newest
            }
        };
        has_got_more || has_sent_more
    }

    /// Returns the command tag of the outgoing message `sequence`, if the tag is still stored.
    fn sent_tag(&self, region: &Region, stream: &PeerStreams, sequence: u64) -> Option<u64> {
        if sequence == self.last_confirmed_sequence(region) {
            return Some(stream.confirmed_tag);
        }
        let message = self.regions.outbox.get(&(region.clone(), sequence))?;
        Some(message.tag)
    }
}
