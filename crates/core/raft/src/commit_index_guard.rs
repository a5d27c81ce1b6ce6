//! Guards a follower against a race in leaders that run a release before 0.5.0. They use openraft
//! 0.10.0-alpha.37, which has its issue 2245.
//!
//! A replication stream checks that its node is still the leader, and then reads the commit index.
//! If the node loses and regains leadership in between, it sends old entries with a new commit
//! index. The follower would apply them, although they may never have been committed.
//!
//! The commit index is a log id, so it names the leader that wrote the entry. If that leader is
//! later than the request's vote, the race has happened. Otherwise the entry is in the sender's
//! log and is harmless.

use crate::types::AppendRequest;

/// Removes `leader_commit` if a later leader than the one in the request's vote wrote that entry.
pub(crate) fn strip_later_leader_commit(mut request: AppendRequest) -> AppendRequest {
    request.leader_commit.take_if(|committed| committed.leader_id > request.vote.leader_id);
    request
}
