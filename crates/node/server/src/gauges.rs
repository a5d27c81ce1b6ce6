//! Gauges that are polled from the node's state, because no event updates them.

use std::path::Path;

use keystead_crypto::fips;
use keystead_net::budget;
use keystead_raft::{Role, Verdict};
use keystead_types::{UnixMillis, build_info};
use metrics::{counter, gauge};

use crate::expiry::first_material_expiry;
use crate::readiness::{NotReady, Readiness};
use crate::served_region::ServedRegion;

/// Sets the gauges to their current values. May block while it reads the free disk space.
pub(crate) fn refresh(readiness: &Readiness) {
    gauge!("keystead_build_info", "version" => build_info::VERSION, "commit" => build_info::commit()).set(1);
    let (module, version) = (fips::MODULE_NAME, fips::module_version());
    gauge!("keystead_fips_module", "module" => module, "version" => version)
        .set(u8::from(fips::IS_BUILD));
    gauge!("keystead_fips_refuses_unapproved").set(u8::from(fips::refuses_unapproved()));
    let is_sealed = matches!(readiness.not_started_reason(), NotReady::Sealed);
    gauge!("keystead_sealed").set(u8::from(is_sealed));
    gauge!("keystead_request_memory_bytes").set(budget::CLIENT_BUDGET.used_bytes() as f64);
    gauge!("keystead_request_memory_limit_bytes").set(budget::CLIENT_BUDGET.limit() as f64);
    counter!("keystead_connections_evicted_total").increment(0);
    if let Some(folder) = readiness.audit().and_then(|audit| audit.dir()) {
        set_disk_gauges("audit", folder);
    }
    gauge!("keystead_audit_failing")
        .set(u8::from(readiness.audit().is_some_and(|audit| audit.has_failed())));
    for (file, expiry) in readiness.certificates.first_ca_expiries() {
        gauge!("keystead_ca_expiry_timestamp_seconds", "file" => file.display().to_string())
            .set(expiry.map_or(0, UnixMillis::seconds) as f64);
    }
    match readiness.regions() {
        Some(regions) => regions.iter().for_each(|region| set_region_gauges(region)),
        // Readiness checks normally set this gauge, but they do not run until the node has started.
        None => gauge!("keystead_ready").set(0),
    }
}

fn set_region_gauges(served: &ServedRegion) {
    let ServedRegion { server, maintenance, enrolment, .. } = served;
    let (status, view) = (server.node().status(), server.view());
    let voters = status.members.iter().filter(|member| member.is_voter);
    let unreachable = status.members.iter().filter(|member| member.is_reachable == Some(false));
    let comparison = status.last_state_comparison.as_ref();
    let differing = comparison.map_or(0, |last| last.differing_members().count() as u64);
    let no_majority = comparison.is_some_and(|last| last.verdict() == Verdict::NoMajority);
    let faults = enrolment.address_faults();
    let material_expiry = first_material_expiry(&view).map_or(0, UnixMillis::seconds);
    let kmip_expiry =
        view.kmip_clients().filter_map(|client| served.kmip_expiries.of(client)).min();
    let kmip_expiry = kmip_expiry.map_or(0, UnixMillis::seconds);
    for (name, value) in [
        ("keystead_raft_has_leader", u64::from(status.leader.is_some())),
        ("keystead_raft_is_leader", u64::from(status.role == Role::Leader)),
        ("keystead_raft_term", status.term),
        ("keystead_raft_voters", voters.count() as u64),
        ("keystead_raft_unreachable_members", unreachable.count() as u64),
        ("keystead_history_forked", u64::from(status.fork.is_some())),
        ("keystead_other_incarnations", status.other_incarnations.len() as u64),
        ("keystead_seeds_of_other_clusters", faults.other_clusters.len() as u64),
        ("keystead_shared_member_addresses", faults.shared_addresses.len() as u64),
        ("keystead_state_diverged", u64::from(status.diverged_at.is_some())),
        ("keystead_state_differing_members", differing),
        ("keystead_state_no_majority", u64::from(no_majority)),
        ("keystead_clock_leap_seconds", view.clock_leaps().longest_ms() / 1000),
        ("keystead_cluster_version", u64::from(view.cluster_version())),
        ("keystead_keys", view.key_count() as u64),
        ("keystead_key_material_expiry_timestamp_seconds", material_expiry),
        ("keystead_kmip_certificate_expiry_timestamp_seconds", kmip_expiry),
        ("keystead_stored_keys", view.stored_keys().count() as u64),
        ("keystead_archive_withheld_materials", view.strict_archive().waiting().count() as u64),
        ("keystead_disk_full", u64::from(status.disk_full)),
        ("keystead_erasure_limit_seconds", maintenance.erase_within.as_secs()),
    ] {
        gauge!(name, "region" => server.name().to_string()).set(value as f64);
    }
    gauge!("keystead_raft_sync_pending_seconds", "region" => server.name().to_string())
        .set(server.node().pending_sync_time());
    if let Some(folder) = &maintenance.data_dir {
        set_disk_gauges("data", folder);
    }
    // A drill stores nothing on purpose, which is no reason for an alert.
    if view.lineage().is_drill() {
        return;
    }
    for place in maintenance.archive.iter().flat_map(|archive| &archive.places) {
        let (status, labels) = (place.status(), [("place", place.location.clone())]);
        gauge!("keystead_archive_lag_seconds", &labels).set(status.lag());
        gauge!("keystead_archive_unarchived_entries", &labels)
            .set(status.unarchived_entries(&view) as f64);
        gauge!("keystead_archive_failing", &labels)
            .set(u8::from(!status.failures(&view).is_empty()));
        gauge!("keystead_archive_other_histories", &labels)
            .set(status.conflicts(&view).len() as f64);
    }
    if let Some(schedule) = &maintenance.backups {
        gauge!("keystead_backup_interval_seconds").set(schedule.interval);
        // Start at 0: Prometheus sees no increase in a counter that first appears as 1.
        counter!("keystead_backup_failures_total").increment(0);
        counter!("keystead_backup_removal_failures_total").increment(0);
    }
}

fn set_disk_gauges(volume: &'static str, folder: &Path) {
    let Ok(found) = rustix::fs::statvfs(folder) else { return };
    let bytes = |blocks: u64| blocks as f64 * found.f_frsize as f64;
    gauge!("keystead_disk_available_bytes", "volume" => volume).set(bytes(found.f_bavail));
    gauge!("keystead_disk_size_bytes", "volume" => volume).set(bytes(found.f_blocks));
}
