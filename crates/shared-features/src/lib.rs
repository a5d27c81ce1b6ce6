//! This crate has no code. Its manifest turns on the features that outside crates have in the tests.
//!
//! Cargo compiles a crate again when its features change, and with it every crate that uses it.
//! `scripts/quickstart` builds this crate beside the program, so that `scripts/test` finds those
//! dependencies compiled. `scripts/check-shared-features` names the features that are missing here.
//!
//! `cargo hakari` does the same with a crate on which all others depend. Nothing depends on this
//! one, so that features for tests, such as tokio's `test-util`, stay out of the packages.
