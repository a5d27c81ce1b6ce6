//! The KMS v2 plugin of a Kubernetes API server.
//!
//! The plugin is an ordinary client of a Keystead cluster, and keeps neither keys nor state.

mod any_authority;
mod credentials;
mod failover_client;
mod plugin;
pub mod socket;

pub use credentials::ClientCredentials;
pub use failover_client::FailoverClient;
pub use plugin::Plugin;
