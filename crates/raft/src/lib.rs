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

mod advice;
mod background;
mod barrier;
mod blocking;
mod cluster_identity;
mod codec;
mod commit_index_guard;
mod committed_log;
mod copies;
mod disk;
mod disk_verdict;
mod divergence;
mod election_grace;
mod enrol;
mod erase;
mod failpoint;
mod fork;
mod fork_claims;
mod healer;
mod healing;
mod health;
mod history;
mod history_comparison;
mod inbox;
mod landmark;
mod latencies;
mod leader_contact;
mod leadership;
mod leadership_transfer;
mod log;
mod machine;
mod member;
mod member_claim;
mod member_info;
mod member_service;
mod membership;
mod network;
mod new_leader;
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
mod quorum_check;
mod quorum_loss;
mod read_holds;
mod removed_members;
mod repair;
mod requests;
mod rollback_detection;
mod rollback_state;
mod root_key_rotation;
mod round_pacing;
mod rounds;
#[cfg(feature = "testkit")]
mod runtime;
mod service_record;
mod serving;
mod snapshot_data;
mod state_comparison;
mod status;
#[cfg(test)]
mod storage_suite;
mod store;
mod stored_state;
mod time;
mod timings;
pub mod traits;
mod types;
mod unreachable_leader;
mod witness;

pub use advice::RECOVERY_ADVICE;
pub use committed_log::CommittedEntry;
pub use disk::{DiskGuard, DiskSpace, MinFreeSpace};
pub use disk_verdict::{DiskVerdict, RolledBack};
pub use divergence::{Comparison, Verdict};
pub use erase::EraseError;
pub use failpoint::CRASH_POINTS;
pub use fork::{Fork, ForkCause};
pub use healer::{HealingAct, HealingOptions};
pub use healing::{HUNG_DISK_AFTER, NotConfirmed};
pub use inbox::Inbox;
pub use landmark::Landmark;
pub use machine::{SnapshotStore, offline};
pub use member::Member;
pub use member_claim::MemberClaim;
pub use node::{InitialiseError, Node, StartError};
pub use node_metadata::{FORMAT_VERSION, NodeMetadata, NodeMetadataError};
pub use options::{NodeOptions, ReadConsistency};
pub use read_holds::ReadHold;
pub use repair::{RepairError, RepairReport};
pub use requests::{
    AckReport, HistoryReport, MemberInfo, MembershipChange, MembershipChangeError,
    MembershipStatus, NextRootKey, NotLeader, ProposeError, Unavailable,
};
#[cfg(feature = "testkit")]
pub use runtime::{SeedableRuntime, seed_openraft_rng};
pub use snapshot_data::{IncomingSnapshot, SnapshotData};
pub use status::{MemberStatus, Role, Status};
#[cfg(feature = "testkit")]
pub use store::SimStore;
pub use store::{MemStore, OpenError, RocksStore};
pub use timings::Timings;
