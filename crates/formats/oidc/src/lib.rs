//! OpenID Connect: fetches the keys of issuers and verifies their tokens.
#![forbid(unsafe_code)]

mod aws_claims;
mod condition_keys;
mod fetch;
mod issuers;
mod json;
mod jwks;
mod jwks_store;
mod jwt;

pub use aws_claims::AwsClaims;
pub use condition_keys::ConditionKeys;
pub use issuers::{IssuerConfig, IssuerConfigError, Issuers, KeySource};
pub use jwks_store::JwksStore;
pub use jwt::{Claims, TokenError, UnverifiedToken};

#[cfg(test)]
mod tests;
