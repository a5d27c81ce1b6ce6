//! The state that a member gives to `keystead recover`, and its messages.

use std::io;
use std::net::IpAddr;

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use keystead_types::NodeId;

use super::proto::state_part::Part;
use super::{convert, proto};
use crate::machine::offline::{Doubts, KnownMember};
use crate::proto_codec::ProtoCodec;

#[derive(Debug, Clone)]
pub struct MemberState<Backup = Vec<u8>> {
    pub name: String,
    pub node: NodeId,
    /// Whether the member has just passed a read barrier.
    pub serves: bool,
    pub doubts: Doubts,
    /// The last index that the member knows to be committed.
    pub committed_index: u64,
    pub members: Vec<KnownMember>,
    /// An encrypted backup of the state after all entries of the member's log.
    pub backup: Backup,
}

/// A state whose backup is written while it is sent.
pub type OutgoingState = MemberState<BoxStream<'static, io::Result<Vec<u8>>>>;

/// Who asks for the state.
#[derive(Debug, Clone, Copy)]
pub struct StateCaller {
    pub address: IpAddr,
    /// If not, the caller has proved the join secret.
    pub has_root_key: bool,
}

/// Returns the messages that follow the proof.
pub(super) fn encode(state: Option<OutgoingState>) -> BoxStream<'static, io::Result<Part>> {
    let Some(state) = state else { return stream::iter([Ok(Part::NoState(true))]).boxed() };
    let members = state.members.into_iter().map(|member| proto::KnownMember {
        node_id: member.id.0,
        name: member.name,
        address: member.address,
        is_voter: member.is_voter,
    });
    let summary = proto::StateSummary {
        name: state.name,
        node_id: state.node.0,
        serves: state.serves,
        verdict: state.doubts.verdict.as_ref().map(convert::to_bytes),
        diverged_at: state.doubts.diverged_at,
        has_lost_data: state.doubts.has_lost_data,
        committed_index: state.committed_index,
        members: members.collect(),
    };
    let backup = state.backup.map_ok(|bytes| Part::Backup(bytes.into()));
    stream::iter([Ok(Part::Summary(summary))]).chain(backup).boxed()
}

pub(super) fn decode(summary: proto::StateSummary, backup: Vec<u8>) -> io::Result<MemberState> {
    let verdict = summary.verdict.map(|bytes| ProtoCodec::decode(bytes, "verdict of a member"));
    let members = summary.members.into_iter().map(|member| KnownMember {
        id: NodeId(member.node_id),
        name: member.name,
        address: member.address,
        is_voter: member.is_voter,
    });
    Ok(MemberState {
        name: summary.name,
        node: NodeId(summary.node_id),
        serves: summary.serves,
        doubts: Doubts {
            verdict: verdict.transpose()?,
            diverged_at: summary.diverged_at,
            has_lost_data: summary.has_lost_data,
        },
        committed_index: summary.committed_index,
        members: members.collect(),
        backup,
    })
}
