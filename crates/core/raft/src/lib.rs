//! Consensus and storage: openraft on one RocksDB, snapshots, and the read barrier.
//!
//! ```text
//! propose ─► encrypted command ─► openraft ─► log ─► committed ─► state machine ─► View
//! barrier ─► read index ◄── leader                                                  │
//!    └────────────────────► waits until the View includes that index ◄──────────────┘
//! ```
//!
//! No other crate uses openraft or RocksDB directly. A [`Node`] accesses time, randomness, peers
//! and the disk through the traits in [`traits`].
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no supervisor"))]

mod advice;
mod background;
mod blocking;
mod codec;
mod commit_index_guard;
#[cfg(feature = "testkit")]
pub mod decisions;
mod disk;
mod election;
mod erase;
mod failpoint;
mod file_check;
mod healer;
mod healing;
mod health;
mod history;
mod inbox;
mod latencies;
mod log;
mod machine;
mod membership;
mod network;
mod node;
mod node_core;
mod node_metadata;
mod options;
mod own_commands;
pub mod peer;
mod peer_cache;
#[cfg(test)]
mod pitfall_tests;
mod proposal_queue;
mod propose;
mod proto_codec;
mod reads;
mod requests;
mod root_key_rotation;
mod runtime;
#[cfg(test)]
mod single_node;
mod snapshot_data;
mod snapshot_schedule;
mod status;
#[cfg(test)]
mod storage_suite;
mod store;
mod stored_state;
mod time;
mod timings;
pub mod traits;
mod types;

// This dependency has no code. It gives the linker the compiled RocksDB.
use keystead_rocksdb_library as _;

pub use advice::RECOVERY_ADVICE;
pub use disk::{DiskGuard, DiskSpace, MinFreeSpace};
pub use erase::EraseError;
pub use failpoint::CRASH_POINTS;
pub use healer::{HealingAct, HealingOptions};
pub use healing::{
    AddressHolder, ClaimFacts, Confirmed, EnrolFacts, EnrolStep, HUNG_DISK_AFTER, LastEntry,
    NotConfirmed, Predecessor, judge_claim, next_enrol_step,
};
pub use history::committed_log::CommittedEntry;
pub use history::disk_verdict::{DiskVerdict, RolledBack};
pub use history::divergence::{Comparison, Verdict};
pub use history::fork::{Fork, ForkCause};
pub use history::landmark::Landmark;
pub use history::repair::{RepairError, RepairReport};
pub use inbox::Inbox;
pub use machine::{SnapshotStore, offline};
pub use membership::member::Member;
pub use membership::member_claim::MemberClaim;
pub use node::{InitialiseError, Node, StartError};
pub use node_metadata::{FORMAT_VERSION, NodeMetadata, NodeMetadataError};
pub use options::{NodeOptions, ReadConsistency};
pub use reads::read_holds::ReadHold;
pub use requests::{
    AckReport, HistoryReport, MemberInfo, MembershipChange, MembershipChangeError,
    MembershipStatus, NextRootKey, NotLeader, ProposeError, Unavailable,
};
pub use runtime::{SeedableRuntime, seed_openraft_rng};
pub use snapshot_data::{IncomingSnapshot, SnapshotData};
pub use status::{MemberStatus, Role, Status};
#[cfg(feature = "testkit")]
pub use store::SimStore;
pub use store::{MemStore, OpenError, RocksStore};
pub use timings::Timings;
