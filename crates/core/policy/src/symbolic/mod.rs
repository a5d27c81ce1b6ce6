//! Evaluates policies for all requests at once.
//!
//! [`allowed_requests`] turns the policies of a query into a [`Formula`] over the condition keys that
//! a request can choose. [`find_request`] looks for values that satisfy a formula. It reports
//! [`Failure::Impossible`] only with a proof, and otherwise [`Failure::Undecided`].

mod atom;
mod candidates;
mod conjunction;
mod formula;
mod globs;
mod one_key;
mod pairs;
mod search;
mod sentences;
mod space;
mod translation;

pub use formula::Formula;
pub use search::find_request;
pub use space::{Assignment, Domain, Failure, Space, Values};
pub use translation::{Allowed, RESOURCE, Unknowns, allowed_requests};
