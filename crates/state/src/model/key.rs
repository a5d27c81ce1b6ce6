//! Keys, their materials, and what refers to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::{
    AccountId, AliasName, CryptographicOperation, KeyId, KeyManager, KeySpec, KeyState, KeyUsage,
    MaterialId, Origin, RequestId, UnixMillis,
};

use crate::model::{MultiRegion, Policy};
use crate::proto::StoredKey;

/// Where a key material stands in its key's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MaterialState {
    /// Encrypts and decrypts.
    Current,
    /// Decrypts only.
    NonCurrent,
    /// Imported, waits for a rotation.
    PendingRotation,
    /// New to a multi-Region key, waits until every replica has it: to encrypt if a rotation made it, to
    /// be rotated to if it was imported.
    Spreading,
}

/// One key material of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Material {
    /// Its id.
    pub id: MaterialId,
    /// Wrapped under a domain key; empty when imported material was deleted or expired.
    pub wrapped: Box<[u8]>,
    /// Where it comes from.
    pub origin: Origin,
    /// Its place in the key's history.
    pub state: MaterialState,
    /// When it became part of the key.
    pub created: UnixMillis,
    /// When imported material expires.
    pub expires: Option<UnixMillis>,
    /// What its importer wrote about it.
    pub description: Box<str>,
    /// The rotation that made it current: none for the first one and for one that waits.
    pub rotation: Option<MaterialRotation>,
}

/// The rotation that made a material current.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MaterialRotation {
    /// When.
    pub at: UnixMillis,
    /// Whether somebody asked for it.
    pub on_demand: bool,
}

/// The automatic rotation of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rotation {
    /// Days from one to the next.
    pub period_days: u32,
    /// When the next one is due.
    pub next: UnixMillis,
}

impl Material {
    /// Whether it is there: imported material may have been deleted, or have expired.
    pub fn is_present(&self) -> bool {
        !self.wrapped.is_empty()
    }

    /// Whether it remains a part of its key for good: what it encrypted may be anywhere.
    pub fn is_lasting(&self) -> bool {
        match self.state {
            MaterialState::PendingRotation => false,
            MaterialState::Spreading => self.origin != Origin::External,
            MaterialState::Current | MaterialState::NonCurrent => true,
        }
    }
}

/// A KMS key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    /// Its id, unique over all accounts of the region.
    pub id: KeyId,
    /// The account that owns it.
    pub account: AccountId,
    /// Who manages it.
    pub manager: KeyManager,
    /// What kind of material it has.
    pub spec: KeySpec,
    /// What it is for.
    pub usage: KeyUsage,
    /// Where its material comes from.
    pub origin: Origin,
    /// Its state.
    pub state: KeyState,
    /// What its owner wrote about it.
    pub description: Box<str>,
    /// When it was created.
    pub created: UnixMillis,
    /// All its materials, oldest first.
    pub materials: Box<[Material]>,
    /// Index of the material that encrypts, once there is one.
    pub current_material: Option<u32>,
    /// Its key policy.
    pub policy: Arc<Policy>,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// When its deletion window ends, while it is pending deletion.
    pub deletion: Option<UnixMillis>,
    /// The days of the window that begins when its last replica is gone; 0 unless it waits for that.
    pub pending_window_days: u32,
    /// Its relatives, if it is a multi-Region key.
    pub multi_region: Option<Box<MultiRegion>>,
    /// Its second key, if it is in a custom key store.
    pub stored: Option<Box<StoredKey>>,
    /// Its automatic rotation, while it is enabled.
    pub rotation: Option<Box<Rotation>>,
    /// Log index of the last change that took a right away.
    pub rights_removed_at: u64,
}

impl Key {
    /// The material that encrypts.
    pub fn current(&self) -> Option<&Material> {
        self.materials.get(usize::try_from(self.current_material?).ok()?)
    }

    /// The material whose id begins with these 16 bytes, as a ciphertext names it.
    pub fn material_by_prefix(&self, prefix: &[u8; 16]) -> Option<&Material> {
        self.materials.iter().find(|material| material.id.bytes()[..16] == prefix[..])
    }

    /// The id of its external key, if it is in an external key store.
    pub fn xks_key_id(&self) -> Option<&str> {
        Some(&self.stored.as_ref().filter(|_| self.origin == Origin::ExternalKeyStore)?.name)
    }

    /// Whether all its materials are there that it ever encrypted with.
    pub fn is_whole(&self) -> bool {
        let mut lasting = self.materials.iter().filter(|material| material.is_lasting());
        self.current().is_some() && lasting.all(Material::is_present)
    }

    /// The imported material that it may be rotated to next.
    pub fn pending(&self) -> Option<&Material> {
        self.materials.iter().find(|material| !material.is_lasting())
    }

    /// When the first of its materials expires.
    pub fn next_expiry(&self) -> Option<UnixMillis> {
        self.materials.iter().filter_map(|material| material.expires).min()
    }

    /// The same key, without what has expired of it at this time.
    #[must_use]
    pub fn as_of(self: &Arc<Self>, time: UnixMillis) -> Arc<Self> {
        if self.next_expiry().is_none_or(|expiry| expiry > time) {
            return self.clone();
        }
        let mut key = Self::clone(self);
        key.expire(time);
        Arc::new(key)
    }

    /// Takes away the materials that have expired; `false` if none has.
    pub(crate) fn expire(&mut self, time: UnixMillis) -> bool {
        let expired = |material: &Material| material.expires.is_some_and(|at| at <= time);
        let gone = self.materials.iter().filter(|material| expired(material));
        let gone: Vec<MaterialId> = gone.map(|material| material.id).collect();
        gone.iter().for_each(|id| self.take_material(*id));
        !gone.is_empty()
    }

    /// Takes a material away. The key remembers which one it was, but for one that it has never
    /// encrypted with, and waits for it. A replica remembers whatever its primary has.
    pub(crate) fn take_material(&mut self, id: MaterialId) {
        let is_replica = self.as_replica().is_some();
        let Some(taken) = self.materials.iter_mut().find(|material| material.id == id) else {
            return;
        };
        if taken.is_lasting() || is_replica {
            (taken.wrapped, taken.expires) = (Box::default(), None);
            if taken.is_lasting() && matches!(self.state, KeyState::Enabled | KeyState::Disabled) {
                self.state = KeyState::PendingImport;
            }
            return;
        }
        let current = self.current().map(|material| material.id);
        self.materials = self.materials.iter().filter(|one| one.id != id).cloned().collect();
        let place = self.materials.iter().position(|one| Some(one.id) == current);
        self.current_material = place.and_then(|place| u32::try_from(place).ok());
    }

    /// Whether its deletion window has ended.
    pub fn is_due(&self, clock: UnixMillis) -> bool {
        self.deletion.is_some_and(|deletion| deletion <= clock)
    }

    /// When it is rotated next, by itself: never while it is not enabled, nor if it is a replica, or
    /// a primary that waits for its replicas to have the newest material.
    pub fn rotation_due(&self) -> Option<UnixMillis> {
        let rotates =
            self.state == KeyState::Enabled && self.as_replica().is_none() && !self.spreads();
        self.rotation.as_ref().filter(|_| rotates).map(|rotation| rotation.next)
    }

    /// How often it was rotated on demand.
    pub fn on_demand_rotations(&self) -> usize {
        let rotations = self.materials.iter().filter_map(|material| material.rotation);
        rotations.filter(|rotation| rotation.on_demand).count()
    }

    /// Whether it can be rotated at all: its ciphertexts name their material.
    pub fn can_rotate(&self) -> bool {
        self.spec == KeySpec::SymmetricDefault
            && matches!(self.origin, Origin::AwsKms | Origin::External)
    }
}

/// A use of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyUse {
    /// The key.
    pub key: KeyId,
    /// When.
    pub at: UnixMillis,
    /// What for.
    pub operation: CryptographicOperation,
    /// The id of the request, as its caller knows it.
    pub request_id: RequestId,
    /// The id of its audit record.
    pub event_id: RequestId,
}

/// A name for a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alias {
    /// The account it belongs to.
    pub account: AccountId,
    /// The name, prefix included.
    pub name: AliasName,
    /// The key it points at, of the same account.
    pub target: KeyId,
    /// When it was created.
    pub created: UnixMillis,
    /// When it was last pointed at a key.
    pub updated: UnixMillis,
}
