//! Compares all sources of a cluster's state, and plans the recovery that loses least.
//!
//! ```text
//! storage locations ─► Inventory ─┐
//! this node's data directory ─────┼─► Survey: histories ─► Plan ─► a new incarnation, or advice
//! the members that answer ────────┘
//! ```
//!
//! The commands and the simulation of disasters both use this crate. ADR 13 has the reasons.
#![forbid(unsafe_code)]

mod caution;
mod choice;
mod descent;
mod history;
mod inventory;
mod plan;
mod reading;
mod side_by_side;
mod source;
mod survey;
#[cfg(test)]
mod tests;

pub use caution::Caution;
pub use history::{History, Shortfall};
pub use inventory::{Inventory, ListedArchive, ListedBackup, Place};
pub use plan::{Action, Plan};
pub use reading::{ReadSettings, RootKeys};
pub use source::{Claim, EarlierState, NodeReport, Problem, Source, SourceKind, Unread};
pub use survey::{LocalDisk, Survey};
