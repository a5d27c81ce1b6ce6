//! How the library, its slot and its token describe themselves.

use cryptoki_sys::*;
use keystead_pkcs11_file::TOKEN_LABEL;

use crate::sessions::{MAX_SESSIONS, Session, Sessions};

/// The id of the only slot.
pub const SLOT: CK_SLOT_ID = 0;
const MANUFACTURER: &str = "Keystead";

pub fn of_library(standard: CK_VERSION) -> CK_INFO {
    CK_INFO {
        cryptokiVersion: standard,
        manufacturerID: padded(MANUFACTURER),
        flags: 0,
        libraryDescription: padded("Keystead PKCS#11 module"),
        libraryVersion: release(),
    }
}

pub fn of_slot() -> CK_SLOT_INFO {
    CK_SLOT_INFO {
        slotDescription: padded("Keystead"),
        manufacturerID: padded(MANUFACTURER),
        flags: CKF_TOKEN_PRESENT,
        hardwareVersion: release(),
        firmwareVersion: release(),
    }
}

pub fn of_token(sessions: &Sessions) -> CK_TOKEN_INFO {
    CK_TOKEN_INFO {
        label: padded(TOKEN_LABEL),
        manufacturerID: padded(MANUFACTURER),
        model: padded("KMS"),
        serialNumber: padded("1"),
        // CKF_WRITE_PROTECTED would forbid read-write sessions, and OpenSSH opens no others.
        flags: CKF_TOKEN_INITIALIZED | CKF_USER_PIN_INITIALIZED,
        ulMaxSessionCount: MAX_SESSIONS as CK_ULONG,
        ulSessionCount: sessions.count(CKF_SERIAL_SESSION) as CK_ULONG,
        ulMaxRwSessionCount: MAX_SESSIONS as CK_ULONG,
        ulRwSessionCount: sessions.count(CKF_RW_SESSION) as CK_ULONG,
        ulMaxPinLen: 255,
        ulMinPinLen: 0,
        ulTotalPublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePublicMemory: CK_UNAVAILABLE_INFORMATION,
        ulTotalPrivateMemory: CK_UNAVAILABLE_INFORMATION,
        ulFreePrivateMemory: CK_UNAVAILABLE_INFORMATION,
        hardwareVersion: release(),
        firmwareVersion: release(),
        utcTime: padded(""),
    }
}

pub fn of_session(sessions: &Sessions, session: &Session) -> CK_SESSION_INFO {
    let state = sessions.state_of(session);
    CK_SESSION_INFO { slotID: SLOT, state, flags: session.flags, ulDeviceError: 0 }
}

fn release() -> CK_VERSION {
    CK_VERSION {
        major: env!("CARGO_PKG_VERSION_MAJOR").parse().unwrap_or_default(),
        minor: env!("CARGO_PKG_VERSION_MINOR").parse().unwrap_or_default(),
    }
}

/// The standard fills texts up with spaces, and does not end them with a zero.
fn padded<const LEN: usize>(text: &str) -> [u8; LEN] {
    std::array::from_fn(|position| text.as_bytes().get(position).copied().unwrap_or(b' '))
}
