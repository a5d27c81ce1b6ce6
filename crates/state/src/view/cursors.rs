//! The stream positions that Regions exchange. A Region detects its own rollback from them.

use keystead_types::Region;

use crate::model::{RegionStream, generation, read_optional_id};
use crate::proto::StreamCursors;
use crate::view::View;

/// The stream positions that a peer reported: a validated [`StreamCursors`].
pub(crate) struct Cursors {
    pub(crate) outgoing: [u8; 16],
    pub(crate) confirmed: u64,
    pub(crate) confirmed_tag: u64,
    pub(crate) incoming: Option<[u8; 16]>,
    pub(crate) received: u64,
    pub(crate) received_tag: u64,
    pub(crate) sync_request: Option<[u8; 16]>,
}

impl Cursors {
    /// Validates a peer's stream positions. Returns `None` if they are malformed.
    pub(crate) fn read(cursors: &StreamCursors) -> Option<Self> {
        let outgoing = cursors.outgoing.as_slice().try_into().ok()?;
        let incoming = read_optional_id(&cursors.incoming)?;
        // Generations and sequence numbers are counters, so a huge value cannot be genuine.
        let is_count = |name: &[u8; 16]| generation(name) < u64::MAX / 2;
        let is_sane = cursors.confirmed.max(cursors.received) < u64::MAX / 2;
        if !is_sane || !is_count(&outgoing) || !incoming.as_ref().is_none_or(is_count) {
            return None;
        }
        Some(Self {
            outgoing,
            confirmed: cursors.confirmed,
            confirmed_tag: cursors.confirmed_tag,
            incoming,
            received: cursors.received,
            received_tag: cursors.received_tag,
            sync_request: read_optional_id(&cursors.wanted)?,
        })
    }

    /// Returns whether the peer has requested a full sync that this Region has not sent yet.
    pub(crate) fn needs_full_sync(&self, stream: &RegionStream) -> bool {
        self.sync_request.is_some() && stream.answered != self.sync_request
    }
}

impl View {
    /// Returns this Region's stream positions for a peer.
    pub fn stream_cursors(&self, region: &Region) -> Option<StreamCursors> {
        let stream = self.region_stream(region)?;
        let id = |id: Option<[u8; 16]>| id.map(Vec::from).unwrap_or_default();
        Some(StreamCursors {
            outgoing: stream.outgoing.to_vec(),
            confirmed: self.last_confirmed(region),
            confirmed_tag: stream.confirmed_tag,
            incoming: id(stream.incoming),
            received: stream.received,
            received_tag: stream.received_tag,
            wanted: id(stream.sync_request),
        })
    }

    /// Returns whether the peer's positions show that this Region was rolled back, or that the peer
    /// needs a full sync. Also returns `true` for malformed positions, for `apply` to reject.
    pub fn needs_resync(&self, region: &Region, peer: &StreamCursors) -> bool {
        let read = Cursors::read(peer).zip(self.region_stream(region));
        read.is_none_or(|(peer, stream)| {
            self.is_rolled_back(region, &peer) || peer.needs_full_sync(stream)
        })
    }

    /// Returns whether the peer has a message or a confirmation that this Region has no record of.
    pub(crate) fn is_rolled_back(&self, region: &Region, peer: &Cursors) -> bool {
        let Some(stream) = self.region_stream(region) else { return false };
        let has_got_more = match peer.incoming {
            Some(name) if name == stream.outgoing => {
                let tag = self.sent_tag(region, stream, peer.received);
                peer.received > stream.sent || tag.is_some_and(|tag| tag != peer.received_tag)
            }
            Some(name) => generation(&name) >= generation(&stream.outgoing),
            None => false,
        };
        let has_sent_more = match stream.incoming {
            Some(name) if name == peer.outgoing => peer.confirmed > stream.received,
            other => {
                let newest = other.as_ref().map_or(0, generation);
                peer.confirmed > 0 && generation(&peer.outgoing) >= newest
            }
        };
        has_got_more || has_sent_more
    }

    /// Returns the tag of an outgoing message, if it is still known.
    fn sent_tag(&self, region: &Region, stream: &RegionStream, sequence: u64) -> Option<u64> {
        if sequence == self.last_confirmed(region) {
            return Some(stream.confirmed_tag);
        }
        let message = self.regions.outbox.get(&(region.clone(), sequence))?;
        Some(message.tag)
    }
}
