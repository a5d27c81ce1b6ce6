//! Connections: listeners, TLS, and the identification of clients.
#![forbid(unsafe_code)]

pub mod accept;
pub mod bearer_secrets;
pub mod body;
pub mod budget;
pub mod cause;
pub mod certificate_damage;
pub mod certificate_expiry;
pub mod certificate_facts;
mod chain;
pub mod client;
pub mod client_certificate;
mod delegate_async_write;
pub mod draining;
mod idle_strangers;
pub mod listener;
mod metered;
pub mod outbound;
pub mod pem;
pub mod pinned_certificates;
pub mod proxies;
pub mod read_timeout;
pub mod slots;
pub mod staggered;
pub mod stream_listener;
pub mod tls;
pub mod tls_error;
mod tls_files;
pub mod trusted_cas;
pub mod validity;
pub mod workloads;
