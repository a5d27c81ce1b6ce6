//! This crate has no code. It depends on the libraries that otherwise only tests use.
//!
//! Those libraries turn on features of the program's own dependencies. Cargo unites the features of all
//! members of the workspace, so with this member, `cargo run` and `cargo test` compile each dependency
//! once. `scripts/checks/shared-features` names what is missing here.

// Cargo would report these dependencies as unused.
use {k256 as _, ml_dsa as _, ml_kem as _, proptest as _, rand as _, shake as _};
