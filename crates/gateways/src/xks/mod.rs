//! An XKS proxy, so that keys held here protect data in AWS.
//!
//! AWS connects to the proxy, so it runs as a separate process and an ordinary client of the
//! cluster. It holds no key material. Policies, key states and auditing apply to all its calls.

mod credentials;
mod keys;
mod kms;
mod service;

pub use credentials::Credentials;
pub use keys::XksApi;
pub use kms::Kms;
pub use service::XksService;
