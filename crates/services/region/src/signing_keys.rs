//! Caches the SigV4 signing keys of access keys.

use std::sync::Arc;

use keystead_api::{Error, messages};
use keystead_sigv4::SigningKey;
use keystead_state_machine::AccessKey;
use keystead_types::AccessKeyId;
use quick_cache::Equivalent;
use quick_cache::sync::Cache;
use zeroize::Zeroizing;

/// The capacity of the cache. There is one signing key per access key, day and service.
const CAPACITY: usize = 10_000;

pub struct SigningKeys(Cache<SigningKeyId, Arc<SigningKey>>);

/// Identifies a signing key in the cache. `version` changes with the access key's secret.
#[derive(Clone, Hash, PartialEq, Eq)]
struct SigningKeyId<Text = Box<str>> {
    access_key_id: AccessKeyId,
    version: u64,
    date: Text,
    region: Text,
    service: Text,
}

/// Allows lookups with borrowed strings, which saves allocations on every request.
impl Equivalent<SigningKeyId> for SigningKeyId<&str> {
    fn equivalent(&self, owned: &SigningKeyId) -> bool {
        (&self.access_key_id, self.version) == (&owned.access_key_id, owned.version)
            && [self.date, self.region, self.service]
                == [&*owned.date, &*owned.region, &*owned.service]
    }
}

impl From<&SigningKeyId<&str>> for SigningKeyId {
    fn from(id: &SigningKeyId<&str>) -> Self {
        Self {
            access_key_id: id.access_key_id.clone(),
            version: id.version,
            date: id.date.into(),
            region: id.region.into(),
            service: id.service.into(),
        }
    }
}

impl SigningKeys {
    pub(crate) fn new() -> Self {
        Self(Cache::new(CAPACITY))
    }

    /// Returns the signing key for one day, Region and service. Calls `secret` on a cache miss.
    pub fn get(
        &self,
        credential: &AccessKey,
        [date, region, service]: [&str; 3],
        secret: impl FnOnce() -> Result<Zeroizing<Vec<u8>>, Error>,
    ) -> Result<Arc<SigningKey>, Error> {
        let (access_key_id, version) = (credential.id.clone(), credential.version);
        let id = SigningKeyId { access_key_id, version, date, region, service };
        if let Some(known) = self.0.get(&id) {
            return Ok(known);
        }
        self.0.get_or_insert_with(&SigningKeyId::from(&id), || {
            let secret = secret()?;
            let secret = std::str::from_utf8(&secret).map_err(|_| messages::internal())?;
            Ok(Arc::new(SigningKey::derive(secret, date, region, service)))
        })
    }
}
