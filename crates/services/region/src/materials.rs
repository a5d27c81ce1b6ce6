//! Generates, wraps, unwraps and caches a Region's key material.

use std::sync::Arc;

use keystead_api::{Error, messages};
use keystead_crypto::material::{KeyMaterial, MaterialBinding};
use keystead_crypto::spec;
use keystead_state_machine::{Key, Material, View, proto};
use keystead_types::{AccountId, KeyId, KeySpec, KeyUsage, MaterialId, Origin};

use crate::region::{RegionServer, decryption_error};

/// The attributes of a KMS key that are authenticated, with the material id, when wrapping.
pub struct KeyAttributes {
    pub account: AccountId,
    pub id: KeyId,
    pub spec: KeySpec,
    pub usage: KeyUsage,
    pub origin: Origin,
}

impl RegionServer {
    /// Returns key material in clear, from the cache or by unwrapping it. Fails if `material` is
    /// marked as deleted, even if it is still cached.
    pub fn unwrapped_material(
        &self,
        view: &View,
        key: &Key,
        material: &Material,
    ) -> Result<Arc<KeyMaterial>, Error> {
        if !material.is_present() {
            // The deleted material may still be cached.
            self.material_cache.remove(key.id, material.id);
            return Err(messages::pending_import(self.key_arn(key)));
        }
        let binding = material_binding(key.account, key.id, material, key.spec, key.usage);
        let unwrap = || {
            self.load_domain_keys(view)?;
            self.keyring()
                .unwrap_material(&binding, &material.wrapped)
                .map_err(|_| decryption_error("key material"))
        };
        self.material_cache.get_or_insert_with(key.id, material.id, unwrap)
    }

    /// Generates material for a key, and wraps it with the current domain key.
    pub async fn generate_material(
        &self,
        view: &View,
        account: AccountId,
        id: KeyId,
        spec: KeySpec,
        usage: KeyUsage,
    ) -> Result<proto::MaterialRecord, Error> {
        let generate = move || KeyMaterial::generate(spec);
        let material = if spec::lookup(spec).is_slow {
            self.key_generation_pool.run(account, generate).await?
        } else {
            generate()
        };
        let material = material.map_err(|_| messages::internal())?;
        let origin = Origin::AwsKms;
        self.wrap_material(view, &KeyAttributes { account, id, spec, usage, origin }, &material)
    }

    /// Wraps the given key material with the current domain key.
    pub fn wrap_material(
        &self,
        view: &View,
        key: &KeyAttributes,
        material: &KeyMaterial,
    ) -> Result<proto::MaterialRecord, Error> {
        let KeyAttributes { account, id, spec, usage, origin } = *key;
        let material_id = material.id(&id, spec).map_err(|_| messages::internal())?;
        let binding = MaterialBinding { account, key_id: id, material_id, spec, usage, origin };
        Ok(proto::MaterialRecord {
            id: material_id.bytes().to_vec(),
            wrapped: self.wrap_with_binding(view, &binding, material)?,
            origin: origin.code().into(),
            state: proto::MaterialState::Current.into(),
            ..Default::default()
        })
    }

    /// Like [`Self::wrap_material`], but takes a complete binding and returns only the ciphertext.
    pub fn wrap_with_binding(
        &self,
        view: &View,
        binding: &MaterialBinding,
        material: &KeyMaterial,
    ) -> Result<Vec<u8>, Error> {
        self.load_domain_keys(view)?;
        self.keyring().wrap_material(binding, material).map_err(|_| messages::internal())
    }

    /// Removes deleted key material from the cache.
    pub fn evict_material(&self, key: KeyId, material: MaterialId) {
        self.material_cache.remove(key, material);
    }

    /// Evicts every cached key material that `view` no longer contains.
    pub fn evict_deleted_material(&self, view: &View) {
        self.material_cache.retain(|key, material| {
            let key = view.key(key);
            key.is_some_and(|key| {
                key.materials.iter().any(|one| one.id == *material && one.is_present())
            })
        });
    }

    /// Loads the domain keys of `view` into the keyring, unless they are already loaded.
    pub fn load_domain_keys(&self, view: &View) -> Result<(), Error> {
        let newest = view.domain_keys().map(|key| key.epoch).max();
        if self.keyring().domain_epoch() >= newest {
            return Ok(());
        }
        for key in view.domain_keys() {
            self.keyring()
                .add_domain_key(key.epoch, &key.wrapped)
                .map_err(|_| decryption_error("a domain key"))?;
        }
        Ok(())
    }

    pub async fn generate_material_for_key(
        &self,
        view: &View,
        key: &Key,
    ) -> Result<proto::MaterialRecord, Error> {
        self.generate_material(view, key.account, key.id, key.spec, key.usage).await
    }
}

pub fn material_binding(
    account: AccountId,
    key_id: KeyId,
    material: &Material,
    spec: KeySpec,
    usage: KeyUsage,
) -> MaterialBinding {
    let (material_id, origin) = (material.id, material.origin);
    MaterialBinding { account, key_id, material_id, spec, usage, origin }
}
