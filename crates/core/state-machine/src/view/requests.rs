//! Looks up the result of a request's first execution, so that a retry is not executed again.

use keystead_types::UnixMillis;
use prost::Message;

use super::View;
use crate::limits::REQUEST_RESULT_RETENTION_MS;
use crate::proto::Outcome;
use crate::proto::outcome::Result as OutcomeResult;
use crate::request_results::{RequestResult, chunk_number};

impl View {
    /// Returns whether a request was executed within the retention time and its result was `Done`.
    pub fn is_request_done(&self, request: &[u8; 32]) -> bool {
        matches!(self.first_result(request), Some(OutcomeResult::Done(_)))
    }

    /// Returns the result of a request's first execution, unless the retention time has passed.
    pub fn first_result(&self, request: &[u8; 32]) -> Option<OutcomeResult> {
        self.first_outcome(request)?.result
    }

    pub(crate) fn first_outcome(&self, request: &[u8; 32]) -> Option<Outcome> {
        let remembered = self.stored_result(request)?;
        // Results are removed in chunks, so an expired result may still be stored.
        if self.is_result_expired(remembered.executed_at) {
            return None;
        }
        // Decoding should not fail; treat a result that does not decode as expired.
        Outcome::decode(remembered.outcome.as_slice()).ok()
    }

    /// Returns the stored result of a request, even if it has expired.
    fn stored_result(&self, id: &[u8; 32]) -> Option<RequestResult> {
        let index = *self.request_log_indexes.get(id)?;
        let chunk = self.request_chunks.get(&chunk_number(index))?;
        chunk.results().find(|request| request.index == index)
    }

    pub(crate) fn is_result_expired(&self, at: UnixMillis) -> bool {
        at.plus(REQUEST_RESULT_RETENTION_MS) < self.clock
    }
}
