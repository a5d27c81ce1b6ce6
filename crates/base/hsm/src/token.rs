//! Finds a PKCS#11 token, logs in to it, and finds its keys.

use std::path::Path;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::object::{Attribute, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, SessionState, UserType};
use cryptoki::slot::{Slot, TokenInfo};
use cryptoki::types::RawAuthPin;

use crate::error::Pkcs11Error;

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

/// Opens a read-write session, because CloudHSM has no other. A token that refuses it, such as a
/// write-protected one, gets a read-only session, which is enough to use its keys.
pub(crate) fn open_session(library: &Pkcs11, slot: Slot) -> Result<Session, Error> {
    library.open_rw_session(slot).or_else(|error| library.open_ro_session(slot).or(Err(error)))
}

pub(crate) fn is_logged_in(session: &Session) -> Result<bool, Error> {
    let state = session.get_session_info()?.session_state();
    Ok(matches!(state, SessionState::RoUser | SessionState::RwUser))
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
