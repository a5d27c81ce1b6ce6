//! Compares all sources of a cluster's state, and plans the recovery that loses least.
//!
//! ```text
//! storage locations ─► Inventory ─┐
//! this node's data directory ─────┼─► Survey: histories ─► Plan ─► a new incarnation, or advice
//! the members that answer ────────┘
//! ```
//!
//! The commands and the simulation of disasters both run the [`procedures`]. `README.md` has the overview.
#![forbid(unsafe_code)]

mod caution;
mod choice;
mod descent;
pub mod ending_tokens;
mod history;
mod inventory;
mod plan;
pub mod procedures;
mod reading;
pub mod report;
mod side_by_side;
mod source;
mod survey;
#[cfg(test)]
mod tests;

pub use caution::Caution;
pub use history::{History, Shortfall};
pub use inventory::{Inventory, ListedArchive, ListedBackup, Place};
pub use plan::{Action, Obstacle, Plan};
pub use reading::{ReadSettings, RootKeys};
pub use source::{Claim, EarlierState, NodeReport, Problem, Source, SourceKind, Unread};
pub use survey::{LocalDisk, Survey};
