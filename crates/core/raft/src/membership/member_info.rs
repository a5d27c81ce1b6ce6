//! Collects each member's [`MemberInfo`], such as the cluster version that it supports.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future;
use keystead_types::{NodeId, build_info};

use crate::membership::member::Member;
use crate::node_core::Core;
use crate::requests::MemberInfo;
use crate::traits::ConnectionPurpose;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

impl Core {
    pub(crate) fn member_info(&self) -> MemberInfo {
        MemberInfo {
            software: build_info::VERSION.to_owned(),
            commit: build_info::commit().to_owned(),
            max_cluster_version: self.max_cluster_version,
            is_short_of_space: self.disk.is_full(self.clock.monotonic()),
            has_diverged: self.divergence.has_diverged(),
            has_unreadable_log: self.log.read_failure().is_some(),
            ca_rotation_step: self.ca_rotation_step.load(Ordering::Relaxed),
        }
    }

    /// Asks all members for their [`MemberInfo`], which is `None` if a member does not respond.
    pub(crate) async fn member_infos(&self) -> Vec<(Member, Option<MemberInfo>)> {
        let membership = self.membership();
        let asked = membership.membership().nodes().map(|(id, member)| async move {
            if *id == self.node_id.0 {
                return (member.clone(), Some(self.member_info()));
            }
            let peer = self.peers.get(NodeId(*id), member, ConnectionPurpose::Forwarding);
            let info = peer.member_info(REQUEST_TIMEOUT).await.inspect_err(|error| {
                tracing::debug!(%error, %member, "a member does not say how it is");
            });
            (member.clone(), info.ok())
        });
        future::join_all(asked).await
    }

    /// Returns the highest cluster version that every member supports. Returns `None` if this node
    /// is not the leader, or if a member is unreachable or too old to know the request.
    pub(crate) async fn common_cluster_version(&self) -> Option<u32> {
        if !self.is_leader() {
            return None;
        }
        let info = self.member_infos().await.into_iter();
        let versions: Option<Vec<_>> =
            info.map(|(_, info)| Some(info?.max_cluster_version)).collect();
        versions?.into_iter().min()
    }
}
