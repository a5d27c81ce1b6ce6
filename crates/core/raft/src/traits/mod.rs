//! The traits through which this crate reaches time, randomness, peers and the disk.
//!
//! A running node uses only these traits for them, so that a simulation can replace them.

mod clock;
mod diverged_state;
mod entropy;
mod store;
mod transport;

pub use clock::{Clock, SystemClock};
pub use diverged_state::DivergedStateStore;
pub use entropy::{Entropy, EntropyError, SystemEntropy};
pub use store::{Batch, BatchOperation, Column, KeyRange, Order, Row, Store, SyncCallback};
pub use transport::{
    AppendRequest, AppendRequests, AppendResponse, AppendResponses, CancelSignal,
    ConnectionPurpose, LeaderTransferRequest, LeaderTransferResponse, LeadershipConfirmation,
    MemberService, NoAnswer, NoPeers, Peer, PeerSnapshot, Proposal, ReplicationClosed, RpcError,
    SnapshotResponse, StreamingError, Transport, Vote, VoteRequest, VoteResponse,
};
