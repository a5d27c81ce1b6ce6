//! The KMS v2 plugin of a Kubernetes API server.
//!
//! The plugin is an ordinary client of a Keystead cluster, and keeps neither keys nor state.

mod failover_client;
mod identity;
mod plugin;
pub mod socket;

pub use failover_client::FailoverClient;
pub use identity::ClientCredentials;
pub use plugin::Plugin;
