//! The traits through which this crate reaches time, randomness, peers, the disk and an archive.
//!
//! The rest of the crate uses only these traits, so that a simulation can replace them.

mod archive;
mod clock;
mod entropy;
mod store;
mod transport;

pub use archive::Archive;
pub use clock::{Clock, SystemClock};
pub use entropy::{Entropy, EntropyError, SystemEntropy};
pub use store::{Batch, BatchOperation, Column, KeyRange, Order, Row, Store, SyncCallback};
pub use transport::{
    AppendRequest, AppendRequests, AppendResponse, AppendResponses, CancelSignal,
    ConnectionPurpose, LeaderTransferRequest, LeaderTransferResponse, LeadershipConfirmation,
    MemberService, NoAnswer, NoPeers, Peer, PeerSnapshot, Proposal, ReplicationClosed, RpcError,
    SnapshotResponse, StreamingError, Transport, Vote, VoteRequest, VoteResponse,
};
