//! A guard against a race in openraft 0.10.0-alpha.37 (its issue 2245, fixed in 0.10.2).
//!
//! A replication stream checks that its node is still the leader, and then reads the commit index.
//! If the node loses and regains leadership in between, it sends old entries with a new commit
//! index. The follower would apply them, although they may never have been committed.
//!
//! A leader cannot know an entry of a later leader, so such a commit index is easy to recognise.
//! One from the leader's own or an earlier term is in its log, and is harmless. Both sender and
//! receiver check, because the other side may run an earlier release without this guard.

use crate::types::AppendRequest;

/// Removes the request's commit index if it belongs to a later leader than the request's vote.
pub(crate) fn strip_later_leader_commit(mut request: AppendRequest) -> AppendRequest {
    request.leader_commit.take_if(|committed| committed.leader_id > request.vote.leader_id);
    request
}
