//! What a node has found out about its own disk. A supervisor restarts a node that exits, perhaps
//! when the member that gave the evidence is gone. So the verdict is stored, and nothing removes it.

use std::{fmt, io};

use prost::{Message, Oneof};

use crate::advice::RECOVERY_ADVICE;
use crate::history::fork::Fork;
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
