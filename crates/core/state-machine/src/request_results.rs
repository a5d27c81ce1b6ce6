//! Stores the results of commands, to answer retries. The results of consecutive log entries form a
//! chunk. A chunk is one row on disk, so commands that are applied together share one write.

use keystead_types::UnixMillis;
use prost::Message;

use crate::proto::{RequestChunkRecord, RequestRecord};

/// The number of consecutive log entries per chunk. Larger chunks make a single command write more;
/// smaller chunks mean more rows to read at start.
const ENTRIES_PER_CHUNK: u64 = 64;

pub(crate) fn chunk_number(index: u64) -> u64 {
    index / ENTRIES_PER_CHUNK
}

/// The result of a request's first execution, which is returned for retries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RequestResult {
    pub(crate) id: [u8; 32],
    pub(crate) executed_at: UnixMillis,
    pub(crate) index: u64,
    pub(crate) outcome: Vec<u8>,
}

/// The results of one chunk of the log. They stay encoded, as writes far outnumber reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ResultChunk {
    newest_time: UnixMillis,
    record: Vec<u8>,
}

impl ResultChunk {
    /// Parses chunk `number`. Returns `None` if it is malformed or has a result of another chunk.
    pub(crate) fn decode(number: u64, record: &[u8]) -> Option<Self> {
        let RequestChunkRecord { requests } = RequestChunkRecord::decode(record).ok()?;
        let mut newest_time = UnixMillis::default();
        for request in requests {
            let request = RequestResult::from_record(request)?;
            if chunk_number(request.index) != number {
                return None;
            }
            newest_time = newest_time.max(request.executed_at);
        }
        Some(Self { newest_time, record: record.to_vec() })
    }

    pub(crate) fn encoded_record(&self) -> &[u8] {
        &self.record
    }

    /// Returns when the chunk's last request was executed, by the replicated clock.
    pub(crate) fn newest_time(&self) -> UnixMillis {
        self.newest_time
    }

    /// Appends a request, which must be later than all others in the chunk. Returns its record.
    pub(crate) fn push(&mut self, request: &RequestResult) -> &[u8] {
        self.newest_time = self.newest_time.max(request.executed_at);
        let record = request.to_record();
        let length = record.encoded_len();
        // Concatenating protobuf messages concatenates their repeated fields.
        let more = RequestChunkRecord { requests: vec![record] };
        self.record.extend_from_slice(&more.encode_to_vec());
        &self.record[self.record.len() - length..]
    }

    /// Returns the chunk's requests in log order.
    pub(crate) fn results(&self) -> impl Iterator<Item = RequestResult> {
        // Decoding cannot fail: `Self::decode` validated the bytes, or `push` encoded them.
        let record = RequestChunkRecord::decode(self.encoded_record()).unwrap_or_default();
        record.requests.into_iter().filter_map(RequestResult::from_record)
    }
}

impl RequestResult {
    pub(crate) fn from_record(record: RequestRecord) -> Option<Self> {
        Some(Self {
            id: record.request_id.try_into().ok()?,
            executed_at: UnixMillis(record.at_ms),
            index: record.index,
            outcome: record.outcome,
        })
    }

    pub(crate) fn to_record(&self) -> RequestRecord {
        RequestRecord {
            request_id: self.id.to_vec(),
            at_ms: self.executed_at.0,
            index: self.index,
            outcome: self.outcome.clone(),
        }
    }
}
