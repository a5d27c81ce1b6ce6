//! The keys of a running node: the purpose keys derived from the root key, and the domain keys.
//!
//! ```text
//! root key ─► purpose keys (derived): log, state, snapshots, tokens, credentials
//!         └─► domain keys (random, one per epoch, wrapped) ─► key material (wrapped)
//! ```
//!
//! The root key can be rotated while the node runs. Earlier root keys are kept to decrypt old data,
//! but encrypt nothing new.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use keystead_types::ClusterId;
use zeroize::Zeroizing;

use crate::envelope::{self, Label};
use crate::error::{CryptoError, DecryptError, OperationError};
use crate::material::{KeyMaterial, MaterialBinding};
use crate::region::encrypt_message;
use crate::seal::{self, Seal, WrappedRootKey};
use crate::secret::Key32;
use crate::{constant_time_eq, kbkdf};

pub use crate::root_key::RootKey;

const PURPOSE_LABEL: &str = "keystead.v1.purpose";
const SESSION_SECRET_LABEL: &str = "keystead.v1.session-secret";
const JOIN_SECRET_LABEL: &str = "keystead.v1.join-secret";
/// The length of a session's secret access key in bytes, before base64 encoding.
pub const SESSION_SECRET_LEN: usize = 30;
/// How many pending root keys are kept: next root keys that were received but are not in effect.
const MAX_PENDING_ROOT_KEYS: usize = 8;
/// Names the derived key that wraps domain keys. Not a [`Purpose`], so callers cannot use that key.
const DOMAIN_KEY_PURPOSE: &str = "domain-key";

/// The kind of data that a derived key encrypts. The names are part of the stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Payloads of log entries.
    LogPayload,
    /// Values stored in the state machine.
    StateValue,
    /// Records of snapshots.
    Snapshot,
    /// Session tokens and other encrypted values that are given to clients.
    Token,
    /// Secret access keys.
    Credential,
    Backup,
}

impl Purpose {
    pub const ALL: [Self; 6] = [
        Self::LogPayload,
        Self::StateValue,
        Self::Snapshot,
        Self::Token,
        Self::Credential,
        Self::Backup,
    ];

    /// The name under which the key is derived.
    pub fn name(self) -> &'static str {
        match self {
            Self::LogPayload => "log",
            Self::StateValue => "state",
            Self::Snapshot => "snapshot",
            Self::Token => "token",
            Self::Credential => "credential",
            Self::Backup => "backup",
        }
    }
}

/// A random key that wraps key material, in locked memory. `epoch` numbers the domain keys.
#[derive(Debug)]
pub struct DomainKey {
    epoch: u32,
    key: Key32,
}

impl DomainKey {
    /// Generates a random key for `epoch`. The first epoch is 1.
    pub fn generate(epoch: u32) -> Result<Self, CryptoError> {
        Ok(Self { epoch, key: Key32::generate()? })
    }

    pub fn epoch(&self) -> u32 {
        self.epoch
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WrapError {
    #[error("there is no domain key yet")]
    NoDomainKey,
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}

/// The keys of a running node. Share it by `Arc`.
pub struct Keyring {
    /// The current and all earlier root keys, oldest first: the index is the epoch. Never empty.
    root_keys: RwLock<Vec<Arc<RootEpochKeys>>>,
    domain_keys: RwLock<BTreeMap<u32, Arc<DomainKey>>>,
    rotation: Mutex<NextRootKeySources>,
}

/// A root key and the keys derived from it.
struct RootEpochKeys {
    root_key: Key32,
    purpose_keys: [Key32; Purpose::ALL.len()],
    domain_kek: Key32,
}

/// The sources from which the keyring can get the next root key.
#[derive(Default)]
struct NextRootKeySources {
    /// The open seals: those whose keys this node holds. They may unwrap the next root key.
    seals: Vec<Seal>,
    /// Next root keys that are not in effect yet, each with its wrapped forms, newest last. There
    /// can be several, because a rotation may still take effect after its caller has timed out.
    pending_root_keys: VecDeque<(Arc<RootKey>, Vec<WrappedRootKey>)>,
}

impl Keyring {
    /// Derives the purpose keys. Keeps a copy of the root key, so that a new seal can wrap it.
    pub fn new(root: &RootKey) -> Result<Self, CryptoError> {
        let roots = root.keys.iter().map(RootEpochKeys::derive).collect::<Result<_, _>>()?;
        Ok(Self {
            root_keys: RwLock::new(roots),
            domain_keys: RwLock::default(),
            rotation: Mutex::default(),
        })
    }

    /// Adds seals with which the keyring can unwrap later root keys.
    pub fn with_seals(mut self, seals: &[Seal]) -> Result<Self, CryptoError> {
        let rotation = self.rotation.get_mut().unwrap_or_else(PoisonError::into_inner);
        rotation.seals = seals.iter().map(Seal::duplicate).collect::<Result<_, _>>()?;
        Ok(self)
    }

    /// Like `with_seals`, but for a keyring that is in use. Skips seals that it already has.
    pub fn add_open_seals(&self, seals: Vec<Seal>) {
        let kept = &mut self.rotation().seals;
        for seal in seals {
            if kept.iter().all(|known| known.id() != seal.id()) {
                kept.push(seal);
            }
        }
    }

    pub fn wrap_root_key(
        &self,
        seal: &Seal,
        cluster: ClusterId,
    ) -> Result<WrappedRootKey, CryptoError> {
        seal.wrap(&self.root_key()?, cluster)
    }

    /// Encrypts the root key for the node whose public keys are `receiver`.
    pub fn encrypt_root_key_for(
        &self,
        receiver: &[u8],
        binding: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        encrypt_message(receiver, binding, &self.root_key()?.encode())
    }

    /// Generates the next root key, without putting it into effect.
    pub fn generate_next_root_key(&self) -> Result<RootKey, CryptoError> {
        let mut next = self.root_key()?;
        next.keys.push(Key32::generate()?);
        Ok(next)
    }

    /// Returns a copy without the root keys after `epoch`. Use it to encrypt state from before a
    /// root key rotation, because the seals stored in that state unwrap only the older root key.
    pub fn copy_up_to_root_epoch(&self, epoch: u32) -> Self {
        let mut roots = self.root_keys.read().unwrap_or_else(PoisonError::into_inner).clone();
        roots.truncate((epoch as usize).saturating_add(1));
        let domain = self.domain_keys.read().unwrap_or_else(PoisonError::into_inner).clone();
        Self {
            root_keys: RwLock::new(roots),
            domain_keys: RwLock::new(domain),
            rotation: Mutex::default(),
        }
    }

    /// Returns a copy that can switch to the same next root keys, without changing this keyring.
    pub fn duplicate(&self) -> Result<Self, CryptoError> {
        let rotation = self.rotation();
        let copy = self.copy_up_to_root_epoch(u32::MAX).with_seals(&rotation.seals)?;
        copy.rotation().pending_root_keys.clone_from(&rotation.pending_root_keys);
        Ok(copy)
    }

    /// Wraps `root` with each open seal that also wrapped an entry of `current`. Skips passphrases
    /// and shares: a rotation replaces them, so that the old ones cannot unwrap the new root key.
    pub fn wrap_with_open_seals(
        &self,
        root: &RootKey,
        cluster: ClusterId,
        current: &[WrappedRootKey],
    ) -> Result<Vec<WrappedRootKey>, CryptoError> {
        let rotation = self.rotation();
        let staying = rotation.seals.iter().filter(|seal| !seal.kind().is_manual());
        let staying = staying.filter(|seal| current.iter().any(|sealed| seal.matches(sealed)));
        staying.map(|seal| seal.wrap(root, cluster)).collect()
    }

    /// Whether this node holds the key of the seal that wrapped `sealed`.
    pub fn has_open_seal(&self, sealed: &WrappedRootKey) -> bool {
        self.rotation().seals.iter().any(|seal| seal.matches(sealed))
    }

    /// Keeps a next root key and its wrapped forms `sealed`, for a later `switch_root_key`.
    pub fn add_pending_root_key(&self, root: Arc<RootKey>, sealed: Vec<WrappedRootKey>) {
        let pending_roots = &mut self.rotation().pending_root_keys;
        pending_roots.push_back((root, sealed));
        if pending_roots.len() > MAX_PENDING_ROOT_KEYS {
            pending_roots.pop_front();
        }
    }

    /// Switches to the root key that `sealed` wraps, which then encrypts all new data. Does nothing
    /// if that key is not newer than the current one.
    ///
    /// # Errors
    /// [`DecryptError`] if the key is not pending and no open seal unwraps it, or if its list of
    /// earlier root keys does not begin with the root keys that this keyring has.
    pub fn switch_root_key(
        &self,
        sealed: &[WrappedRootKey],
        cluster: ClusterId,
    ) -> Result<(), DecryptError> {
        if seal::newest_epoch(sealed) <= self.root_epoch() {
            return Ok(());
        }
        let mut rotation = self.rotation();
        let is_announced =
            |under: &[WrappedRootKey]| sealed.iter().any(|root| under.contains(root));
        let root = match rotation.pending_root_keys.iter().find(|(_, under)| is_announced(under)) {
            Some((root, _)) => Arc::clone(root),
            None => {
                let opened = seal::unseal(&rotation.seals, sealed, cluster);
                Arc::new(opened.map_err(|_| DecryptError)?)
            }
        };
        let own = self.root_key().map_err(|_| DecryptError)?.encode();
        if !root.encode().get(..own.len()).is_some_and(|known| constant_time_eq(known, &own)) {
            return Err(DecryptError);
        }
        let new = root.keys[own.len() / 32..].iter().map(RootEpochKeys::derive);
        let new: Vec<_> = new.collect::<Result<_, _>>().map_err(|_| DecryptError)?;
        self.root_keys.write().unwrap_or_else(PoisonError::into_inner).extend(new);
        let epoch = self.root_epoch();
        rotation.pending_root_keys.retain(|(pending, _)| pending.epoch() > epoch);
        Ok(())
    }

    /// Returns the epoch of the current root key, which is the number of rotations.
    pub fn root_epoch(&self) -> u32 {
        let replaced = self.root_keys.read().unwrap_or_else(PoisonError::into_inner).len() - 1;
        u32::try_from(replaced).unwrap_or(u32::MAX)
    }

    /// Encrypts a value under the key of `purpose`. `binding` identifies where it will be stored.
    pub fn encrypt_value(
        &self,
        purpose: Purpose,
        binding: &[u8],
        plaintext: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        let (epoch, keys) = self.current_root_keys();
        envelope::encrypt(Label::Value, keys.purpose_key(purpose), epoch, binding, plaintext)
    }

    /// Decrypts a value that was encrypted with this purpose and binding. Rejects a token that was
    /// encrypted under an earlier root key, because anyone who knows that key could forge tokens.
    pub fn decrypt_value(
        &self,
        purpose: Purpose,
        binding: &[u8],
        sealed: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
        let epoch = envelope::epoch(sealed)?;
        if purpose == Purpose::Token && epoch != self.root_epoch() {
            return Err(DecryptError);
        }
        let keys = {
            let roots = self.root_keys.read().unwrap_or_else(PoisonError::into_inner);
            roots.get(epoch as usize).cloned().ok_or(DecryptError)?
        };
        envelope::decrypt(Label::Value, keys.purpose_key(purpose), binding, sealed)
    }

    /// Derives a session's secret access key from its encrypted token. The secret is never stored.
    pub fn session_secret(
        &self,
        token: &[u8],
    ) -> Result<Zeroizing<[u8; SESSION_SECRET_LEN]>, CryptoError> {
        let mut secret = Zeroizing::new([0; SESSION_SECRET_LEN]);
        let (_, keys) = self.current_root_keys();
        let key = keys.purpose_key(Purpose::Credential).expose();
        kbkdf::derive(key, SESSION_SECRET_LABEL, &[token], &mut *secret)?;
        Ok(secret)
    }

    /// Derives a join token's secret, which is never stored, from its public part `header`.
    pub fn join_secret(&self, header: &[u8]) -> Result<Zeroizing<[u8; 32]>, CryptoError> {
        let mut secret = Zeroizing::new([0; 32]);
        let (_, keys) = self.current_root_keys();
        let key = keys.purpose_key(Purpose::Token).expose();
        kbkdf::derive(key, JOIN_SECRET_LABEL, &[header], &mut *secret)?;
        Ok(secret)
    }

    /// Wraps a domain key for storage and replication.
    pub fn wrap_domain_key(&self, key: &DomainKey) -> Result<Vec<u8>, CryptoError> {
        let (_, keys) = self.current_root_keys();
        envelope::encrypt(Label::DomainKey, &keys.domain_kek, key.epoch, &[], key.key.expose())
    }

    /// Unwraps a domain key and adds it. New key material is wrapped by the newest domain key.
    ///
    /// # Errors
    /// [`DecryptError`] if `wrapped` is not a domain key of this epoch under a known root key.
    pub fn add_domain_key(&self, epoch: u32, wrapped: &[u8]) -> Result<(), DecryptError> {
        if envelope::epoch(wrapped)? != epoch {
            return Err(DecryptError);
        }
        let roots = self.root_keys.read().unwrap_or_else(PoisonError::into_inner).clone();
        // The envelope has the domain key's epoch, not the root key's, so try every root key.
        let opened = roots.iter().rev().find_map(|keys| {
            envelope::decrypt(Label::DomainKey, &keys.domain_kek, &[], wrapped).ok()
        });
        let key = opened.ok_or(DecryptError)?;
        let key = key.as_slice().try_into().map_err(|_| DecryptError)?;
        let key = Key32::from_bytes(key).map_err(|_| DecryptError)?;
        let mut domain = self.domain_keys.write().unwrap_or_else(PoisonError::into_inner);
        domain.insert(epoch, Arc::new(DomainKey { epoch, key }));
        Ok(())
    }

    /// Returns all domain keys in wrapped form, ordered by epoch.
    pub fn wrapped_domain_keys(&self) -> Result<Vec<(u32, Vec<u8>)>, CryptoError> {
        let domain = self.domain_keys.read().unwrap_or_else(PoisonError::into_inner);
        let wrap = |(epoch, key): (&u32, &Arc<DomainKey>)| Ok((*epoch, self.wrap_domain_key(key)?));
        domain.iter().map(wrap).collect()
    }

    /// Returns the epoch of the current domain key, or `None` if none has been added.
    pub fn domain_epoch(&self) -> Option<u32> {
        self.current_domain_key().map(|key| key.epoch)
    }

    /// Wraps key material under the current domain key.
    pub fn wrap_material(
        &self,
        binding: &MaterialBinding,
        material: &KeyMaterial,
    ) -> Result<Vec<u8>, WrapError> {
        let domain = self.current_domain_key().ok_or(WrapError::NoDomainKey)?;
        let plaintext = material.encode();
        Ok(envelope::encrypt(
            Label::Material,
            &domain.key,
            domain.epoch,
            &binding.bytes(),
            &plaintext,
        )?)
    }

    /// Unwraps key material that was wrapped with the same binding.
    ///
    /// # Errors
    /// [`DecryptError`] for every failure, including an unknown epoch (see [`envelope::epoch`]).
    pub fn unwrap_material(
        &self,
        binding: &MaterialBinding,
        wrapped: &[u8],
    ) -> Result<KeyMaterial, DecryptError> {
        let domain = self.domain_key(envelope::epoch(wrapped)?).ok_or(DecryptError)?;
        let plaintext = envelope::decrypt(Label::Material, &domain.key, &binding.bytes(), wrapped)?;
        KeyMaterial::decode(binding.spec, &plaintext)
    }

    fn root_key(&self) -> Result<RootKey, CryptoError> {
        let roots = self.root_keys.read().unwrap_or_else(PoisonError::into_inner);
        let keys = roots.iter().map(|keys| Key32::from_bytes(keys.root_key.expose()));
        Ok(RootKey { keys: keys.collect::<Result<_, _>>()? })
    }

    /// Returns the current root key's epoch, and that key with the keys derived from it.
    fn current_root_keys(&self) -> (u32, Arc<RootEpochKeys>) {
        let roots = self.root_keys.read().unwrap_or_else(PoisonError::into_inner);
        let newest = roots.last().expect("invariant: a keyring has a root key");
        (u32::try_from(roots.len() - 1).unwrap_or(u32::MAX), Arc::clone(newest))
    }

    fn rotation(&self) -> MutexGuard<'_, NextRootKeySources> {
        self.rotation.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn current_domain_key(&self) -> Option<Arc<DomainKey>> {
        let domain = self.domain_keys.read().unwrap_or_else(PoisonError::into_inner);
        domain.last_key_value().map(|(_, key)| Arc::clone(key))
    }

    fn domain_key(&self, epoch: u32) -> Option<Arc<DomainKey>> {
        self.domain_keys.read().unwrap_or_else(PoisonError::into_inner).get(&epoch).cloned()
    }
}

impl RootEpochKeys {
    fn derive(root: &Key32) -> Result<Arc<Self>, CryptoError> {
        let derive = |name: &str| root.derive(PURPOSE_LABEL, &[name.as_bytes()]);
        let [log, state, snapshot, token, credential, backup] =
            Purpose::ALL.map(|p| derive(p.name()));
        Ok(Arc::new(Self {
            root_key: Key32::from_bytes(root.expose())?,
            purpose_keys: [log?, state?, snapshot?, token?, credential?, backup?],
            domain_kek: derive(DOMAIN_KEY_PURPOSE)?,
        }))
    }

    fn purpose_key(&self, purpose: Purpose) -> &Key32 {
        // `purpose_keys` is in the order of `Purpose::ALL`, which is the order of the variants.
        &self.purpose_keys[purpose as usize]
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keyring(..)")
    }
}
