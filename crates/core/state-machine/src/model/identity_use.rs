//! Records when each stored credential and each role was last used.

use std::sync::Arc;

use keystead_types::{UnixMillis, lower_hex};
use prost::Message;

use crate::proto;
use crate::rows::name_hash;

/// The last known request that was made with a stored credential, or in a session of a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityUse {
    /// The `Credential::use_id`, or the role's unique id.
    pub id: Arc<str>,
    pub used_at: UnixMillis,
    /// The service that received the request, such as `kms`.
    pub service: Arc<str>,
    /// The certificate that was used, while the state lacks it.
    pub certificate: Option<Arc<proto::CertificateRecord>>,
    /// The person who has signed in, if this use is a sign-in.
    pub sign_in: Option<Arc<proto::PersonRecord>>,
}

impl IdentityUse {
    pub fn new(id: Arc<str>, used_at: UnixMillis, service: Arc<str>) -> Self {
        Self { id, used_at, service, certificate: None, sign_in: None }
    }

    /// Each person, name and role has an id of its own, so that a report loses none of them.
    pub fn of_sign_in(sign_in: proto::PersonRecord, time: UnixMillis) -> Self {
        let id = lower_hex(&name_hash(&sign_in.encode_to_vec()));
        Self { sign_in: Some(Arc::new(sign_in)), ..Self::new(id.into(), time, Arc::default()) }
    }

    pub fn to_record(&self) -> proto::IdentityUseRecord {
        proto::IdentityUseRecord {
            id: self.id.to_string(),
            at_ms: self.used_at.0,
            service: self.service.to_string(),
            certificate: self.certificate.as_deref().cloned(),
            sign_in: self.sign_in.as_deref().cloned(),
        }
    }

    /// The state keeps a certificate and a person in records of their own.
    pub(crate) fn from_record(record: &proto::IdentityUseRecord) -> Self {
        let service = record.service.as_str().into();
        Self::new(record.id.as_str().into(), UnixMillis(record.at_ms), service)
    }
}
