//! Simulates a whole Region in one thread. Real `keystead-raft` nodes run on a simulated network,
//! disks and clocks. A random seed determines what the clients do and which faults occur.
//!
//! ```text
//! plan (seed) ─► faults ─► hosts (disk, clock, node) ◄─► network ◄─► clients
//!                                     │                                 │
//!                                     └──────────► ledger ◄─────────────┘
//! ```
//!
//! The simulation uses tokio's paused clock, so time passes only when all tasks are idle. Only one
//! thing does not follow from the seed: tokio wakes the waiters of a `tokio::sync::watch` in random
//! order, and seeding that order needs a global compiler flag. The simulation is written not to
//! depend on that order, and nearly every seed gives the same trace each time.

pub mod archive;
mod clients;
mod clock;
mod commands;
pub mod disaster;
mod disk;
mod fault_schedule;
mod faults;
pub mod healing;
mod host;
mod image;
mod key_commands;
mod ledger;
mod network;
#[cfg(test)]
mod partial_partition;
mod run;
#[cfg(test)]
mod serving;
#[cfg(test)]
mod slow_disks;
mod transport;
mod world;

pub use run::{Report, run};

/// Derives an independent seed for the random stream that `name` identifies.
fn derive_seed(seed: u64, name: &[u64]) -> u64 {
    name.iter().fold(seed, |mixed, number| {
        // SplitMix64.
        let mixed = (mixed ^ number).wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}
