//! The AES key in a PKCS#11 token (such as an HSM) that protects a `pkcs11` seal. It encrypts the
//! seal's own key, so the seal cannot be opened without access to the token.
//!
//! The encrypted seal key is not secret. It has 61 or 65 bytes:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | version: `0x01` if i is 12, `0x02` if i is 16 |
//! | 1 | i | IV |
//! | 1 + i | 32 | the seal's key, encrypted with AES-256-GCM and the caller's AAD |
//! | 33 + i | 16 | tag |
//!
//! Tokens lock after a few wrong PINs, and a sealed node retries constantly. A process therefore
//! never retries a rejected PIN, and leaves the last attempt before lockout to the operator.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher;
use std::io;
use std::path::{Path, PathBuf};

use cryptoki::context::Pkcs11;
use cryptoki::object::ObjectHandle;
use cryptoki::session::Session;
use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::aes_gcm::{self, ExpectedIv, IV_LEN, LONG_IV_LEN, TAG_LEN};
use crate::error::Pkcs11Error;
use crate::key_creation::{self, KEY_LEN};
use crate::token;

const VERSION: u8 = 1;
const LONG_IV_VERSION: u8 = 2;

/// The loaded PKCS#11 modules. The mutex is held during every use of a token, because not every
/// module is thread-safe and all sessions of a process share one login. A token that hangs
/// therefore blocks the others.
static LOADED_MODULES: Mutex<BTreeMap<PathBuf, Module>> = Mutex::new(BTreeMap::new());

/// A key in a PKCS#11 token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pkcs11Key {
    /// The path of the token's PKCS#11 library.
    pub module: PathBuf,
    pub token_label: String,
    /// The label of an AES-256 key in the token.
    pub key_label: String,
    /// A file with the user PIN. Surrounding white space is ignored.
    pub pin_file: PathBuf,
}

impl Pkcs11Key {
    /// Creates the key unless the token has one with this label. Only one node should call this.
    pub fn ensure_key(&self) -> Result<(), Pkcs11Error> {
        self.with_session(|session| {
            key_creation::ensure_key(session, &self.token_label, &self.key_label)
        })
    }

    /// Has the token encrypt a seal's key.
    pub fn encrypt(&self, plaintext: &[u8; KEY_LEN], aad: &[u8]) -> Result<Vec<u8>, Pkcs11Error> {
        self.with_session(|session| {
            let key = self.find_key(session)?.ok_or_else(|| self.no_key_error())?;
            key_creation::reject_weak_key(session, key, &self.key_label)?;
            let encrypted = aes_gcm::encrypt(session, key, ExpectedIv::default(), plaintext, aad)?;
            let version = if encrypted.iv.len() == IV_LEN { VERSION } else { LONG_IV_VERSION };
            Ok([vec![version], encrypted.iv, encrypted.ciphertext_and_tag].concat())
        })
    }

    /// Has the token decrypt a seal's key.
    pub fn decrypt(
        &self,
        ciphertext: &[u8],
        aad: &[u8],
    ) -> Result<Zeroizing<[u8; KEY_LEN]>, Pkcs11Error> {
        let (iv, encrypted) = parse_ciphertext(ciphertext).ok_or(Pkcs11Error::UnknownFormat)?;
        self.with_session(|session| {
            let key = self.find_key(session)?.ok_or_else(|| self.no_key_error())?;
            let decrypted =
                aes_gcm::decrypt(session, key, iv, encrypted, aad).map_err(|cause| {
                    if aes_gcm::is_decryption_failure(&cause) {
                        Pkcs11Error::DecryptionFailed { key: self.key_label.clone(), cause }
                    } else {
                        aes_gcm::explain(cause)
                    }
                })?;
            let plaintext = decrypted.first_chunk().ok_or(Pkcs11Error::UnknownFormat)?;
            Ok(Zeroizing::new(*plaintext))
        })
    }

    /// Whether the token has counted a wrong PIN since its last login. This does not log in.
    pub fn has_counted_wrong_pin(&self) -> bool {
        let mut modules = LOADED_MODULES.lock();
        let module = match modules.entry(self.module.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => match Module::load(&self.module) {
                Ok(loaded) => new.insert(loaded),
                Err(_) => return false,
            },
        };
        token::find_token(&module.library, &self.token_label)
            .is_ok_and(|(_, token)| token.user_pin_count_low())
    }

    /// Runs `work` in a logged-in session.
    fn with_session<T>(
        &self,
        work: impl FnOnce(&Session) -> Result<T, Pkcs11Error>,
    ) -> Result<T, Pkcs11Error> {
        let pin = read_pin(&self.pin_file)
            .map_err(|cause| Pkcs11Error::PinFile { path: self.pin_file.clone(), cause })?;
        let mut modules = LOADED_MODULES.lock();
        let module = match modules.entry(self.module.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Module::load(&self.module)?),
        };
        if module.is_rejected_pin(&self.token_label, &pin) {
            return Err(self.wrong_pin_error());
        }
        let done =
            token::find_token(&module.library, &self.token_label).and_then(|(slot, found)| {
                let session = token::open_session(&module.library, slot)?;
                if !token::log_in(&session, &found, &pin)? {
                    module.remember_rejected_pin(&self.token_label, &pin);
                    return Err(self.wrong_pin_error());
                }
                // Closing the session also logs out, because it is the only session.
                work(&session)
            });
        if done.is_err() {
            // Modules remember lost connections and absent tokens, so reset the module for the next
            // attempt. Nothing more can be done if the reset fails.
            let _ = module.library.clone().finalize();
        }
        done
    }

    fn find_key(&self, session: &Session) -> Result<Option<ObjectHandle>, Pkcs11Error> {
        token::find_key(session, &self.token_label, &self.key_label)
    }

    fn no_key_error(&self) -> Pkcs11Error {
        Pkcs11Error::NoKey { token: self.token_label.clone(), key: self.key_label.clone() }
    }

    fn wrong_pin_error(&self) -> Pkcs11Error {
        Pkcs11Error::WrongPin { token: self.token_label.clone(), pin_file: self.pin_file.clone() }
    }
}

/// A loaded PKCS#11 module. It is never unloaded, because unloading breaks some modules.
struct Module {
    library: Pkcs11,
    /// Fingerprints of rejected PINs, each combined with the label of its token.
    rejected_pins: HashSet<u64>,
}

impl Module {
    fn load(path: &Path) -> Result<Self, Pkcs11Error> {
        Ok(Self { library: token::load_module(path)?, rejected_pins: HashSet::new() })
    }

    fn is_rejected_pin(&self, token: &str, pin: &[u8]) -> bool {
        self.rejected_pins.contains(&self.fingerprint(token, pin))
    }

    fn remember_rejected_pin(&mut self, token: &str, pin: &[u8]) {
        self.rejected_pins.insert(self.fingerprint(token, pin));
    }

    /// Hashes a PIN with the `HashSet`'s random seed, so the hash is useless outside this process.
    fn fingerprint(&self, token: &str, pin: &[u8]) -> u64 {
        self.rejected_pins.hasher().hash_one((token, pin))
    }
}

fn read_pin(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let bytes = Zeroizing::new(keystead_files::text::read_bytes(path)?);
    let pin = bytes.trim_ascii();
    if pin.is_empty() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "there is no PIN in it"));
    }
    Ok(Zeroizing::new(pin.to_vec()))
}

/// Returns the IV, and the ciphertext with its tag.
fn parse_ciphertext(ciphertext: &[u8]) -> Option<(&[u8], &[u8])> {
    let (iv, encrypted) = match ciphertext.split_first()? {
        (&VERSION, rest) => rest.split_at_checked(IV_LEN)?,
        (&LONG_IV_VERSION, rest) => rest.split_at_checked(LONG_IV_LEN)?,
        _ => return None,
    };
    (encrypted.len() == KEY_LEN + TAG_LEN).then_some((iv, encrypted))
}
