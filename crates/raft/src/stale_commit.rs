//! A guard against a race in openraft 0.10.0-alpha.37 (its issue 2245, fixed in 0.10.2).
//!
//! A replication stream checks that its node still leads, and reads the commit position afterwards. If the
//! node loses and regains leadership in between, old entries go out with a new commit position. The
//! follower would apply them, although they may never have been committed.
//!
//! Such a position is easy to recognise, because a leader cannot know of an entry of a later leader. A
//! position from its own or an earlier term is in its log, and harmless. The sender checks for the sake
//! of followers of earlier releases, and the receiver because of their leaders.

use crate::types::AppendRequest;

/// Removes the request's commit position if it belongs to a later leader than the request's vote.
pub(crate) fn remove(mut request: AppendRequest) -> AppendRequest {
    request.leader_commit.take_if(|committed| committed.leader_id > request.vote.leader_id);
    request
}
