//! What a node has found out about its own disk. A supervisor restarts a node that exits, perhaps
//! when the member that gave the evidence is gone. So the verdict is stored, and nothing removes it.

use std::{fmt, io};

use keystead_types::Incarnation;
use prost::{Message, Oneof};

use crate::advice::RECOVERY_ADVICE;
use crate::proto_codec::ProtoCodec;
use crate::traits::{Batch, Column, Store};

/// The key of the row in the column `raft_meta` that stores the verdict.
const VERDICT_ROW_KEY: [u8; 1] = [0x0b];

#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum DiskVerdict {
    #[prost(message, tag = "1")]
    RolledBack(RolledBack),
    #[prost(message, tag = "2")]
    Forked(Fork),
}

/// The log ends before an entry that the node had acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct RolledBack {
    #[prost(uint64, tag = "1")]
    pub acknowledged: u64,
    #[prost(uint64, tag = "2")]
    pub present: u64,
}

/// The cluster has another history besides that of this node.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Fork {
    /// The name of the member whose answer showed that, or the location of an archive.
    #[prost(string, tag = "1")]
    pub witness: String,
    #[prost(bool, tag = "2")]
    pub is_archive: bool,
    /// The incarnation that has replaced this one, as the archive shows.
    #[prost(fixed64, optional, tag = "3")]
    pub successor: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForkCause {
    /// Members have committed different entries at the same log index.
    Members,
    /// The archive has changes that the cluster lacks.
    Archive,
    /// Another incarnation has replaced this one.
    Successor,
}

impl Fork {
    pub(crate) fn shown_by(member: String) -> Self {
        Self { witness: member, is_archive: false, successor: None }
    }

    pub fn cause(&self) -> ForkCause {
        match self.successor {
            Some(_) => ForkCause::Successor,
            None if self.is_archive => ForkCause::Archive,
            None => ForkCause::Members,
        }
    }
}

impl DiskVerdict {
    pub(crate) fn read(store: &dyn Store) -> io::Result<Option<Self>> {
        let stored = store.get(Column::RaftMeta, &VERDICT_ROW_KEY)?;
        stored.map(|bytes| ProtoCodec::decode(bytes, "verdict about the disk")).transpose()
    }

    /// Stores the verdict, and syncs it.
    pub(crate) fn write(&self, store: &dyn Store) -> io::Result<()> {
        let mut batch = Batch::default();
        batch.put(Column::RaftMeta, VERDICT_ROW_KEY, ProtoCodec::encode(self));
        store.write(batch)?;
        store.sync()
    }
}

impl RolledBack {
    pub(crate) const WHAT: &str = "the disk of this node was rolled back";

    /// Returns the evidence, and what the operator should do.
    pub(crate) fn details(&self) -> String {
        let Self { acknowledged, present } = self;
        format!(
            "it had acknowledged the log up to entry {acknowledged}, but has it only up to \
             {present}. {RECOVERY_ADVICE}"
        )
    }
}

impl fmt::Display for RolledBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", Self::WHAT, self.details())
    }
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let witness = &self.witness;
        match self.successor.map(Incarnation) {
            Some(successor) => write!(
                f,
                "this cluster was replaced: the archive in {witness} shows that incarnation \
                 {successor} has taken its place"
            )?,
            None if self.is_archive => write!(
                f,
                "this cluster was rolled back: its archive in {witness} has changes that it lacks"
            )?,
            None => write!(
                f,
                "disks of this cluster were rolled back, and its members now have different \
                 histories, as {witness} has shown"
            )?,
        }
        write!(f, ". {RECOVERY_ADVICE}")
    }
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct DiskVerdictProto {
    #[prost(oneof = "DiskVerdict", tags = "1, 2")]
    verdict: Option<DiskVerdict>,
}

impl ProtoCodec for DiskVerdict {
    type Proto = DiskVerdictProto;

    fn to_proto(&self) -> DiskVerdictProto {
        DiskVerdictProto { verdict: Some(self.clone()) }
    }

    fn from_proto(form: DiskVerdictProto) -> Option<Self> {
        form.verdict
    }
}
