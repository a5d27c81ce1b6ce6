//! Transfers a snapshot as a stream of messages: first its metadata, then its bytes.

use std::io::{self, Read, Write};

use bytes::Bytes;
use futures::{Stream, StreamExt, future, stream};
use keystead_background::spawn_blocking;
use tonic::{Status, Streaming};

use super::{convert, proto};
use crate::machine::verify_digest;
use crate::proto_codec::ProtoCodec;
use crate::snapshot_data::{IncomingSnapshot, SnapshotData};
use crate::traits::PeerSnapshot;
use crate::types::{LogId, SnapshotMeta, StoredMembership};

const CHUNK_BYTES: usize = 256 << 10;

/// Streams a snapshot as messages. `vote` is the encoded vote of the sending leader.
pub(super) fn snapshot_messages(
    vote: Bytes,
    snapshot: PeerSnapshot,
) -> impl Stream<Item = proto::SnapshotPart> + Send + 'static {
    let begin = proto::SnapshotBegin {
        vote,
        last: snapshot.meta.last_log_id.as_ref().map(convert::to_bytes),
        membership: convert::to_bytes(&snapshot.meta.last_membership),
    };
    stream::once(future::ready(to_message(proto::snapshot_part::Part::Begin(begin))))
        .chain(data_messages(snapshot.snapshot))
}

fn to_message(part: proto::snapshot_part::Part) -> proto::SnapshotPart {
    proto::SnapshotPart { part: Some(part) }
}

/// Streams the bytes of a snapshot. A read error ends the stream early. The receiver notices that,
/// because the snapshot's trailer is missing.
fn data_messages(data: SnapshotData) -> impl Stream<Item = proto::SnapshotPart> + Send + 'static {
    stream::unfold(data.reader(), |mut reader| async move {
        let read = spawn_blocking(move || {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            let taken = reader.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk);
            (taken.map(|_| chunk), reader)
        });
        match read.await.ok()? {
            (Ok(chunk), _) if chunk.is_empty() => None,
            (Ok(chunk), reader) => {
                Some((to_message(proto::snapshot_part::Part::Data(chunk.into())), reader))
            }
            (Err(error), _) => {
                tracing::error!(%error, "a snapshot cannot be read");
                None
            }
        }
    })
}

/// Reads the first message: the encoded vote and the snapshot's metadata.
pub(super) async fn read_header(
    parts: &mut Streaming<proto::SnapshotPart>,
) -> Result<(Bytes, SnapshotMeta), Status> {
    let first = parts.message().await?.and_then(|part| part.part);
    let Some(proto::snapshot_part::Part::Begin(begin)) = first else {
        return Err(invalid_argument(convert::malformed("a snapshot does not begin")));
    };
    let read = || {
        let last = begin.last.map(|bytes| LogId::decode(bytes, "log id of a peer")).transpose()?;
        let membership = StoredMembership::decode(begin.membership, "membership of a peer")?;
        Ok((begin.vote, SnapshotMeta { last_log_id: last, last_membership: membership }))
    };
    read().map_err(invalid_argument)
}

/// Receives the data messages of a snapshot, and verifies its digest.
pub(super) async fn receive(
    mut parts: Streaming<proto::SnapshotPart>,
    mut incoming: IncomingSnapshot,
) -> Result<SnapshotData, Status> {
    let failed =
        |error: io::Error| Status::internal(format!("the receiver cannot store it: {error}"));
    while let Some(part) = parts.message().await? {
        let Some(proto::snapshot_part::Part::Data(data)) = part.part else {
            return Err(invalid_argument(convert::malformed("a snapshot begins twice")));
        };
        let written = spawn_blocking(move || incoming.write_all(&data).map(|()| incoming));
        let written = written.await.map_err(|error| Status::internal(error.to_string()))?;
        incoming = written.map_err(failed)?;
    }
    let data = incoming.into_data().map_err(failed)?;
    // Verify now: otherwise damage on the leader's disk would fail the installation and stop this
    // node.
    let checking = spawn_blocking(move || verify_digest(&data).map(|()| data));
    let checked = checking.await.map_err(|error| Status::internal(error.to_string()))?;
    checked.map_err(|error| Status::data_loss(error.to_string()))
}

fn invalid_argument(error: io::Error) -> Status {
    Status::invalid_argument(error.to_string())
}
