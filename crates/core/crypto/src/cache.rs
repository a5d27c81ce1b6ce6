//! A cache of unwrapped key material.
//!
//! The cache gives no permission to use a key. Each request checks the key state and the policies.

use std::fmt;
use std::sync::Arc;

use keystead_types::{KeyId, MaterialId};
use quick_cache::sync::Cache;

use crate::material::KeyMaterial;

/// A bounded cache of key material in locked memory. An evicted entry is erased as soon as the last
/// request that uses it ends.
pub struct MaterialCache {
    materials: Cache<(KeyId, MaterialId), Arc<KeyMaterial>>,
}

impl MaterialCache {
    pub fn new(capacity: usize) -> Self {
        Self { materials: Cache::new(capacity) }
    }

    /// Returns the cached key material, or calls `unwrap` on a miss. Concurrent callers for one
    /// entry wait for a single call of `unwrap`.
    ///
    /// # Errors
    /// The error of `unwrap`, which is not cached.
    pub fn get_or_insert_with<E>(
        &self,
        key_id: KeyId,
        material_id: MaterialId,
        unwrap: impl FnOnce() -> Result<KeyMaterial, E>,
    ) -> Result<Arc<KeyMaterial>, E> {
        self.materials.get_or_insert_with(&(key_id, material_id), || unwrap().map(Arc::new))
    }

    pub fn remove(&self, key_id: KeyId, material_id: MaterialId) {
        self.materials.remove(&(key_id, material_id));
    }

    pub fn retain(&self, keep: impl Fn(&KeyId, &MaterialId) -> bool) {
        self.materials.retain(|(key_id, material_id), _| keep(key_id, material_id));
    }

    pub fn clear(&self) {
        self.materials.clear();
    }

    pub fn len(&self) -> usize {
        self.materials.len()
    }

    pub fn is_empty(&self) -> bool {
        self.materials.is_empty()
    }
}

impl fmt::Debug for MaterialCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MaterialCache({} materials)", self.len())
    }
}

#[cfg(test)]
mod tests {
    use keystead_types::KeySpec;

    use super::*;

    fn generate_material() -> Result<KeyMaterial, crate::material::MaterialError> {
        KeyMaterial::generate(KeySpec::SymmetricDefault)
    }

    fn ids(n: u8) -> (KeyId, MaterialId) {
        (KeyId::new([n; 16], false), MaterialId::new([n; 32]))
    }

    #[test]
    fn caches_key_material_but_not_errors() {
        let cache = MaterialCache::new(10);
        let (key, material) = ids(1);
        assert_eq!(cache.get_or_insert_with(key, material, || Err(())).unwrap_err(), ());
        assert!(cache.is_empty());
        let first = cache.get_or_insert_with(key, material, generate_material).unwrap();
        let second = cache.get_or_insert_with(key, material, || Err(())).unwrap();
        assert!(Arc::ptr_eq(&first, &second));
        cache.remove(key, material);
        assert!(cache.get_or_insert_with(key, material, || Err(())).is_err());
        // A running request keeps its key material after the entry is removed.
        assert!(first.symmetric_key().is_some());
    }

    #[test]
    fn holds_no_more_than_its_capacity() {
        let cache = MaterialCache::new(10);
        for n in 0..200 {
            let (key, material) = ids(n);
            cache.get_or_insert_with(key, material, generate_material).unwrap();
        }
        assert!(cache.len() <= 10, "{cache:?}");
        let (key, material) = ids(201);
        cache.get_or_insert_with(key, material, generate_material).unwrap();
        cache.retain(|other, _| *other == key);
        assert_eq!(cache.len(), 1);
        cache.get_or_insert_with(key, material, || Err(())).unwrap();
        cache.clear();
        assert!(cache.is_empty());
    }
}
