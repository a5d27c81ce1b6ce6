//! The integration tests of this crate, in one binary so that they compile and link once.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod cbor;
mod protos;
mod query;
mod table;
mod wire;
