//! Stores the first result of each request, so that a retry is not executed twice.

use prost::Message;

use crate::limits::MAX_REQUEST_RESULTS;
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{Command, Outcome};
use crate::request_results::RequestResult;
use crate::transition::Transition;

/// Stores a result. `Stale` is not stored, because the proposer authorises again and retries.
pub(super) fn store_result(next: &mut Transition<'_>, command: &Command, outcome: &Outcome) {
    let Some(id) = request_id(command) else { return };
    if matches!(outcome.result, Some(OutcomeResult::Stale(_))) {
        return;
    }
    let (at, index) = (next.view.clock, next.index());
    next.put_request_result(&RequestResult {
        id,
        executed_at: at,
        index,
        outcome: outcome.encode_to_vec(),
    });
}

/// Removes the oldest chunk if all its results have expired, or if the state has too many results.
/// Removing one chunk per command is fast, and it suffices, as a command adds at most one result.
pub(super) fn prune_expired(next: &mut Transition<'_>) {
    let Some((&number, chunk)) = next.view.request_chunks.first() else { return };
    let newest = chunk.newest_time();
    if next.view.is_result_expired(newest)
        || next.view.request_log_indexes.len() >= MAX_REQUEST_RESULTS
    {
        next.remove_request_chunk(number);
    }
}

/// Returns the first 8 bytes of the request id. They identify the command in key revisions and in
/// messages to peers. Returns 0 if there is no request id: such commands initiate no messages.
pub(super) fn short_request_id(command: &Command) -> u64 {
    command.request_id.first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

pub(super) fn request_id(command: &Command) -> Option<[u8; 32]> {
    command.request_id.as_slice().try_into().ok()
}
