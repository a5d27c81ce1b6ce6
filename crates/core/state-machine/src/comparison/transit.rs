//! Compares the tokens and the mounts of the transit API.

use super::findings::Comparison;
use crate::proto::TokenRecord;
use crate::record_id::RecordId;

impl Comparison<'_> {
    pub(super) fn tokens(&mut self) {
        let (ours, theirs) = (self.ours, self.theirs);
        let is_revoked_there = |token: &TokenRecord| {
            token.created_ms <= theirs.clock.0
                && ours.tokens.live(&token.accessor, theirs.clock).is_some()
                && theirs.tokens.get(&token.accessor).is_none()
        };
        if ours.tokens.all().any(|token| is_revoked_there(token)) {
            self.sessions_revoked(RecordId::TransitTokens);
        }
    }

    pub(super) fn mounts(&mut self) {
        for (id, theirs) in &self.theirs.mounts {
            let subject = RecordId::Mount(theirs.name.clone());
            match self.ours.mounts.get(id) {
                None => self.only_there("mount", subject),
                Some(ours) if ours != theirs => self.changed("mount", subject),
                Some(_) => {}
            }
        }
    }
}
