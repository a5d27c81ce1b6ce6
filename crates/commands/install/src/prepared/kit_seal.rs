//! Identifies the seal file of a recovery kit, without its secret.

use keystead_crypto::seal::WrappedRootKey;
use keystead_types::UnixMillis;
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
pub struct KitSeal {
    pub id: String,
    /// When `--replace seal-file` generated it. Any other seal file has been in use.
    pub generated_ms: Option<u64>,
}

impl KitSeal {
    pub fn opens(&self, roots: &[WrappedRootKey]) -> bool {
        roots.iter().any(|root| root.seal_id == self.id)
    }

    /// A state that lacks this seal may have removed it, unless the seal is newer than that state.
    pub fn may_be_removed(&self, roots: &[WrappedRootKey], state_time: UnixMillis) -> bool {
        !self.opens(roots) && self.generated_ms.is_none_or(|generated| generated <= state_time.0)
    }
}
