//! The objects and the mechanisms of the token. They come from the module's file, and never change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Context;
use cryptoki_sys::{CK_ATTRIBUTE_TYPE, CK_MECHANISM_INFO, CK_MECHANISM_TYPE, CK_OBJECT_HANDLE};
use keystead_pkcs11_file::Key;

use crate::failure::{Result, failure};
use crate::mechanism::Mechanism;
use crate::objects::Object;
use crate::sign_request::PrivateKey;
use crate::signing::Signing;

#[derive(Default)]
pub struct Token {
    objects: BTreeMap<CK_OBJECT_HANDLE, Object>,
    private_keys: BTreeMap<CK_OBJECT_HANDLE, Arc<PrivateKey>>,
    public_keys: BTreeSet<CK_OBJECT_HANDLE>,
    mechanisms: BTreeMap<CK_MECHANISM_TYPE, CK_MECHANISM_INFO>,
}

impl Token {
    pub fn new(keys: Vec<Key>) -> anyhow::Result<Self> {
        // Keys may share an issuer, and one key may be the issuer of another.
        let mut issuers = BTreeSet::from_iter(keys.iter().flat_map(Key::chain).cloned());
        for certificate in keys.iter().filter_map(|key| key.chain().first()) {
            issuers.remove(certificate);
        }
        let mut token = Self::default();
        for key in keys {
            let label = key.label().to_owned();
            token.add_key(key).with_context(|| format!("key {label}"))?;
        }
        for issuer in issuers {
            token.add_object(Object::certificate_of_issuer(&issuer)?);
        }
        Ok(token)
    }

    fn add_key(&mut self, key: Key) -> anyhow::Result<()> {
        let private_key = Arc::new(PrivateKey::new(key).context("its spec has no mechanism")?);
        let PrivateKey { key, key_type, .. } = &*private_key;
        let (private_object, public_object) = Object::key_pair(key, *key_type)?;
        let private_handle = self.add_object(private_object);
        self.private_keys.insert(private_handle, private_key.clone());
        let public_handle = self.add_object(public_object);
        self.public_keys.insert(public_handle);
        if let Some(certificate) = key.chain().first() {
            self.add_object(Object::certificate_of_key(key, certificate)?);
        }
        for (id, _) in key_type.mechanisms() {
            let info = self.mechanisms.entry(*id).or_insert(CK_MECHANISM_INFO {
                ulMinKeySize: key_type.size,
                ulMaxKeySize: key_type.size,
                flags: key_type.mechanism_flags(),
            });
            info.ulMinKeySize = info.ulMinKeySize.min(key_type.size);
            info.ulMaxKeySize = info.ulMaxKeySize.max(key_type.size);
        }
        Ok(())
    }

    /// Handles begin at 1, because 0 is `CK_INVALID_HANDLE`.
    fn add_object(&mut self, object: Object) -> CK_OBJECT_HANDLE {
        let handle = self.objects.last_key_value().map_or(1, |(last, _)| last + 1);
        self.objects.insert(handle, object);
        handle
    }

    pub fn mechanisms(&self) -> Vec<CK_MECHANISM_TYPE> {
        self.mechanisms.keys().copied().collect()
    }

    pub fn mechanism_info(&self, id: CK_MECHANISM_TYPE) -> Result<CK_MECHANISM_INFO> {
        self.mechanisms.get(&id).copied().ok_or_else(|| {
            failure!(
                CKR_MECHANISM_INVALID,
                "no key has the mechanism {id:#x}; the module only signs, and not with SHA-1"
            )
        })
    }

    pub fn object(&self, handle: CK_OBJECT_HANDLE) -> Result<&Object> {
        let object = self.objects.get(&handle);
        object.ok_or_else(|| failure!(CKR_OBJECT_HANDLE_INVALID, "there is no object {handle}"))
    }

    /// Returns the objects that have all these attributes with these values.
    pub fn find(&self, template: &[(CK_ATTRIBUTE_TYPE, &[u8])]) -> Vec<CK_OBJECT_HANDLE> {
        let matches = |object: &Object| {
            template.iter().all(|(attribute, value)| object.attribute(*attribute) == Ok(value))
        };
        let found = self.objects.iter().filter(|(_, object)| matches(object));
        found.map(|(handle, _)| *handle).collect()
    }

    pub fn begin_signing(
        &self,
        handle: CK_OBJECT_HANDLE,
        mechanism: &Mechanism,
    ) -> Result<Signing> {
        self.mechanism_info(mechanism.id)?;
        match self.private_keys.get(&handle) {
            Some(private_key) => Signing::begin(private_key.clone(), mechanism),
            None if self.public_keys.contains(&handle) => {
                Err(failure!(CKR_KEY_FUNCTION_NOT_PERMITTED, "a public key cannot sign"))
            }
            None => Err(failure!(CKR_KEY_HANDLE_INVALID, "there is no key {handle}")),
        }
    }
}
