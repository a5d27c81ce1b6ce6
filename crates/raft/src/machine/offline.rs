//! Reads the state from the disk of a stopped node, and writes a state to a new disk.
//!
//! Both steps serve to recover a cluster that has permanently lost most or all of its members.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use keystead_crypto::keyring::Keyring;
use keystead_state::View;
use openraft::EntryPayload;
use openraft::vote::RaftLeaderId;

use super::snapshot::SnapshotStore;
use super::{AppliedPosition, apply_command, install, load, rows};
use crate::codec::Codec;
use crate::disk_verdict::DiskVerdict;
use crate::divergence::Divergence;
use crate::health::Health;
use crate::log;
use crate::member::Member;
use crate::node_metadata::{NodeMetadata, NodeMetadataError};
use crate::traits::{Batch, Store};
use crate::types::{LeaderId, LogId, Membership, StoredMembership, Vote};

/// The state on the disk of a stopped node.
#[derive(Debug)]
pub struct StoredState {
    /// The state after all log entries. It includes entries that the node did not know to be
    /// committed, because any of them may have been acknowledged.
    pub view: View,
    /// The last index that the node knew to be committed. `view` may include later entries.
    pub known_committed_index: u64,
    pub last_log_term: u64,
    pub other_member_addresses: Vec<String>,
    pub doubts: Doubts,
}

/// What a node has recorded against its own state.
#[derive(Debug, Default)]
pub struct Doubts {
    pub verdict: Option<DiskVerdict>,
    /// The log index at which the node found that its state differs from the majority's.
    pub diverged_at: Option<u64>,
    /// Whether the log lacks entries that the node has noted as acknowledged.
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
    let codec = Codec::new(keyring, format.cluster_id);
    install::install_if_needed(store, &codec, &Health::new(), &Arc::new(snapshots))?;
    let (position, mut view) = load::load(&**store, &codec)?;
    let mut membership = position.membership.membership().clone();
    let mut last = position.last_log_id;
    let next = last.map_or(0, |log_id| log_id.index.saturating_add(1));
    log::for_each_entry(&**store, next..=u64::MAX, |entry| {
        let index = entry.log_id.index;
        match &entry.payload {
            EntryPayload::Normal(proposal) => {
                apply_command(&mut view, &codec, index, proposal)?;
                codec.switch_root_key(view.wrapped_root_keys())?;
            }
            EntryPayload::Blank => view = view.with_applied_index(index),
            EntryPayload::Membership(changed) => {
                membership.clone_from(changed);
                view = view.with_applied_index(index);
            }
        }
        last = Some(entry.log_id);
        Ok(())
    })?;
    let committed = position.last_log_id.max(log::committed(&**store)?);
    let known_committed_index = committed.map_or(0, |log_id| log_id.index);
    let addresses = membership.nodes().filter(|(id, _)| **id != format.node_id.0);
    let addresses = addresses.map(|(_, member)| member.address.clone()).collect();
    Ok(StoredState {
        view,
        known_committed_index,
        last_log_term: last.map_or(0, |log_id| log_id.leader_id.term),
        other_member_addresses: addresses,
        doubts: Doubts::read(store)?,
    })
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
    command: &keystead_state::Command,
) -> io::Result<keystead_state::Outcome> {
    let codec = Codec::new(keyring, format.cluster_id);
    let (_, mut view) = load::load(store, &codec)?;
    let index = view.applied_index();
    let applied = keystead_state::apply(&mut view, index, command).map_err(io::Error::other)?;
    let (mut changes, mut batch) = (rows::PendingRowChanges::default(), Batch::default());
    changes.extend(applied.changes);
    changes.write_to(&mut batch, &codec)?;
    store.write(batch)?;
    store.sync()?;
    Ok(applied.outcome)
}
