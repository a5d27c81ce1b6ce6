//! The tasks that a node runs for one place of the archive.
//!
//! The `witness` comes first, and decides whether the node serves. Then the `writer` appends segments,
//! `bases` writes, tests and removes bases, and the `survey` looks at the place once a minute.
//! `roll_calls` tells a restore elsewhere that the cluster still runs.

mod archiver;
mod bases;
mod branches;
mod comparison;
mod end;
mod fork_record;
mod incarnations;
mod listing;
mod roll_calls;
mod service;
mod strict;
mod survey;
#[cfg(test)]
mod tests;
mod witness;
mod writer;

pub use roll_calls::answer_roll_calls;
pub use service::{spawn_archive, write_forever};
pub use strict::follow_strict_setting;
