//! Finds who may use a key, over all possible requests. See `docs/access/console.md#how-to-read-who-may-use-a-key`.
//!
//! Policies, grants and condition keys come from the code that authorises real requests. They become
//! a formula for each [`Actor`] and action. A solver looks for a request that satisfies the formula,
//! and the evaluator of real requests must confirm it. An actor is left out only with a proof.
#![forbid(unsafe_code)]

mod actor;
mod analysis;
mod call;
mod changes;
mod choices;
mod constraints;
mod domains;
mod escalation;
mod examples;
mod iam_changes;
mod key_actions;
mod named;
mod outsiders;
mod public_access;
mod requests;
mod rights;
mod roles;
mod sessions;
#[cfg(test)]
mod tests;
mod world;

pub use actor::Actor;
pub use analysis::Analysis;
pub use call::Given;
pub use changes::KeyVersion;
pub use key_actions::key_resource;
pub use outsiders::OpenRole;
pub use public_access::PublicStatement;
pub use roles::Reached;
pub use world::{OutOfTime, World};
