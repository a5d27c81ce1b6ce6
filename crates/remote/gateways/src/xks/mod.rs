//! An external key store (XKS) proxy, through which AWS KMS encrypts with keys held in Keystead.
//!
//! The proxy accepts connections from AWS, so it runs in its own process as an ordinary client of
//! the cluster. It holds no key material. Policies, key states and auditing apply to all its calls.

mod api;
mod callers;
mod client_certificate;
mod credentials;
mod kms;
mod refusal;
mod service;

pub use api::XksApi;
pub use callers::AllowedCallers;
pub use client_certificate::ClientCertificateCheck;
pub use credentials::Credentials;
pub use kms::Kms;
pub use refusal::RefusalLog;
pub use service::XksService;
