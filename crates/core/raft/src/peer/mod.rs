//! The network between members: gRPC over mutual TLS 1.3.
//!
//! ```text
//! GrpcTransport ─► TLS; the server must prove that it is the dialled node ─► PeerListener ─► Inbox
//! join          ─► TLS, certificates unchecked; both sides prove the join secret ─► JoinHandler
//! ```

mod claimant;
mod client;
mod connector;
mod convert;
mod identify;
pub mod join;
mod last_addresses;
mod link;
mod listener;
mod member_certificate;
mod member_state;
mod multiplexer;
mod other_incarnations;
mod seeds;
mod service;
mod snapshot_stream;
mod state_request;
mod tls;

pub use crate::healing::HealingObstacle;
pub use crate::membership::cluster_identity::{ClusterIdentity, member_dns_name};
pub use claimant::ClaimantId;
pub use client::GrpcTransport;
pub use identify::{ShownIdentity, identify, is_sealed_at};
pub use join::confirmation::{ClaimAnswer, ask_for_confirmation};
pub use last_addresses::LastAddresses;
pub use listener::PeerListener;
pub use member_state::{MemberState, OutgoingState, StateCaller};
pub use seeds::resolve_addresses;
pub use state_request::{StateAnswer, ask_for_state};
pub use tls::{IdentityError, NodeTlsIdentity, is_member_certificate};

/// The messages, the servers and the clients, generated from `proto/keystead/peer/v1`.
#[allow(unused_qualifications, clippy::all, clippy::pedantic)]
pub(crate) mod proto {
    include!(concat!(env!("OUT_DIR"), "/keystead.peer.v1.rs"));
}

/// The gRPC metadata key that names the target node of a call.
const TARGET_NODE_HEADER: &str = "keystead-to";
/// The size limit of a gRPC message. Batches of log entries are the largest messages.
const MAX_MESSAGE_BYTES: usize = 64 << 20;
