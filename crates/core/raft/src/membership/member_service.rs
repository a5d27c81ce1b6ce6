//! Calls between members that this crate only carries, such as searches of the audit trail.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_types::NodeId;

use crate::membership::member::Member;
use crate::node::Node;
use crate::requests::{DETAILED_HEALTH_QUESTION, HEALTH_QUESTION};
use crate::traits::{ConnectionPurpose, MemberService, NoAnswer};

impl Node {
    /// Sets what answers [`Node::call_member`] on this node. Only the first call has an effect.
    pub fn set_member_service(&self, service: MemberService) {
        self.core.member_service.get_or_init(|| service);
    }

    /// Sets what answers [`Node::ask_for_health`] on this node. Only the first call has an effect.
    pub fn set_health_service(&self, service: MemberService) {
        self.core.health_service.get_or_init(|| service);
    }

    /// The member's service receives `details`. A release before 0.7.0 answers only if they are empty.
    pub fn ask_for_health(
        &self,
        (id, member): (NodeId, &Member),
        details: &[u8],
        limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, NoAnswer>> {
        let peer = self.core.peers.get(id, member, ConnectionPurpose::Forwarding);
        let question = match details {
            [] => Bytes::from_static(HEALTH_QUESTION),
            _ => [DETAILED_HEALTH_QUESTION, details].concat().into(),
        };
        Box::pin(async move { peer.call(question, limit).await })
    }

    pub fn call_member(
        &self,
        (id, member): (NodeId, &Member),
        request: Bytes,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, NoAnswer>> {
        // Large responses must not delay commands, so they share the connection of snapshots.
        let peer = self.core.peers.get(id, member, ConnectionPurpose::Snapshot);
        Box::pin(async move { peer.call(request, limit).await })
    }
}
