//! Converts between openraft's messages and the protobuf messages.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use keystead_crypto::seal::WrappedRootKey;
use keystead_state_machine::Outcome;
use keystead_types::NodeId;
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use prost::Message;

use super::proto;
use crate::history::fork::Fork;
use crate::membership::member::Member;
use crate::proto_codec::ProtoCodec;
use crate::requests::{
    AckReport, HistoryReport, MembershipChange, MembershipChangeError, MembershipStatus, NotLeader,
    ProposeError, ServiceReport,
};
use crate::types::{AppendResponse, Entry, LogId, Proposal, StoredMembership, TypeConfig, Vote};

pub(super) fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("a peer's message is malformed: {what}"))
}

pub(super) fn to_bytes<T: ProtoCodec>(value: &T) -> Bytes {
    Bytes::from(value.encode())
}

fn decode_log_id(bytes: Option<Bytes>) -> io::Result<Option<LogId>> {
    bytes.map(|bytes| LogId::decode(bytes, "log id of a peer")).transpose()
}

pub(super) fn decode_vote(bytes: Bytes) -> io::Result<Vote> {
    Vote::decode(bytes, "vote of a peer")
}

impl From<WrappedRootKey> for proto::WrappedRoot {
    fn from(root: WrappedRootKey) -> Self {
        let WrappedRootKey { seal_id, parameters, check_value, ciphertext: blob } = root;
        let [parameters, check_value, blob] = [parameters, check_value, blob].map(Bytes::from);
        Self { seal_id, parameters, check_value, blob }
    }
}

impl From<proto::WrappedRoot> for WrappedRootKey {
    fn from(root: proto::WrappedRoot) -> Self {
        let proto::WrappedRoot { seal_id, parameters, check_value, blob } = root;
        let [parameters, check_value, blob] = [parameters, check_value, blob].map(Vec::from);
        Self { seal_id, parameters, check_value, ciphertext: blob }
    }
}

pub(super) fn encode_append_request(
    request: &AppendEntriesRequest<TypeConfig>,
) -> proto::AppendRequest {
    proto::AppendRequest {
        vote: to_bytes(&request.vote),
        previous: request.prev_log_id.as_ref().map(to_bytes),
        entries: request.entries.iter().map(to_bytes).collect(),
        committed: request.leader_commit.as_ref().map(to_bytes),
    }
}

pub(super) fn decode_append_request(
    request: proto::AppendRequest,
) -> io::Result<AppendEntriesRequest<TypeConfig>> {
    let entries = request.entries.into_iter().map(|bytes| Entry::decode(bytes, "entry of a peer"));
    Ok(AppendEntriesRequest {
        vote: decode_vote(request.vote)?,
        prev_log_id: decode_log_id(request.previous)?,
        entries: entries.collect::<io::Result<_>>()?,
        leader_commit: decode_log_id(request.committed)?,
    })
}

pub(super) fn encode_append_response(answer: &AppendResponse) -> proto::AppendResponse {
    use proto::append_response::Result;
    let result = match answer {
        Ok(last) => {
            Result::Accepted(proto::Accepted { whole: true, last: last.as_ref().map(to_bytes) })
        }
        // Without the hint, the leader finds the last common entry by bisection.
        Err(AppendError::Conflict { log_id, hint: _ }) => {
            Result::Conflict(proto::Conflict { at: Some(to_bytes(log_id)) })
        }
        Err(AppendError::HigherVote(vote)) => Result::HigherVote(to_bytes(vote)),
    };
    proto::AppendResponse { result: Some(result) }
}

pub(super) fn decode_append_response(answer: proto::AppendResponse) -> io::Result<AppendResponse> {
    use proto::append_response::Result;
    Ok(match answer.result.ok_or_else(|| malformed("an empty answer"))? {
        Result::Accepted(accepted) => Ok(decode_log_id(accepted.last)?),
        Result::Conflict(conflict) => {
            let at = decode_log_id(conflict.at)?.ok_or_else(|| malformed("a conflict nowhere"))?;
            Err(AppendError::Conflict { log_id: at, hint: None })
        }
        Result::HigherVote(bytes) => Err(AppendError::HigherVote(decode_vote(bytes)?)),
    })
}

pub(super) fn encode_vote_request(
    request: &VoteRequest<TypeConfig>,
    pre: bool,
) -> proto::VoteRequest {
    proto::VoteRequest {
        vote: to_bytes(&request.vote),
        last: request.last_log_id.as_ref().map(to_bytes),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        transfer_from: request.leadership_transfer_from.as_ref().map(to_bytes),
        pre,
    }
}

/// `own_vote` is the vote of the node that has received the request.
pub(super) fn decode_vote_request(
    request: proto::VoteRequest,
    own_vote: Option<Vote>,
) -> io::Result<VoteRequest<TypeConfig>> {
    let vote = decode_vote(request.vote)?;
    let leadership_transfer_from = match request.transfer_from {
        Some(leader) => Some(decode_vote(leader)?),
        // Releases before 0.5.0 do not say which leader has handed over. It is the leader that this
        // node follows, if the candidate asks for the term after that leader's.
        None if request.leadership_transfer => {
            own_vote.filter(|own| own.leader_id.term.checked_add(1) == Some(vote.leader_id.term))
        }
        None => None,
    };
    Ok(VoteRequest { vote, last_log_id: decode_log_id(request.last)?, leadership_transfer_from })
}

pub(super) fn encode_vote_response(answer: &VoteResponse<TypeConfig>) -> proto::VoteResponse {
    proto::VoteResponse {
        vote: to_bytes(&answer.vote),
        granted: answer.vote_granted,
        last: answer.last_log_id.as_ref().map(to_bytes),
    }
}

pub(super) fn decode_vote_response(
    answer: proto::VoteResponse,
) -> io::Result<VoteResponse<TypeConfig>> {
    Ok(VoteResponse::new(decode_vote(answer.vote)?, decode_log_id(answer.last)?, answer.granted))
}

pub(super) fn encode_ack_report(known: &AckReport) -> proto::TestifyResponse {
    let AckReport { acked_index: acknowledged, term, last_log_id: last, membership } = known;
    proto::TestifyResponse {
        acknowledged: *acknowledged,
        term: *term,
        last: last.as_ref().map(to_bytes),
        membership: Some(to_bytes(membership)),
    }
}

pub(super) fn decode_ack_report(answer: proto::TestifyResponse) -> io::Result<AckReport> {
    let proto::TestifyResponse { acknowledged, term, last, membership } = answer;
    // Nodes that run Keystead's first release do not send the membership.
    let membership =
        membership.map(|bytes| StoredMembership::decode(bytes, "membership of a peer"));
    let membership = membership.transpose()?.unwrap_or_default();
    Ok(AckReport { acked_index: acknowledged, term, last_log_id: decode_log_id(last)?, membership })
}

pub(super) fn encode_history_report(report: &HistoryReport) -> proto::HistoryResponse {
    let HistoryReport {
        landmarks,
        leadership,
        has_forked,
        archive_fork,
        cannot_call_leader,
        service,
    } = report;
    let service = match service {
        ServiceReport::EarlierRelease => None,
        ServiceReport::NotServing => Some(proto::ServiceReport { serving_ms: None }),
        ServiceReport::ServingFor(duration) => {
            Some(proto::ServiceReport { serving_ms: duration.as_millis().try_into().ok() })
        }
    };
    proto::HistoryResponse {
        landmarks: to_bytes(landmarks),
        leads: leadership.as_ref().map(|(vote, _)| to_bytes(vote)),
        last_index: leadership.map_or(0, |(_, index)| index),
        has_forked: *has_forked,
        cannot_call_leader: *cannot_call_leader,
        archive_fork: archive_fork.as_ref().map(|fork| fork.encode_to_vec().into()),
        service,
    }
}

pub(super) fn decode_history_report(answer: proto::HistoryResponse) -> io::Result<HistoryReport> {
    let proto::HistoryResponse {
        landmarks,
        leads,
        last_index,
        has_forked,
        cannot_call_leader,
        archive_fork,
        service,
    } = answer;
    let archive_fork = archive_fork.map(Fork::decode).transpose();
    let service = match service.map(|service| service.serving_ms) {
        None => ServiceReport::EarlierRelease,
        Some(None) => ServiceReport::NotServing,
        Some(Some(millis)) => ServiceReport::ServingFor(Duration::from_millis(millis)),
    };
    Ok(HistoryReport {
        landmarks: ProtoCodec::decode(landmarks, "history of a peer")?,
        leadership: leads.map(decode_vote).transpose()?.map(|vote| (vote, last_index)),
        has_forked,
        archive_fork: archive_fork.map_err(|_| malformed("the evidence of a fork"))?,
        cannot_call_leader,
        service,
    })
}

pub(super) fn encode_transfer_request(
    request: &TransferLeaderRequest<TypeConfig>,
) -> proto::TransferLeaderRequest {
    proto::TransferLeaderRequest {
        from: to_bytes(request.from_leader()),
        to: *request.to_node_id(),
        last: request.last_log_id().map(to_bytes),
    }
}

pub(super) fn decode_transfer_request(
    request: proto::TransferLeaderRequest,
) -> io::Result<TransferLeaderRequest<TypeConfig>> {
    Ok(TransferLeaderRequest::new(
        decode_vote(request.from)?,
        request.to,
        decode_log_id(request.last)?,
    ))
}

pub(super) fn encode_no_leader(leader: Option<NodeId>) -> proto::NoLeader {
    proto::NoLeader { leader: leader.map(|leader| leader.0) }
}

fn decode_no_leader(answer: proto::NoLeader) -> Option<NodeId> {
    answer.leader.map(NodeId)
}

pub(super) fn encode_read_index(answer: Result<u64, NotLeader>) -> proto::ReadIndexResponse {
    use proto::read_index_response::Result;
    let result = match answer {
        Ok(index) => Result::Index(index),
        Err(NotLeader { leader }) => Result::NoLeader(encode_no_leader(leader)),
    };
    proto::ReadIndexResponse { result: Some(result) }
}

pub(super) fn decode_read_index(
    answer: proto::ReadIndexResponse,
) -> io::Result<Result<u64, NotLeader>> {
    use proto::read_index_response::Result;
    Ok(match answer.result.ok_or_else(|| malformed("an empty answer"))? {
        Result::Index(index) => Ok(index),
        Result::NoLeader(answer) => Err(NotLeader { leader: decode_no_leader(answer) }),
    })
}

pub(super) fn encode_propose_request(command: Proposal, limit_ms: u32) -> proto::ProposeRequest {
    let Proposal { id, sealed } = command;
    proto::ProposeRequest { command: sealed, limit_ms, id: id.to_vec().into() }
}

pub(super) fn decode_propose_request(request: proto::ProposeRequest) -> io::Result<Proposal> {
    let id = request.id[..].try_into().map_err(|_| malformed("a command's id"))?;
    Ok(Proposal { id, sealed: request.command })
}

pub(super) fn encode_propose_response(
    answer: Result<(Outcome, u64), ProposeError>,
) -> proto::ProposeResponse {
    use proto::propose_response::Result;
    let result = match answer {
        Ok((outcome, index)) => {
            Result::Applied(proto::Applied { outcome: outcome.encode_to_vec().into(), index })
        }
        Err(ProposeError::NoLeader { leader }) => Result::NoLeader(encode_no_leader(leader)),
        Err(ProposeError::Diverged | ProposeError::Forked) => {
            Result::NoLeader(encode_no_leader(None))
        }
        Err(ProposeError::Timeout) => Result::Failure(proto::Failure::Timeout.into()),
        Err(ProposeError::Stopped) => Result::Failure(proto::Failure::Stopped.into()),
        Err(ProposeError::DiskFull) => Result::Failure(proto::Failure::DiskFull.into()),
        Err(ProposeError::EncryptionFailed) => Result::Failure(proto::Failure::Sealing.into()),
    };
    proto::ProposeResponse { result: Some(result) }
}

pub(super) fn decode_propose_response(
    answer: proto::ProposeResponse,
) -> io::Result<Result<(Outcome, u64), ProposeError>> {
    use proto::propose_response::Result;
    Ok(match answer.result.ok_or_else(|| malformed("an empty answer"))? {
        Result::Applied(applied) => {
            let outcome = Outcome::decode(applied.outcome);
            Ok((outcome.map_err(|error| malformed(&error.to_string()))?, applied.index))
        }
        Result::NoLeader(answer) => {
            Err(ProposeError::NoLeader { leader: decode_no_leader(answer) })
        }
        Result::Failure(failure) => Err(match proto::Failure::try_from(failure) {
            Ok(proto::Failure::DiskFull) => ProposeError::DiskFull,
            Ok(proto::Failure::Sealing) => ProposeError::EncryptionFailed,
            Ok(proto::Failure::Stopped) => ProposeError::Stopped,
            Ok(proto::Failure::Timeout | proto::Failure::Unspecified) | Err(_) => {
                ProposeError::Timeout
            }
        }),
    })
}

pub(super) fn encode_change_request(change: MembershipChange) -> proto::ChangeRequest {
    use proto::change_request::Change as Wire;
    let force = matches!(change, MembershipChange::Remove { force: true, .. });
    let change = match change {
        MembershipChange::Enrol {
            id,
            member: Member { name, address },
            stays_learner: learner,
            was_member: returning,
        } => Wire::Enrol(proto::Enrol { node_id: id.0, name, address, learner, returning }),
        MembershipChange::CheckMembership(id) => Wire::Stay(id.0),
        MembershipChange::CheckRemoval(id) => Wire::CheckRemoval(id.0),
        MembershipChange::Promote(id) => Wire::Promote(id.0),
        MembershipChange::Remove { id, .. } => Wire::Remove(id.0),
        MembershipChange::TransferLeader(to) => {
            Wire::Transfer(proto::TransferLeadership { to: to.map(|to| to.0) })
        }
    };
    proto::ChangeRequest { change: Some(change), force }
}

pub(super) fn decode_change_request(request: proto::ChangeRequest) -> io::Result<MembershipChange> {
    use proto::change_request::Change as Wire;
    Ok(match request.change.ok_or_else(|| malformed("an empty change"))? {
        Wire::Enrol(proto::Enrol { node_id, name, address, learner, returning }) => {
            let (id, member) = (NodeId(node_id), Member { name, address });
            MembershipChange::Enrol { id, member, stays_learner: learner, was_member: returning }
        }
        Wire::Stay(id) => MembershipChange::CheckMembership(NodeId(id)),
        Wire::CheckRemoval(id) => MembershipChange::CheckRemoval(NodeId(id)),
        Wire::Promote(id) => MembershipChange::Promote(NodeId(id)),
        Wire::Remove(id) => MembershipChange::Remove { id: NodeId(id), force: request.force },
        Wire::Transfer(transfer) => MembershipChange::TransferLeader(transfer.to.map(NodeId)),
    })
}

pub(super) fn encode_change_response(
    answer: Result<MembershipStatus, MembershipChangeError>,
) -> proto::ChangeResponse {
    use proto::change_response::Result;
    let result = match answer {
        Ok(MembershipStatus::Absent) => Result::Standing(proto::Standing::Absent.into()),
        Ok(MembershipStatus::Learner) => Result::Standing(proto::Standing::Learner.into()),
        Ok(MembershipStatus::Voter) => Result::Standing(proto::Standing::Voter.into()),
        Err(MembershipChangeError::NoLeader { leader }) => {
            Result::NoLeader(encode_no_leader(leader))
        }
        Err(MembershipChangeError::Refused(why)) => Result::Refusal(why),
        Err(MembershipChangeError::OutcomeUnknown(why)) => {
            let result = Some(Result::NoLeader(encode_no_leader(None)));
            return proto::ChangeResponse { result, outcome_unknown: Some(why) };
        }
    };
    proto::ChangeResponse { result: Some(result), outcome_unknown: None }
}

pub(super) fn decode_change_response(
    answer: proto::ChangeResponse,
) -> io::Result<Result<MembershipStatus, MembershipChangeError>> {
    use proto::change_response::Result;
    if let Some(why) = answer.outcome_unknown {
        return Ok(Err(MembershipChangeError::OutcomeUnknown(why)));
    }
    Ok(match answer.result.ok_or_else(|| malformed("an empty answer"))? {
        Result::Standing(standing) => Ok(match proto::Standing::try_from(standing) {
            Ok(proto::Standing::Voter) => MembershipStatus::Voter,
            Ok(proto::Standing::Learner) => MembershipStatus::Learner,
            Ok(proto::Standing::Absent | proto::Standing::Unspecified) | Err(_) => {
                MembershipStatus::Absent
            }
        }),
        Result::NoLeader(answer) => {
            Err(MembershipChangeError::NoLeader { leader: decode_no_leader(answer) })
        }
        Result::Refusal(why) => Err(MembershipChangeError::Refused(why)),
    })
}
