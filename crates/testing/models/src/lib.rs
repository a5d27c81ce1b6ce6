//! Small models of Keystead's own protocols, in which Stateright visits every state.
//!
//! A model describes what can happen to a few nodes, and in which order. Where a node decides
//! something, the model calls the function that the product calls. The properties come from
//! `docs/guarantees/consistency.md`, and are judged by facts that no node knows.
//!
//! Each model has three kinds of test:
//!
//! - All promises hold within small bounds, and each interesting event happens at least once.
//! - The same holds within larger bounds. `scripts/long models` runs these tests.
//! - With a `Mistake`, the checker finds a counterexample. The product has none of these mistakes.
//!
//! The crate consists of tests alone, so no program links it.
#![cfg(test)]

mod barrier;
mod checking;
mod clones;
mod healing;
mod raft;
mod rollback;
