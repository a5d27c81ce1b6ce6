//! The resource quotas and request quotas of accounts.

use keystead_policy::MAX_KEY_POLICY_BYTES;

use crate::throttle::RequestQuotas;

/// The quotas of a Region, from this node's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quotas {
    /// Limits on the resources in the replicated state.
    pub resources: keystead_state_machine::Quotas,
    /// The maximum size of a key policy in bytes. The node that receives the request enforces it,
    /// because the check does not depend on the replicated state.
    pub max_policy_bytes: usize,
    /// How many stored keys a KMS key may have. The node that receives the request enforces it.
    pub stored_keys_per_key: usize,
    /// Requests per second.
    pub requests: RequestQuotas,
}

impl Default for Quotas {
    fn default() -> Self {
        Self {
            resources: keystead_state_machine::Quotas::default(),
            max_policy_bytes: MAX_KEY_POLICY_BYTES,
            stored_keys_per_key: 100_000,
            requests: RequestQuotas::default(),
        }
    }
}
