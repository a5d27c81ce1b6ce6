//! Keys, their key material, their last use and their aliases.

use std::num::NonZeroU32;
use std::sync::Arc;

use keystead_types::{
    AccountId, AliasName, CryptographicOperation, KeyId, KeyManager, KeySpec, KeyState, KeyUsage,
    MaterialId, Origin, RequestId, UnixMillis,
};

use crate::model::{MultiRegion, Pairs, Policy};
use crate::proto::{StoredKey, TransitSettings};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MaterialState {
    /// Encrypts and decrypts.
    Current,
    /// Decrypts only.
    NonCurrent,
    /// Imported, and waiting for a rotation to become current.
    PendingRotation,
    /// Added to a multi-Region key, but not yet on every replica. Once replicated, it becomes
    /// `Current` if a rotation created it, or `PendingRotation` if it was imported.
    Propagating,
}

/// One version of a key's material.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Material {
    pub id: MaterialId,
    /// The bytes, wrapped under a domain key; empty if imported material was deleted or expired.
    pub wrapped: Box<[u8]>,
    pub origin: Origin,
    pub state: MaterialState,
    pub created: UnixMillis,
    /// When imported material expires.
    pub expires: Option<UnixMillis>,
    /// The description given at import.
    pub description: Box<str>,
    /// The rotation that made the key material current; `None` if it is the first, or is pending.
    pub rotation: Option<MaterialRotation>,
    /// The number of this version in Vault, if it came from there. It then never encrypts, but may sign.
    pub vault_version: Option<NonZeroU32>,
    /// Whether Vault bound the ciphertexts of that version to a context.
    pub is_derived: bool,
    /// Whether this version from Vault is retired by itself. See [`Key::has_retired`].
    pub is_retired: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MaterialRotation {
    pub at: UnixMillis,
    pub on_demand: bool,
}

/// The schedule of a key's automatic rotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RotationSchedule {
    pub period_days: u32,
    pub next_at: UnixMillis,
}

impl Material {
    /// Returns whether the key material is available. Imported material can be deleted or expire.
    pub fn is_present(&self) -> bool {
        !self.wrapped.is_empty()
    }

    /// Returns false for imported material that awaits a rotation: no ciphertext depends on it yet.
    pub fn is_permanent(&self) -> bool {
        match self.state {
            MaterialState::PendingRotation => false,
            MaterialState::Propagating => self.origin != Origin::External,
            MaterialState::Current | MaterialState::NonCurrent => true,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    /// The key id, unique across all accounts of the Region.
    pub id: KeyId,
    pub account: AccountId,
    pub manager: KeyManager,
    pub spec: KeySpec,
    pub usage: KeyUsage,
    pub origin: Origin,
    pub state: KeyState,
    pub description: Box<str>,
    pub created: UnixMillis,
    /// All key material, oldest first.
    pub materials: Box<[Material]>,
    /// The index in `materials` of the current key material, once there is one.
    pub current_material: Option<u32>,
    pub policy: Arc<Policy>,
    pub tags: Pairs,
    /// The end of the deletion window, while the key is pending deletion.
    pub deletion_at: Option<UnixMillis>,
    /// In `PendingReplicaDeletion`: the deletion window, which starts once no replica is left.
    /// In all other states: 0.
    pub pending_window_days: u32,
    /// The related keys, if this is a multi-Region key.
    pub multi_region: Option<Box<MultiRegion>>,
    /// The backing key in the custom key store, if the key is in one.
    pub backing_key: Option<Box<StoredKey>>,
    /// The rotation schedule, while automatic rotation is enabled.
    pub rotation: Option<Box<RotationSchedule>>,
    /// The log index of the last change that makes earlier authorisations for this key stale.
    pub rights_removed_at: u64,
    /// Like `rights_removed_at`, for changes of tags that leave each other's authorisations valid.
    pub tags_changed_at: u64,
    /// What only the transit API sets, unless all of it has its default.
    pub transit: Option<Box<TransitSettings>>,
}

impl Key {
    pub fn current_material(&self) -> Option<&Material> {
        self.materials.get(usize::try_from(self.current_material?).ok()?)
    }

    /// Returns the key material whose id starts with `prefix`. Ciphertexts hold only that prefix.
    pub fn material_by_prefix(&self, prefix: &[u8; 16]) -> Option<&Material> {
        self.materials.iter().find(|material| material.id.bytes()[..16] == prefix[..])
    }

    /// Returns the key material that came from Vault with this version.
    pub fn vault_material(&self, version: u32) -> Option<&Material> {
        let version = NonZeroU32::new(version)?;
        self.materials.iter().find(|material| material.vault_version == Some(version))
    }

    /// Returns the key material that came from Vault, with its version numbers.
    pub fn vault_versions(&self) -> impl Iterator<Item = (u32, &Material)> + Clone {
        self.materials.iter().filter_map(|material| Some((material.vault_version?.get(), material)))
    }

    /// Returns the key material that did not come from Vault, oldest first.
    pub fn own_materials(&self) -> impl DoubleEndedIterator<Item = &Material> {
        self.materials.iter().filter(|material| material.vault_version.is_none())
    }

    /// Returns whether the key can take versions from Vault. Imported keys, replicas and custom key
    /// stores each have rules for all key material of a key, which such versions would not follow.
    pub fn can_take_vault_versions(&self) -> bool {
        self.spec == KeySpec::SymmetricDefault
            && self.origin == Origin::AwsKms
            && self.multi_region.is_none()
    }

    /// Returns the id of the external key, if the key is in an external key store.
    pub fn xks_key_id(&self) -> Option<&str> {
        Some(&self.backing_key.as_ref().filter(|_| self.origin == Origin::ExternalKeyStore)?.name)
    }

    /// Returns whether the key has current material and the bytes of all `is_permanent` materials.
    pub fn has_all_material(&self) -> bool {
        let mut permanent = self.materials.iter().filter(|material| material.is_permanent());
        self.current_material().is_some() && permanent.all(Material::is_present)
    }

    /// Returns the imported key material that is waiting for a rotation.
    pub fn pending_material(&self) -> Option<&Material> {
        self.materials.iter().find(|material| !material.is_permanent())
    }

    /// Returns the earliest expiry time of any of the key's materials.
    pub fn next_expiry(&self) -> Option<UnixMillis> {
        self.materials.iter().filter_map(|material| material.expires).min()
    }

    /// Returns the key without the key material that has expired by `time`.
    #[must_use]
    pub fn without_expired_material(self: &Arc<Self>, time: UnixMillis) -> Arc<Self> {
        if self.next_expiry().is_none_or(|expiry| expiry > time) {
            return self.clone();
        }
        let mut key = Self::clone(self);
        key.remove_expired_material(time);
        Arc::new(key)
    }

    /// Removes the key material that has expired by `time`. Returns whether there was any.
    pub(crate) fn remove_expired_material(&mut self, time: UnixMillis) -> bool {
        let expired = |material: &Material| material.expires.is_some_and(|at| at <= time);
        let gone = self.materials.iter().filter(|material| expired(material));
        let gone: Vec<MaterialId> = gone.map(|material| material.id).collect();
        gone.iter().for_each(|id| self.remove_material(*id));
        !gone.is_empty()
    }

    /// Erases the bytes of a key material. Its entry in `materials` stays, for a later reimport.
    /// The entry of pending material is removed, except on a replica, which mirrors the primary.
    pub(crate) fn remove_material(&mut self, id: MaterialId) {
        let is_replica = self.as_replica().is_some();
        let Some(taken) = self.materials.iter_mut().find(|material| material.id == id) else {
            return;
        };
        if taken.is_permanent() || is_replica {
            (taken.wrapped, taken.expires) = (Box::default(), None);
            if taken.is_permanent() && matches!(self.state, KeyState::Enabled | KeyState::Disabled)
            {
                self.state = KeyState::PendingImport;
            }
            return;
        }
        let current = self.current_material().map(|material| material.id);
        self.materials = self.materials.iter().filter(|one| one.id != id).cloned().collect();
        let place = self.materials.iter().position(|one| Some(one.id) == current);
        self.current_material = place.and_then(|place| u32::try_from(place).ok());
    }

    /// Returns the time of the next automatic rotation. Returns `None` for a key that is not
    /// enabled, a replica, or a primary whose newest key material has not reached all replicas.
    pub fn next_rotation_at(&self) -> Option<UnixMillis> {
        let rotates = self.state == KeyState::Enabled
            && self.as_replica().is_none()
            && !self.has_propagating_material();
        self.rotation.as_ref().filter(|_| rotates).map(|rotation| rotation.next_at)
    }

    pub fn on_demand_rotation_count(&self) -> usize {
        let rotations = self.materials.iter().filter_map(|material| material.rotation);
        rotations.filter(|rotation| rotation.on_demand).count()
    }

    /// Returns whether the key can rotate. Only symmetric ciphertexts identify their key material.
    pub fn can_rotate(&self) -> bool {
        self.spec == KeySpec::SymmetricDefault
            && matches!(self.origin, Origin::AwsKms | Origin::External)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyUse {
    pub key: KeyId,
    pub at: UnixMillis,
    pub operation: CryptographicOperation,
    /// The request id that the caller received.
    pub request_id: RequestId,
    /// The id of the request's audit record.
    pub event_id: RequestId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alias {
    pub account: AccountId,
    /// The name, including the prefix `alias/`.
    pub name: AliasName,
    /// The target key, which is in the same account.
    pub target: KeyId,
    pub created: UnixMillis,
    /// The time when the target was last set.
    pub updated: UnixMillis,
}
