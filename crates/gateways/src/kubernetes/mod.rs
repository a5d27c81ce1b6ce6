//! The KMS v2 plugin of a Kubernetes API server.
//!
//! It is an ordinary client of the cluster, and keeps neither keys nor state.

mod identity;
mod nodes;
mod plugin;
pub mod socket;

pub use identity::Identity;
pub use nodes::FailoverClient;
pub use plugin::Plugin;
