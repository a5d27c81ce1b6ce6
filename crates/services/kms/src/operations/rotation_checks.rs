//! Precondition checks shared by the key rotation operations.

use keystead_api::{Error, messages};
use keystead_auth::transit_input::TRANSIT_PROTOCOL;
use keystead_state_machine::TRANSIT_VERSION;
use keystead_types::{KeySpec, Origin};

use super::Call;

/// A multi-Region key keeps AWS's limits, because each change sends all its material to its replicas.
pub(super) fn has_transit_limits(call: &Call<'_>) -> Result<bool, Error> {
    Ok(call.request.protocol == Some(TRANSIT_PROTOCOL)
        && call.view.cluster_version() >= TRANSIT_VERSION
        && call.key(0)?.multi_region.is_none())
}

pub(super) fn check_rotatable(call: &Call<'_>, operation: &str) -> Result<(), Error> {
    let key = call.key(0)?;
    if key.can_rotate() {
        return Ok(());
    }
    let arn = call.key_arn(key);
    match key.spec {
        KeySpec::SymmetricDefault => Err(messages::origin_not_valid(arn, key.origin)),
        spec => Err(messages::spec_not_valid_for_operation(arn, spec, operation)),
    }
}

/// Rejects a key that cannot be rotated automatically, such as an imported key or a replica.
pub(super) fn check_auto_rotatable(call: &Call<'_>, operation: &str) -> Result<(), Error> {
    let key = call.key(0)?;
    if key.origin != Origin::AwsKms {
        return Err(messages::origin_not_valid(call.key_arn(key), key.origin));
    }
    check_rotatable(call, operation)?;
    reject_replica(call)
}

/// Rejects a replica, because it gets its key material from the primary.
pub(super) fn reject_replica(call: &Call<'_>) -> Result<(), Error> {
    let key = call.key(0)?;
    match key.as_replica() {
        Some(_) => {
            Err(messages::replica_not_valid_for_operation(call.key_arn(key), call.operation))
        }
        None => Ok(()),
    }
}
