//! Encodes Raft's log entries, log ids, votes and memberships, for rows and snapshot headers.
//!
//! Every value is a version byte followed by one Protocol Buffers message. Log ids, votes and
//! memberships are not encrypted; commands and records are encrypted before they are encoded.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::vote::RaftLeaderId;
use prost::{Message, Oneof};

use crate::membership::member::Member;
use crate::types::{Entry, LeaderId, LogId, Membership, Proposal, StoredMembership, Vote};

const VERSION: u8 = 1;

/// A type that is encoded by converting it to a Protocol Buffers message.
pub(crate) trait ProtoCodec: Sized {
    type Proto: Message + Default;

    fn to_proto(&self) -> Self::Proto;
    fn from_proto(form: Self::Proto) -> Option<Self>;

    /// Encodes the value as the bytes of a row.
    fn encode(&self) -> Vec<u8> {
        let form = self.to_proto();
        let mut bytes = Vec::with_capacity(1 + form.encoded_len());
        bytes.push(VERSION);
        // A Vec grows as needed, so encoding into it cannot fail.
        form.encode(&mut bytes).unwrap_or_default();
        bytes
    }

    /// Decodes a value from the bytes of a row.
    ///
    /// # Errors
    /// Returns `InvalidData`, with `what` in its text. A damaged value is never treated as missing.
    fn decode(bytes: impl Into<Bytes>, what: &str) -> io::Result<Self> {
        let invalid =
            |why: &str| io::Error::new(io::ErrorKind::InvalidData, format!("stored {what}: {why}"));
        let mut bytes = bytes.into();
        if bytes.is_empty() {
            return Err(invalid("empty"));
        }
        let version = bytes.split_to(1)[0];
        if version != VERSION {
            return Err(invalid(&format!("unknown encoding version {version}")));
        }
        let form = Self::Proto::decode(bytes).map_err(|error| invalid(&error.to_string()))?;
        Self::from_proto(form).ok_or_else(|| invalid("a field is missing or out of range"))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct LogIdProto {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(fixed64, tag = "2")]
    node_id: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct VoteProto {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(fixed64, tag = "2")]
    node_id: u64,
    #[prost(bool, tag = "3")]
    committed: bool,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct NodeProto {
    #[prost(fixed64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    address: String,
    #[prost(string, tag = "3")]
    name: String,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct VotersProto {
    #[prost(fixed64, repeated, tag = "1")]
    ids: Vec<u64>,
}

/// The voters and every node's address. There are two sets of voters during joint consensus.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct MembershipProto {
    #[prost(message, repeated, tag = "1")]
    voters: Vec<VotersProto>,
    #[prost(message, repeated, tag = "2")]
    nodes: Vec<NodeProto>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct StoredMembershipProto {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdProto>,
    #[prost(message, optional, tag = "2")]
    membership: Option<MembershipProto>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct BlankProto {}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct CommandProto {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    ciphertext: Bytes,
}

#[derive(Clone, PartialEq, Eq, Oneof)]
pub(crate) enum PayloadProto {
    #[prost(message, tag = "2")]
    Blank(BlankProto),
    #[prost(message, tag = "3")]
    Command(CommandProto),
    #[prost(message, tag = "4")]
    Membership(MembershipProto),
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct EntryProto {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdProto>,
    #[prost(oneof = "PayloadProto", tags = "2, 3, 4")]
    payload: Option<PayloadProto>,
}

impl ProtoCodec for LogId {
    type Proto = LogIdProto;

    fn to_proto(&self) -> LogIdProto {
        LogIdProto { term: self.leader_id.term, node_id: self.leader_id.node_id, index: self.index }
    }

    fn from_proto(form: LogIdProto) -> Option<Self> {
        Some(Self::new(LeaderId::new(form.term, form.node_id), form.index))
    }
}

impl ProtoCodec for Vote {
    type Proto = VoteProto;

    fn to_proto(&self) -> VoteProto {
        VoteProto {
            term: self.leader_id.term,
            node_id: self.leader_id.node_id,
            committed: self.committed,
        }
    }

    fn from_proto(form: VoteProto) -> Option<Self> {
        Some(if form.committed {
            Self::new_committed(form.term, form.node_id)
        } else {
            Self::new(form.term, form.node_id)
        })
    }
}

impl ProtoCodec for Membership {
    type Proto = MembershipProto;

    fn to_proto(&self) -> MembershipProto {
        let voters = self.get_joint_config().iter();
        MembershipProto {
            voters: voters.map(|set| VotersProto { ids: set.iter().copied().collect() }).collect(),
            nodes: self
                .nodes()
                .map(|(id, member)| {
                    let Member { name, address } = member.clone();
                    NodeProto { id: *id, address, name }
                })
                .collect(),
        }
    }

    fn from_proto(form: MembershipProto) -> Option<Self> {
        let voters: Vec<BTreeSet<u64>> =
            form.voters.into_iter().map(|set| set.ids.into_iter().collect()).collect();
        let member = |NodeProto { id, address, name }| (id, Member { name, address });
        let nodes: BTreeMap<u64, Member> = form.nodes.into_iter().map(member).collect();
        if voters.is_empty() && nodes.is_empty() {
            return Some(Self::default());
        }
        Self::new(voters, nodes).ok()
    }
}

impl ProtoCodec for StoredMembership {
    type Proto = StoredMembershipProto;

    fn to_proto(&self) -> StoredMembershipProto {
        StoredMembershipProto {
            log_id: self.log_id().as_ref().map(ProtoCodec::to_proto),
            membership: Some(self.membership().to_proto()),
        }
    }

    fn from_proto(form: StoredMembershipProto) -> Option<Self> {
        let membership = Membership::from_proto(form.membership?)?;
        Some(Self::new(form.log_id.and_then(LogId::from_proto), membership))
    }
}

impl ProtoCodec for Entry {
    type Proto = EntryProto;

    fn to_proto(&self) -> EntryProto {
        let payload = match &self.payload {
            EntryPayload::Blank => PayloadProto::Blank(BlankProto {}),
            EntryPayload::Normal(proposal) => PayloadProto::Command(CommandProto {
                id: proposal.id.to_vec(),
                ciphertext: proposal.sealed.clone(),
            }),
            EntryPayload::Membership(membership) => PayloadProto::Membership(membership.to_proto()),
        };
        EntryProto { log_id: Some(self.log_id.to_proto()), payload: Some(payload) }
    }

    fn from_proto(form: EntryProto) -> Option<Self> {
        let payload = match form.payload? {
            PayloadProto::Blank(BlankProto {}) => EntryPayload::Blank,
            PayloadProto::Command(CommandProto { id, ciphertext: sealed }) => {
                EntryPayload::Normal(Proposal { id: id.try_into().ok()?, sealed })
            }
            PayloadProto::Membership(form) => {
                EntryPayload::Membership(Membership::from_proto(form)?)
            }
        };
        Some(Self { log_id: LogId::from_proto(form.log_id?)?, payload })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_id() -> LogId {
        LogId::new(LeaderId::new(7, u64::MAX), 12)
    }

    fn member(name: &str, address: &str) -> Member {
        Member { name: name.into(), address: address.into() }
    }

    fn assert_round_trip(entry: &Entry) {
        let decoded = Entry::decode(entry.encode(), "entry").unwrap();
        assert_eq!(&decoded, entry);
    }

    #[test]
    fn entries_round_trip() {
        let nodes = BTreeMap::from([(1, member("a", "a:1")), (2, member("b", "b:2"))]);
        let voters = vec![BTreeSet::from([1]), BTreeSet::from([1, 2])];
        let membership = Membership::new(voters, nodes).unwrap();
        let proposal = Proposal { id: [3; 16], sealed: Bytes::from_static(b"sealed") };
        for payload in [
            EntryPayload::Blank,
            EntryPayload::Normal(proposal),
            EntryPayload::Membership(membership),
        ] {
            assert_round_trip(&Entry { log_id: log_id(), payload });
        }
    }

    #[test]
    fn votes_and_log_ids_round_trip() {
        for vote in [Vote::new(1, 2), Vote::new_committed(u64::MAX, 0)] {
            assert_eq!(Vote::decode(vote.encode(), "vote").unwrap(), vote);
        }
        assert_eq!(LogId::decode(log_id().encode(), "log id").unwrap(), log_id());
        let empty = StoredMembership::default();
        assert_eq!(StoredMembership::decode(empty.encode(), "membership").unwrap(), empty);
    }

    #[test]
    fn decode_errors_name_the_damaged_row() {
        for bytes in [&b""[..], &[9], &[VERSION, 0xff], &[VERSION]] {
            let error = Entry::decode(bytes.to_vec(), "log entry 5").unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData);
            assert!(error.to_string().contains("log entry 5"), "{error}");
        }
    }
}
