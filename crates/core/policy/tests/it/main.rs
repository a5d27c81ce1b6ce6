//! The integration tests of this crate, in one binary so that they compile and link once.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod comparison;
mod corpus;
mod grants;
mod language;
mod support;
mod symbolic;
mod withheld_iam;
