//! Records when each access key and each role was last used.

use std::sync::Arc;

use keystead_types::UnixMillis;

use crate::proto;

/// The last known request that was signed with an access key, or made in a session of a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityUse {
    /// The access key's id, or the role's unique id.
    pub id: Arc<str>,
    pub used_at: UnixMillis,
    /// The service that received the request, such as `kms`.
    pub service: Arc<str>,
}

impl IdentityUse {
    pub fn to_record(&self) -> proto::IdentityUseRecord {
        let (id, service) = (self.id.to_string(), self.service.to_string());
        proto::IdentityUseRecord { id, at_ms: self.used_at.0, service }
    }

    pub(crate) fn from_record(record: &proto::IdentityUseRecord) -> Self {
        let (id, service) = (record.id.as_str().into(), record.service.as_str().into());
        Self { id, used_at: UnixMillis(record.at_ms), service }
    }
}
