//! Helpers for the operations on asymmetric keys and HMAC keys.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use keystead_api::{Error, ErrorCode, messages};
use keystead_crypto::OperationError;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::spec::{self, Spec};
use keystead_state_machine::Key;

use super::key_version::{self, Purpose};
use super::{Call, DeferredResult, require_valid};

/// Parses the name of an API enum value. The decoder has already rejected unknown names.
pub(super) fn parse_enum<T: FromStr>(name: &str) -> Result<T, Error> {
    name.parse().map_err(|_| messages::internal())
}

/// Returns `algorithm` if the key's spec supports it. `find` looks the algorithm up in a spec.
pub(super) fn supported_algorithm<A: Copy + Display, T>(
    key: &Key,
    algorithm: &DeferredResult<A>,
    find: fn(&Spec, A) -> Option<T>,
) -> Result<A, Error> {
    let algorithm = *require_valid(algorithm)?;
    match find(spec::lookup(key.spec), algorithm) {
        Some(_) => Ok(algorithm),
        None => Err(messages::algorithm_incompatible(algorithm, key.spec)),
    }
}

/// Returns the current material, unless the transit API asks for a version.
pub(super) fn current_material(call: &Call<'_>, key: &Key) -> Result<Arc<KeyMaterial>, Error> {
    key_version::material(call, key, Purpose::Check)
}

/// Calls `work` with the key's current material, on a separate thread pool if the key spec is slow.
pub(super) async fn with_material<T: Send + 'static>(
    call: &Call<'_>,
    key: &Key,
    work: impl FnOnce(&KeyMaterial) -> Result<T, OperationError> + Send + 'static,
) -> Result<T, Error> {
    let material = key_version::material(call, key, Purpose::Produce)?;
    let result = if spec::lookup(key.spec).is_slow {
        call.kms.private_key_pool.run(call.account(), move || work(&material)).await?
    } else {
        work(&material)
    };
    result.map_err(to_api_error)
}

/// Converts a cryptographic error. Earlier checks reject unsupported algorithms and wrong lengths,
/// so here those are internal errors.
pub(super) fn to_api_error(error: OperationError) -> Error {
    match error {
        OperationError::InvalidSignature => {
            Error::without_message(ErrorCode::KMSInvalidSignatureException)
        }
        OperationError::InvalidMac => Error::without_message(ErrorCode::KMSInvalidMacException),
        OperationError::InvalidCiphertext => {
            Error::without_message(ErrorCode::InvalidCiphertextException)
        }
        OperationError::InvalidPublicKey => Error::without_message(ErrorCode::ValidationException)
            .with_fallback_message("The public key is not a point on the curve of this key."),
        OperationError::Unsupported | OperationError::InvalidLength | OperationError::Crypto(_) => {
            tracing::error!(%error, "a key that fits could not be used");
            messages::internal()
        }
    }
}
