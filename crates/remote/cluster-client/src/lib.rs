//! The client of a cluster that the commands, the console and the gateways share: typed calls, one
//! pager, and the questions that both the commands and the console ask.
#![forbid(unsafe_code)]

mod backend;
mod iam;
pub mod inventory;
pub mod key_name;
pub mod key_users;
mod kms;
mod new_key;
pub mod pager;
pub mod policy_edit;
pub mod preview;
mod public_key_use;
pub mod stored_keys;
pub mod usage;
pub mod version_use;
pub mod words;

pub use backend::{AccountAccess, AccountTrail, Backend, ClusterTrail, OperatorAccess};
pub use iam::IamLists;
pub use kms::{Kms, Reply, to_millis};
pub use new_key::NewKey;
pub use public_key_use::public_key_warning;
