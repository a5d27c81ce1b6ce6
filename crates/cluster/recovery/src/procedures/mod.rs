//! The steps of the commands that recover a cluster, in their order and with their refusals.
//!
//! A procedure reaches files, sockets and the terminal only through the traits in `environment.rs`.
//! The crate `cli` implements them for a real machine, and the harness for a simulated one.

mod environment;
pub mod lost_majority;
mod new_incarnation;
pub mod recover;
pub mod restore;
pub mod salvage;
mod state_choice;
mod survey;

pub use environment::{Machine, NewIncarnation, Operator, ServingCluster, Sources};
pub use survey::{Surveyed, take_survey};
