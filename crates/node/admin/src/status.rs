//! The status of a node and its Regions.

use keystead_admin_api::proto::{self, StatusResponse};
use keystead_crypto::fips;
use keystead_raft::{Fork, ForkCause, Role};
use keystead_region::region::RegionServer;
use keystead_server::expiry::expiring_material;
use keystead_server::{NotReady, Readiness};
use keystead_state_machine::proto::{IncarnationCause, IncarnationOrigin};
use keystead_types::Incarnation;

/// The report lists all of them.
const MAX_EXPIRING_KEYS: usize = 5;

pub(crate) async fn node_status(readiness: &Readiness) -> StatusResponse {
    let regions = readiness.regions().unwrap_or_default();
    let mut expiring = readiness.certificates.expiring();
    let mut other_clusters = Vec::new();
    let mut shared_addresses = Vec::new();
    let mut member_addresses = Vec::new();
    for region in regions {
        let members = region.server.node().members();
        member_addresses.extend(members.into_iter().map(|known| known.member.address));
        expiring.extend(expiring_material(&region.server, MAX_EXPIRING_KEYS));
        let faults = region.enrolment.address_faults();
        other_clusters.extend(faults.other_clusters);
        shared_addresses.extend(faults.shared_addresses);
    }
    let statuses = regions.iter().map(|region| region_status(&region.server)).collect();
    let not_ready = readiness.check().await.err();
    StatusResponse {
        expiring,
        other_clusters,
        shared_addresses,
        member_addresses,
        version: keystead_types::build_info::VERSION.to_owned(),
        commit: keystead_types::build_info::commit().to_owned(),
        fips_module: fips::module().map(str::to_owned),
        fips_refuses_unapproved: fips::refuses_unapproved(),
        regions: statuses,
        sealed: readiness.unseal_gate().is_some_and(|unsealer| unsealer.is_awaiting_unseal()),
        lacks_quorum: matches!(not_ready, Some(NotReady::NoQuorum(_))),
        not_ready: not_ready.map(|why| why.to_string()).unwrap_or_default(),
    }
}

fn region_status(region: &RegionServer) -> proto::RegionStatus {
    let (status, view) = (region.node().status(), region.view());
    let successor = status.fork.as_ref().and_then(|fork| fork.successor);
    proto::RegionStatus {
        name: region.name().to_string(),
        cluster_id: status.cluster_identity.cluster.to_string(),
        node_id: status.node_id.to_string(),
        role: role_to_proto(status.role).into(),
        term: status.term,
        leader: status.leader.map(|leader| leader.to_string()),
        last_log: status.last_log_index,
        applied: status.applied_index,
        snapshot: status.snapshot.map(|(index, digest)| proto::Snapshot {
            index,
            digest: keystead_types::lower_hex(&digest),
        }),
        purged: status.purged_index,
        accounts: view.accounts().count() as u64,
        keys: view.key_count() as u64,
        cluster_version: view.cluster_version(),
        clock_ms: view.clock().0,
        leaps_ms: view.clock().0 - view.certain_clock().0,
        longest_leap_ms: view.clock_leaps().longest_ms(),
        disk_full: status.disk_full,
        failure: status.failure,
        comparison: status
            .last_state_comparison
            .as_ref()
            // After a fork, the majority may be the side that was rolled back.
            .filter(|_| status.fork.is_none())
            .map(|last| last.verdict().as_str().to_owned()),
        compared: status.last_state_comparison.map(|last| last.index),
        diverged: status.diverged_at,
        incarnation: status.cluster_identity.incarnation.to_string(),
        other_incarnations: status.other_incarnations.iter().map(ToString::to_string).collect(),
        origin: view.lineage().ancestry().origin().map(origin_to_proto),
        fork_cause: fork_cause_to_proto(status.fork.as_ref()).into(),
        successor: successor.map(|id| Incarnation(id).to_string()),
        forked: status.fork.map(|fork| match fork.is_archive {
            true => format!("the archive in {}", fork.witness),
            false => fork.witness,
        }),
    }
}

fn fork_cause_to_proto(fork: Option<&Fork>) -> proto::ForkCause {
    match fork.map(Fork::cause) {
        None => proto::ForkCause::Unspecified,
        Some(ForkCause::Members) => proto::ForkCause::Members,
        Some(ForkCause::Archive) => proto::ForkCause::Archive,
        Some(ForkCause::Successor) => proto::ForkCause::Successor,
    }
}

fn origin_to_proto(origin: &IncarnationOrigin) -> proto::Origin {
    let cause = match origin.cause() {
        IncarnationCause::Unspecified => proto::OriginCause::Unspecified,
        IncarnationCause::Recovery => proto::OriginCause::Recovery,
        IncarnationCause::Restore => proto::OriginCause::Restore,
        IncarnationCause::EarlierTime => proto::OriginCause::EarlierTime,
        IncarnationCause::Drill => proto::OriginCause::Drill,
    };
    proto::Origin {
        parent: Incarnation(origin.parent).to_string(),
        parent_index: origin.parent_index,
        parent_time_ms: origin.parent_time_ms,
        cause: cause.into(),
    }
}

fn role_to_proto(role: Role) -> proto::Role {
    match role {
        Role::Learner => proto::Role::Learner,
        Role::Follower => proto::Role::Follower,
        Role::Candidate => proto::Role::Candidate,
        Role::Leader => proto::Role::Leader,
        Role::Stopping => proto::Role::Stopping,
    }
}
