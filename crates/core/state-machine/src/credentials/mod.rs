//! One model for all credentials: where each comes from, and which are revoked. See design decision 21.
//!
//! Access keys, tokens and enrolments keep their own records. `credential_registry` adds their
//! origins, the certificates that were used, and the revocations.

mod links;
mod listing;
mod plan;
mod revocations;
mod token_sources;

pub use listing::{Credential, CredentialMarker, CredentialStatus, kmip_use_id};
pub use plan::RevocationPlan;
