//! The integration tests of this crate, in one binary so that they compile and link once.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]
#![allow(clippy::disallowed_methods, reason = "tests need no supervisor")]

mod barrier;
mod batches;
mod common;
mod crash_points;
mod damage;
mod erasure;
mod restart;
mod root_key_rotation;
mod traps;
mod unwritten_rows;
