//! Calls to a PKCS#11 token: find it, log in, and create and use AES keys.

use std::path::Path;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Function, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::{Slot, TokenInfo};
use cryptoki::types::RawAuthPin;
use zeroize::Zeroizing;

use crate::error::Pkcs11Error;

pub(crate) const KEY_LEN: usize = 32;
pub const IV_LEN: usize = 12;
/// The all-zero placeholder passed to a token that generates the IV itself. Never used as an IV.
const PLACEHOLDER_IV: [u8; IV_LEN] = [0; IV_LEN];
pub(crate) const TAG_LEN: usize = 16;

pub(crate) fn load_module(path: &Path) -> Result<Pkcs11, Pkcs11Error> {
    Pkcs11::new(path).map_err(|cause| Pkcs11Error::ModuleLoad { path: path.to_owned(), cause })
}

/// Finds the token with this label. Initialises the module first if necessary.
pub(crate) fn find_token(library: &Pkcs11, label: &str) -> Result<(Slot, TokenInfo), Pkcs11Error> {
    match library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
        Ok(()) | Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {}
        Err(error) => return Err(error.into()),
    }
    let mut present_labels = Vec::new();
    let mut found = Vec::new();
    for slot in library.get_slots_with_token()? {
        // A token that does not respond must not hide the others.
        let Ok(token) = library.get_token_info(slot) else { continue };
        if token.label() == label {
            found.push((slot, token));
        } else if token.token_initialized() {
            present_labels.push(token.label().to_owned());
        }
    }
    match found.pop() {
        None => Err(Pkcs11Error::NoToken { token: label.to_owned(), present_labels }),
        Some(token) if found.is_empty() => Ok(token),
        Some(_) => Err(Pkcs11Error::SeveralTokens(label.to_owned())),
    }
}

/// Logs in. Returns `false` for a wrong PIN. Refuses to try if a wrong PIN would lock the token.
pub(crate) fn log_in(
    session: &Session,
    token: &TokenInfo,
    pin: &[u8],
) -> Result<bool, Pkcs11Error> {
    use RvError::{PinIncorrect, PinInvalid, PinLenRange, PinLocked, UserAlreadyLoggedIn};
    let label = token.label().to_owned();
    if token.user_pin_locked() {
        return Err(Pkcs11Error::Locked(label));
    }
    if token.user_pin_final_try() {
        return Err(Pkcs11Error::OnePinAttemptLeft(label));
    }
    match session.login_with_raw(UserType::User, &RawAuthPin::new(Box::new(pin.to_vec()))) {
        // Other code in this process may have logged in, or an earlier session was not closed.
        Ok(()) | Err(Error::Pkcs11(UserAlreadyLoggedIn, _)) => Ok(true),
        Err(Error::Pkcs11(PinLocked, _)) => Err(Pkcs11Error::Locked(label)),
        Err(Error::Pkcs11(PinIncorrect | PinInvalid | PinLenRange, _)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn find_key(
    session: &Session,
    token: &str,
    key: &str,
) -> Result<Option<ObjectHandle>, Pkcs11Error> {
    let found = session.find_objects(&[
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        Attribute::Token(true),
        Attribute::Label(key.into()),
    ])?;
    match found[..] {
        [] => Ok(None),
        [key] => Ok(Some(key)),
        _ => {
            let (token, key) = (token.to_owned(), key.to_owned());
            Err(Pkcs11Error::SeveralKeys { token, key })
        }
    }
}

/// Creates a key that cannot leave the token.
pub(crate) fn generate_key(session: &Session, label: &str) -> Result<ObjectHandle, Error> {
    let template = [
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        Attribute::ValueLen(KEY_LEN.try_into()?),
        Attribute::Label(label.into()),
        Attribute::Token(true),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::Encrypt(true),
        Attribute::Decrypt(true),
    ];
    session.generate_key(&Mechanism::AesKeyGen, &template)
}

/// Rejects a key that could leave the token, or that does not have 256 bits.
pub(crate) fn reject_weak_key(
    session: &Session,
    key: ObjectHandle,
    label: &str,
) -> Result<(), Pkcs11Error> {
    let asked = [AttributeType::Sensitive, AttributeType::Extractable, AttributeType::ValueLen];
    let weak = |attribute: &Attribute| match attribute {
        Attribute::Sensitive(sensitive) => !sensitive,
        Attribute::Extractable(extractable) => *extractable,
        Attribute::ValueLen(len) => usize::from(*len) != KEY_LEN,
        _ => false,
    };
    if session.get_attributes(key, &asked)?.iter().any(weak) {
        return Err(Pkcs11Error::WeakKey(label.to_owned()));
    }
    Ok(())
}

/// Encrypts with AES-GCM and returns `IV ‖ ciphertext ‖ tag`. Decrypts the result as a check,
/// because some tokens use a different IV than they report, or return the IV in another place.
pub(crate) fn encrypt(
    session: &Session,
    token: &str,
    key: ObjectHandle,
    plaintext: &[u8],
    aad: &[u8],
) -> Result<Vec<u8>, Pkcs11Error> {
    let mut iv = PLACEHOLDER_IV;
    session.generate_random_slice(&mut iv)?;
    let mut encrypted = session.encrypt(&aes_gcm(&mut iv, aad)?, key, plaintext);
    if let Err(Error::Pkcs11(RvError::MechanismParamInvalid | RvError::ArgumentsBad, _)) = encrypted
    {
        // Some tokens, such as AWS CloudHSM, reject an IV that the caller chose. They expect zeros,
        // which they overwrite with an IV of their own.
        iv = PLACEHOLDER_IV;
        encrypted = session.encrypt(&aes_gcm(&mut iv, aad)?, key, plaintext);
    }
    let encrypted = encrypted?;
    match decrypt(session, key, iv, &encrypted, aad) {
        Ok(decrypted) if *decrypted == plaintext && iv != PLACEHOLDER_IV => {
            Ok([&iv, &encrypted[..]].concat())
        }
        Err(error) if !is_decryption_failure(&error) => Err(error.into()),
        _ => Err(Pkcs11Error::BrokenAesGcm(token.to_owned())),
    }
}

pub(crate) fn decrypt(
    session: &Session,
    key: ObjectHandle,
    mut iv: [u8; IV_LEN],
    encrypted: &[u8],
    aad: &[u8],
) -> Result<Zeroizing<Vec<u8>>, Error> {
    session.decrypt(&aes_gcm(&mut iv, aad)?, key, encrypted).map(Zeroizing::new)
}

fn aes_gcm<'a>(iv: &'a mut [u8; IV_LEN], aad: &'a [u8]) -> Result<Mechanism<'a>, Error> {
    Ok(Mechanism::AesGcm(GcmParams::new(iv, aad, (TAG_LEN * 8).try_into()?)?))
}

/// Whether an error means that the token cannot decrypt a ciphertext. This includes the generic
/// errors, because SoftHSM and others return those for a wrong tag.
pub(crate) fn is_decryption_failure(error: &Error) -> bool {
    use RvError::{EncryptedDataInvalid, EncryptedDataLenRange, FunctionFailed, GeneralError};
    matches!(
        error,
        Error::Pkcs11(
            EncryptedDataInvalid | EncryptedDataLenRange | FunctionFailed | GeneralError,
            Function::Decrypt
        )
    )
}
