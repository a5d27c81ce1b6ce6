//! Converts a Region's errors to a gRPC status.

use std::fmt::Display;

use keystead_lifecycle::cluster::IdentityFileError;
use keystead_lifecycle::seals::SealChangeError;
use keystead_region::error::RegionError;
use tonic::Status;

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
pub(crate) fn failed_precondition(error: impl Display) -> Status {
    Status::failed_precondition(error.to_string())
}

#[allow(clippy::needless_pass_by_value, reason = "for map_err")]
pub(crate) fn internal(error: impl Display) -> Status {
    Status::internal(error.to_string())
}

/// Returns the status of a failed change. The code `Unknown` says that it may have been made.
pub(crate) fn change_failed(error: RegionError) -> Status {
    if error.may_take_effect() {
        Status::unknown(error.to_string())
    } else {
        failed_precondition(error)
    }
}

/// Like [`change_failed`], for a change that creates an access key. `advice` says how to replace a
/// key whose secret was not shown.
pub(crate) fn key_creation_failed(error: RegionError, advice: &str) -> Status {
    if error.may_take_effect() {
        Status::unknown(format!("{error} {advice}"))
    } else {
        failed_precondition(error)
    }
}

pub(crate) fn seal_change_failed(error: SealChangeError) -> Status {
    match error {
        SealChangeError::Region(error) => change_failed(error),
        SealChangeError::OutcomeUnknown(_) => Status::unknown(error.to_string()),
        error => failed_precondition(error),
    }
}

pub(crate) fn ca_rotation_failed(error: IdentityFileError) -> Status {
    match error {
        IdentityFileError::StoreCa(cause) if cause.may_take_effect() => change_failed(*cause),
        error => internal(error),
    }
}
