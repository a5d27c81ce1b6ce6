//! Reads the state from the disk of a stopped node, and writes a state to a new disk.
//!
//! Both steps serve to recover a cluster that has permanently lost most or all of its members.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use keystead_crypto::keyring::Keyring;
use keystead_state_machine::View;
use keystead_types::NodeId;
use openraft::EntryPayload;
use openraft::vote::RaftLeaderId;

use super::snapshot::SnapshotStore;
use super::{AppliedPosition, apply_command, install, load, rows};
use crate::codec::Codec;
use crate::health::Health;
use crate::history::disk_verdict::DiskVerdict;
use crate::history::divergence::Divergence;
use crate::log;
use crate::membership::member::Member;
use crate::node_metadata::{NodeMetadata, NodeMetadataError};
use crate::traits::{Batch, Store};
use crate::types::{Entry, LeaderId, LogId, Membership, StoredMembership, Vote};

/// The state on the disk of a node.
#[derive(Debug)]
pub struct StoredState {
    /// The state after all log entries. It includes entries that the node did not know to be
    /// committed, because any of them may have been acknowledged.
    pub view: View,
    /// The last index that the node knew to be committed. `view` may include later entries.
    pub known_committed_index: u64,
    pub last_log_term: u64,
    /// The members by the last entry of the log, with the node itself.
    pub members: Vec<KnownMember>,
    pub doubts: Doubts,
    /// Has the root key of `view`, also if the last entries have rotated it.
    pub keyring: Arc<Keyring>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownMember {
    pub id: NodeId,
    pub name: String,
    pub address: String,
    pub is_voter: bool,
}

pub(crate) fn known_members(membership: &Membership) -> Vec<KnownMember> {
    let describe = |(id, member): (&u64, &Member)| KnownMember {
        id: NodeId(*id),
        name: member.name.clone(),
        address: member.address.clone(),
        is_voter: membership.voter_ids().any(|voter| voter == *id),
    };
    membership.nodes().map(describe).collect()
}

/// What a node has recorded against its own state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Doubts {
    pub verdict: Option<DiskVerdict>,
    /// The log index at which the node found that its state differs from the majority's.
    pub diverged_at: Option<u64>,
    /// Whether the log lacks entries that the node has noted as acknowledged. A recovery also sets this
    /// for other damage that leaves the state readable.
    pub has_lost_data: bool,
}

impl Doubts {
    /// Needs no seal, and writes nothing.
    pub fn read(store: &Arc<dyn Store>) -> io::Result<Self> {
        let diverged_at = Divergence::load(Arc::clone(store))?.mark().map(|mark| mark.index);
        Ok(Self {
            verdict: DiskVerdict::read(&**store)?,
            diverged_at,
            has_lost_data: log::has_lost_data(store),
        })
    }
}

/// Reads the stored state and replays the log on it. If the disk has a newer snapshot, installs
/// that snapshot first.
///
/// # Errors
/// The data is damaged, or was encrypted with another root key.
pub fn read(
    format: &NodeMetadata,
    store: &Arc<dyn Store>,
    snapshots: SnapshotStore,
    keyring: Arc<Keyring>,
) -> io::Result<StoredState> {
    let codec = Codec::new(Arc::clone(&keyring), format.cluster_id);
    install::install_if_needed(store, &codec, &Health::new(), &Arc::new(snapshots))?;
    let (position, mut view) = load::load(&**store, &codec)?;
    let mut membership = position.membership.membership().clone();
    let mut last = position.last_log_id;
    let next = last.map_or(0, |log_id| log_id.index.saturating_add(1));
    log::for_each_entry(&**store, next..=u64::MAX, |entry| {
        replay_entry(&mut view, &codec, &entry)?;
        if let EntryPayload::Membership(changed) = entry.payload {
            membership = changed;
        }
        last = Some(entry.log_id);
        Ok(())
    })?;
    let committed = position.last_log_id.max(log::committed(&**store)?);
    let known_committed_index = committed.map_or(0, |log_id| log_id.index);
    Ok(StoredState {
        view,
        known_committed_index,
        last_log_term: last.map_or(0, |log_id| log_id.leader_id.term),
        members: known_members(&membership),
        doubts: Doubts::read(store)?,
        keyring,
    })
}

/// Applies an entry to `view`, and writes nothing.
pub(crate) fn replay_entry(view: &mut View, codec: &Codec, entry: &Entry) -> io::Result<()> {
    let index = entry.log_id.index;
    match &entry.payload {
        EntryPayload::Normal(proposal) => {
            apply_command(view, codec, index, proposal)?;
            codec.switch_root_key(view.wrapped_root_keys())?;
        }
        EntryPayload::Blank | EntryPayload::Membership(_) => *view = view.with_applied_index(index),
    }
    Ok(())
}

/// Writes `view` to an empty store, for a node that is the only member of its cluster. The log
/// will continue after the View's applied index, in a term later than `term`.
///
/// # Errors
/// See [`NodeMetadataError`]. The metadata is written last, so no node starts on a partial store.
pub fn write(
    format: &NodeMetadata,
    member: Member,
    store: &dyn Store,
    keyring: Arc<Keyring>,
    (view, term): (&View, u64),
) -> Result<(), NodeMetadataError> {
    let codec = Codec::new(keyring, format.cluster_id);
    rows::put_all(store, &codec, view)?;

    let node = format.node_id.0;
    let last = LogId::new(LeaderId::new(term, node), view.applied_index());
    let (voters, nodes) = (vec![BTreeSet::from([node])], BTreeMap::from([(node, member)]));
    let membership = Membership::new(voters, nodes).map_err(io::Error::other)?;
    let membership = StoredMembership::new(Some(last), membership);
    let mut batch = Batch::default();
    rows::write_position(&mut batch, &AppliedPosition { last_log_id: Some(last), membership });
    log::start_log_after(&mut batch, last, &Vote::new(term, node));
    store.write(batch)?;
    store.sync()?;
    format.write(store)
}

/// Simulates a fault: applies a command to one node's stored state, bypassing the log.
#[cfg(feature = "testkit")]
pub fn tamper(
    format: &NodeMetadata,
    store: &dyn Store,
    keyring: Arc<Keyring>,
    command: &keystead_state_machine::Command,
) -> io::Result<keystead_state_machine::Outcome> {
    let codec = Codec::new(keyring, format.cluster_id);
    let (_, mut view) = load::load(store, &codec)?;
    let index = view.applied_index();
    let applied =
        keystead_state_machine::apply(&mut view, index, command).map_err(io::Error::other)?;
    let (mut changes, mut batch) = (rows::PendingRowChanges::default(), Batch::default());
    changes.extend(applied.changes);
    changes.write_to(&mut batch, store, &codec, view.cluster_version())?;
    store.write(batch)?;
    store.sync()?;
    Ok(applied.outcome)
}
