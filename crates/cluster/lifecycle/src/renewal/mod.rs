//! Renews the certificates that come from a recovery kit: those of nodes, and those of operators.
//!
//! ```text
//! the kit's CA for nodes ─► an issuer for one machine's names ─► that machine ─► its node renews
//! the kit's CA for operators ─► a certificate, when it is used ─► one from the cluster's issuer
//! ```
//!
//! A renewal keeps the key and the names. It always commits a command, so it needs a majority and
//! has an audit record. Design decision 17 has the reasons.

mod error;
mod node_issuers;
#[cfg(test)]
mod node_tests;
mod nodes;
mod operators;
mod proof;
mod renewed_file;
mod rules;
mod signing;
#[cfg(test)]
mod tests;

pub use error::RenewalError;
pub use node_issuers::{LOCAL_ISSUER_MARK, hand_over};
pub use nodes::{NodeRenewal, RenewalStatus, served_file};
pub use operators::{OperatorTrust, expiry_of, stems_from_kit};
pub use proof::Flaw;
pub use rules::{is_copy, is_due, lasts_too_long, operation};
pub use signing::{SigningCa, to_pem};
