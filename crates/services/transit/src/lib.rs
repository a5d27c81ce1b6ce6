//! Serves the transit API of Vault and OpenBao by calling the operations of KMS. See design decision 12.
#![forbid(unsafe_code)]

mod batch;
mod binding;
mod call;
mod change;
mod ciphertext;
mod duration;
mod earlier_behaviour;
mod encryption;
mod fault;
mod fields;
mod hash;
mod headers;
mod json;
mod key_types;
mod keys;
mod kv;
mod macs;
mod mount_routes;
mod mounts;
mod parameters;
mod random;
mod request;
mod routes;
mod sign_in;
mod signatures;
mod signing_options;
mod status;
mod tokens;
mod verb;
mod versioned;

pub use call::Services;
pub use earlier_behaviour::EarlierBehaviour;
pub use kv::failed_writes::{NOT_WRITTEN_STATUS, is_kv_write};
pub use mount_routes::MANAGE_MOUNTS_ACTION;
pub use mounts::Mounts;
pub use routes::{PATH_PREFIX, Reply, serve};
pub use status::status;
pub use tokens::target::may_manage_token;
