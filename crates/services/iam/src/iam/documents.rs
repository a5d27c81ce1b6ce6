//! Validation of the policy documents in requests.

use keystead_api::query::{Fault, messages};
use keystead_policy::{Document, Kind, MAX_TRUST_POLICY_BYTES};
use keystead_state_machine::limits::MAX_MANAGED_POLICY_CHARS;
use keystead_state_machine::policy_size;

pub fn validate_identity_policy(text: &str) -> Result<String, Fault> {
    validate(Kind::Identity, text)
}

/// Validates a trust policy. The state machine checks the principals that it names.
///
/// # Errors
/// `MalformedPolicyDocument`, with the location of the error, or `LimitExceeded`.
pub fn validate_trust_policy(text: &str) -> Result<String, Fault> {
    if policy_size(text) > MAX_TRUST_POLICY_BYTES {
        return Err(messages::quota_exceeded("ACLSizePerRole", MAX_TRUST_POLICY_BYTES));
    }
    validate(Kind::Trust, text)
}

fn validate(kind: Kind, text: &str) -> Result<String, Fault> {
    match Document::parse(kind, text).and_then(|document| document.check_new()) {
        Ok(()) => Ok(text.to_owned()),
        Err(error) => Err(messages::malformed_policy(error)),
    }
}

/// Validates an identity policy and checks the size limit of managed policies.
///
/// # Errors
/// `MalformedPolicyDocument` or `LimitExceeded`.
pub fn validate_managed_policy(text: &str) -> Result<String, Fault> {
    if policy_size(text) > MAX_MANAGED_POLICY_CHARS {
        return Err(messages::quota_exceeded("PolicySize", MAX_MANAGED_POLICY_CHARS));
    }
    validate_identity_policy(text)
}
