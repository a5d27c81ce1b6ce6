//! Converts a Region's errors to a gRPC status.

use std::fmt::Display;

use tonic::Status;

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
pub(super) fn failed_precondition(error: impl Display) -> Status {
    Status::failed_precondition(error.to_string())
}

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
pub(super) fn internal(error: impl Display) -> Status {
    Status::internal(error.to_string())
}
