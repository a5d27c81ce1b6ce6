//! The seals of the root key: automatic seals, and manual seals for which a node waits.
//!
//! ```text
//! start ─► automatic seals ─► root key ─► the node runs
//!              │ none opens                  ▲        │ keystead seal now
//!              └─► Gate: passphrase, shares ─┘◄───────┘ (a new process)
//! ```

mod at_hand;
mod automatic;
mod change;
mod error;
mod gate;
#[cfg_attr(not(feature = "kms-seal"), path = "no_kms.rs")]
mod kms;
mod secrets;
mod succession;

pub use at_hand::run_seals;
pub use automatic::AutomaticSeals;
pub use change::{NewSeal, SealState, have_people, states, warnings};
pub use change::{add_seal, add_sealed_root, confirm_seal, remove_seals, unproven_without};
pub use error::SealChangeError;
pub use gate::{Gate, GateError, Opened};
pub use keystead_hsm::Pkcs11Key;
pub use keystead_region::next_root::NextRootKey;
pub use kms::KmsKey;
pub use secrets::Wrong;
pub use secrets::{Progress, SecretError, Secrets};
pub use succession::PeopleSeals;
pub use succession::{prepare_root, rotate_root};
