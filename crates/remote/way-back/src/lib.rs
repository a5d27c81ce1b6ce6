//! Finds the commands that undo an intruder's changes, for `keystead audit trace`.
//!
//! Each change writes values to *settings*, such as the policy of a key or the target of an alias.
//! The crate replays all changes of the audit trail, and keeps two values of each setting: the
//! present one, and the one that it would have without the intruder. Where the two differ, it prints
//! the commands that lead from the first to the second.
#![forbid(unsafe_code)]

mod admission;
mod command;
mod decisions;
mod documents;
mod effects;
mod event;
mod facts;
mod history;
mod ledger;
mod present;
mod replay;
mod revoked_authors;
mod rights;
mod setting;
mod statements;
mod undo;

pub use present::PresentState;
pub use replay::{Findings, investigate};
pub use undo::{Check, Step};
