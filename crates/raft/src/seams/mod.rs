//! The seams between this crate and the world: time, randomness, peers, the disk and an archive.
//!
//! Everything else in the crate is written against them, so that a simulation can stand in.

mod archive;
mod clock;
mod entropy;
mod store;
mod transport;

pub use archive::Archive;
pub use clock::{Clock, SystemClock};
pub use entropy::{Entropy, EntropyError, SystemEntropy};
pub use store::{Batch, Column, KeyRange, Operation, Order, Row, Store, Synced};
pub use transport::{
    AppendRequest, AppendResponse, Appended, Appends, Cancel, Confirmation, Link, NoAnswer,
    NoPeers, Peer, PeerSnapshot, Pipeline, Proposal, ReplicationClosed, RpcError, SnapshotResponse,
    StreamAppended, StreamingError, TransferRequest, TransferResponse, Transport, Vote,
    VoteRequest, VoteResponse,
};
