//! The seals that protect the root key: automatic seals, and manual seals that an operator opens.
//!
//! ```text
//! start ─► try the automatic seals ─► one opens ─► root key ─► the node runs
//!              │ none opens                           ▲             │ `keystead node seal`
//!              └─► wait for a passphrase or shares ───┘             └─► a new process waits too
//! ```

mod advice;
mod automatic;
mod change;
mod error;
mod gate;
mod handover;
mod kms;
mod open_seals;
mod prepared;
mod root_rotation;
mod secrets;

pub use advice::{ClearSealFile, PACKAGED_SEAL_FILE, advice_on_unused_seals};
pub use automatic::AutomaticSeals;
pub use change::{NewSeal, SealStatus, has_manual_seal, seal_setup_warnings, seal_statuses};
pub use change::{
    add_seal, add_wrapped_root_key, confirm_seal, read_seal_files, remove_seals,
    unverified_remaining_seals,
};
pub use error::SealChangeError;
pub use gate::{OpenedSeal, UnsealError, UnsealGate};
pub use handover::check_holders;
pub use keystead_hsm::Pkcs11Key;
pub use kms::{KmsDriver, KmsKey, install_kms_driver};
pub use open_seals::keep_seals_open;
pub use prepared::{NextRootKey, PreparedChanges};
pub use root_rotation::ManualSealOptions;
pub use root_rotation::{prepare_root_key, rotate_root_key};
pub use secrets::FailedAttempts;
pub use secrets::{SecretCollector, SecretError, UnsealProgress};
