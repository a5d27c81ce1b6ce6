//! The names and descriptions of all metrics.

use std::cell::RefCell;
use std::time::Duration;

use foldhash::HashMap;
use keystead_types::Region;
use metrics::{
    Counter, Histogram, Unit, counter, describe_counter, describe_gauge, describe_histogram, gauge,
    histogram,
};

use crate::security::UnsafeUse;

pub fn describe_all() {
    describe_node();
    describe_activity();
    describe_unsafe_uses();
    describe_audit();
    describe_stored_keys();
}

fn describe_stored_keys() {
    describe_gauge!(
        "keystead_stored_keys",
        "Records of stored keys, including destroyed and erased ones."
    );
    describe_gauge!(
        "keystead_kmip_certificate_expiry_timestamp_seconds",
        Unit::Seconds,
        "Unix time at which the first enrolled certificate of a KMIP client expires; 0 if none does."
    );
    describe_counter!(
        "keystead_kmip_operations_total",
        "Items of KMIP requests, by operation and result."
    );
    describe_counter!(
        "keystead_kmip_refused_connections_total",
        "KMIP connections that the node has refused, by reason (`handshake`, `not_enrolled`, `expired`, `too_many`, `message`, `unavailable`)."
    );
}

fn describe_audit() {
    describe_gauge!(
        "keystead_audit_damaged",
        "1 if the node has found files of its audit trail that are not as it wrote them, else 0."
    );
    describe_gauge!("keystead_audit_failing", "1 while the audit trail cannot be written, else 0.");
    describe_gauge!("keystead_audit_bytes", Unit::Bytes, "Size of the audit trail's directory.");
    describe_gauge!("keystead_audit_max_bytes", Unit::Bytes, "Its limit, `audit.max_size`.");
    describe_gauge!(
        "keystead_audit_waiting_changes",
        "Records of changes that stay in the replicated state until all members have stored them."
    );
    describe_gauge!(
        "keystead_audit_delivery_failing",
        "1 if the last delivery of audit records to S3 failed, else 0."
    );
    describe_counter!(
        "keystead_audit_dropped_total",
        "Audit records that retention has dropped, by reason (`age`, `size`, `delivered`, `space`)."
    );
    describe_counter!(
        "keystead_audit_counted_total",
        "Requests of unauthenticated callers that were counted, but got no audit record."
    );
    describe_counter!(
        "keystead_audit_delivery_gaps_total",
        "Deliveries to S3 that skipped records, because those were gone."
    );
    describe_counter!(
        "keystead_audit_trees_restarted_total",
        "Logs of the audit trail that did not match their recorded checkpoint when the node started."
    );
    // Prometheus sees the first increase only if the counter already exists.
    counter!("keystead_audit_dropped_total", "reason" => "age").increment(0);
    counter!("keystead_audit_dropped_total", "reason" => "size").increment(0);
    counter!("keystead_audit_dropped_total", "reason" => "delivered").increment(0);
    counter!("keystead_audit_dropped_total", "reason" => "space").increment(0);
    counter!("keystead_audit_counted_total").increment(0);
    counter!("keystead_audit_delivery_gaps_total").increment(0);
    counter!("keystead_audit_trees_restarted_total").increment(0);
}

fn describe_unsafe_uses() {
    describe_counter!(
        "keystead_unsafe_uses_total",
        "Requests that a setting of `[security]` would have refused, by kind \
         (`token_without_proof`, `publish_without_permission`, `secret_without_tls`)."
    );
    // Prometheus sees the first increase only if the counter already exists.
    for kind in UnsafeUse::ALL {
        unsafe_use_counter(kind).increment(0);
    }
}

fn describe_node() {
    describe_gauge!(
        "keystead_build_info",
        "Always 1; the labels are the program's version and commit."
    );
    describe_gauge!(
        "keystead_fips_module",
        "1 in the FIPS build, else 0; the labels are the cryptographic module and its version."
    );
    describe_gauge!(
        "keystead_fips_refuses_unapproved",
        "1 if the node has `fips.refuse_unapproved`, else 0."
    );
    describe_gauge!("keystead_ready", "1 if the node passed its last check of readiness, else 0.");
    describe_gauge!("keystead_sealed", "1 while the node waits to be unsealed, else 0.");
    describe_gauge!(
        "keystead_health_condition",
        "Findings of this node, by condition, severity and the alert that reports them."
    );
    describe_gauge!(
        "keystead_task_faults",
        "Background tasks of a node or a gateway that have failed within ten minutes, or that are late."
    );
    describe_gauge!("keystead_keys", "Keys of all accounts, in any state.");
    describe_gauge!("keystead_cluster_version", "Version of the replicated data.");
    describe_gauge!("keystead_raft_has_leader", "1 if the node knows a leader, else 0.");
    describe_gauge!("keystead_raft_is_leader", "1 on the leader, else 0.");
    describe_gauge!("keystead_raft_term", "Raft's term, which each election increases.");
    describe_gauge!("keystead_raft_voters", "Members that have a vote.");
    describe_gauge!(
        "keystead_raft_unreachable_members",
        "Members that do not answer the leader; 0 on other nodes."
    );
    describe_gauge!(
        "keystead_history_forked",
        "1 once the node knows that disks were rolled back and members have different histories, else 0."
    );
    describe_gauge!(
        "keystead_state_diverged",
        "1 from when the node finds that its state differs from the majority's until it is repaired, else 0."
    );
    describe_gauge!(
        "keystead_state_differing_members",
        "Members whose state differed from this node's at the last comparison."
    );
    describe_gauge!(
        "keystead_state_no_majority",
        "1 while states differ and no majority of the voters has the same, else 0."
    );
    describe_counter!(
        "keystead_state_comparisons_total",
        "Comparisons of the members' states, by result (`agrees`, `unconfirmed`, `no_majority`, `diverged`)."
    );
    describe_gauge!(
        "keystead_other_incarnations",
        "Other timelines of this cluster whose nodes this node has met in the last 20 seconds."
    );
    describe_gauge!(
        "keystead_clock_leap_seconds",
        "The longest jump of the cluster clock that no operator has confirmed, or 0."
    );
    describe_gauge!(
        "keystead_raft_clock_offset_seconds",
        Unit::Seconds,
        "On the leader, the greatest offset of a voter's clock if it is above two seconds; else 0."
    );
    describe_gauge!(
        "keystead_disk_full",
        "1 while the data directory has less free space than `storage.min_free`, else 0."
    );
    describe_gauge!(
        "keystead_disk_available_bytes",
        Unit::Bytes,
        "Free space of a file system, by volume (`data`, `audit`)."
    );
    describe_gauge!("keystead_disk_size_bytes", Unit::Bytes, "Size of a file system, by volume.");
    describe_gauge!(
        "keystead_certificate_expiry_timestamp_seconds",
        Unit::Seconds,
        "Unix time at which the certificate for clients or operators expires, by file."
    );
    describe_gauge!(
        "keystead_ca_expiry_timestamp_seconds",
        Unit::Seconds,
        "Unix time at which a CA in a file of the configuration expires, by file; 0 if the file has no CA."
    );
    describe_gauge!(
        "keystead_key_material_expiry_timestamp_seconds",
        Unit::Seconds,
        "Unix time at which imported key material expires next; 0 if none expires."
    );
    describe_gauge!(
        "keystead_seeds_of_other_clusters",
        "Addresses in `cluster.seeds` at which a node of another cluster answers."
    );
    describe_gauge!(
        "keystead_shared_member_addresses",
        "Addresses that several members advertise."
    );
    describe_gauge!(
        "keystead_backup_interval_seconds",
        Unit::Seconds,
        "The setting `backup.every`."
    );
    describe_gauge!(
        "keystead_erasure_limit_seconds",
        Unit::Seconds,
        "The setting `keys.erase_within`."
    );
}

fn describe_activity() {
    describe_counter!(
        "keystead_key_store_calls_total",
        "Calls to the proxies and HSMs of custom key stores, by kind (`proxy`, `hsm`) and result (`ok`, `failed`)."
    );
    describe_histogram!(
        "keystead_request_duration_seconds",
        Unit::Seconds,
        "Time from the end of a request's body to its response, by operation."
    );
    describe_counter!(
        "keystead_requests_total",
        "Requests answered, by operation and error code (`none` for success)."
    );
    describe_counter!(
        "keystead_throttled_total",
        "Requests refused with ThrottlingException, by reason (`quota`: request quota of the \
         account; `share`: the account's share of concurrent requests; `inside`: too many \
         concurrent requests; `slow_work`: too many slow operations; `key_store`: too many calls \
         to a custom key store; `memory`: too many large requests) and class (`none` except for \
         quotas)."
    );
    describe_histogram!(
        "keystead_change_delay_seconds",
        Unit::Seconds,
        "Time that a change waited because the node was busy with cryptographic requests."
    );
    describe_gauge!(
        "keystead_request_memory_bytes",
        Unit::Bytes,
        "Memory that is reserved for the requests and responses of clients."
    );
    describe_gauge!(
        "keystead_request_memory_limit_bytes",
        Unit::Bytes,
        "The budget for `keystead_request_memory_bytes`."
    );
    describe_counter!(
        "keystead_connections_evicted_total",
        "Connections closed because unfinished requests and unread responses held too much memory."
    );
    describe_counter!(
        "keystead_raft_failed_elections_total",
        "Elections that this node saw end before their leader had committed an entry."
    );
    describe_gauge!(
        "keystead_raft_sync_pending_seconds",
        Unit::Seconds,
        "How long the current sync of the log has taken so far, or 0."
    );
    describe_gauge!(
        "keystead_raft_round_trip_seconds",
        Unit::Seconds,
        "Duration of a round trip to the most distant member."
    );
    describe_histogram!(
        "keystead_raft_sync_seconds",
        Unit::Seconds,
        "Quantiles of `keystead_raft_sync_duration_seconds`."
    );
    describe_histogram!(
        "keystead_raft_sync_duration_seconds",
        Unit::Seconds,
        "Duration of a sync of the write-ahead log."
    );
    describe_histogram!(
        "keystead_raft_sync_batch",
        Unit::Count,
        "Older name of `keystead_raft_sync_batch_entries`."
    );
    describe_histogram!(
        "keystead_raft_sync_batch_entries",
        Unit::Count,
        "Number of appends per sync of the write-ahead log."
    );
    describe_gauge!(
        "keystead_erasure_pending_seconds",
        Unit::Seconds,
        "Age of the oldest deleted key material that may still be on this node's disk."
    );
    describe_gauge!(
        "keystead_automatic_seals",
        "Automatic seals that this node could open if it started now; with none, it would wait for \
         people or exit."
    );
    describe_gauge!(
        "keystead_backup_age_seconds",
        Unit::Seconds,
        "Age of the newest scheduled backup."
    );
    describe_gauge!(
        "keystead_backup_restored_age_seconds",
        Unit::Seconds,
        "Age of the newest scheduled backup that passed its test restore."
    );
    describe_gauge!(
        "keystead_archive_lag_seconds",
        Unit::Seconds,
        "Age of the oldest change that a storage location of the archive is not known to have; 0 if none."
    );
    describe_gauge!(
        "keystead_archive_unarchived_entries",
        "Log entries, up to the last change, that a storage location of the archive is not known to have."
    );
    describe_gauge!(
        "keystead_archive_failing",
        "1 if the last write, test, survey or retention in a storage location of the archive has failed, or the storage location has another history."
    );
    describe_gauge!(
        "keystead_archive_other_histories",
        "Other histories of this cluster in a storage location of the archive that need an operator's decision."
    );
    describe_gauge!(
        "keystead_archive_withheld_materials",
        "Key material that serves no request until the archive has it."
    );
    describe_gauge!(
        "keystead_backup_copied_age_seconds",
        Unit::Seconds,
        "Age of the newest backup in a storage location for copies."
    );
    describe_counter!(
        "keystead_backup_failures_total",
        "Scheduled backups that failed, whose test restore failed, or that could not be copied."
    );
    describe_counter!(
        "keystead_backup_removal_failures_total",
        "Failed attempts to remove old backups from the folder or from a storage location for copies."
    );
    describe_gauge!("keystead_raft_applied_index", "Log index of the last applied entry.");
    describe_counter!(
        "keystead_raft_barrier_rounds_total",
        "Rounds of the read barrier; each serves all requests that waited for it."
    );
    describe_histogram!(
        "keystead_raft_confirm_seconds",
        Unit::Seconds,
        "Quantiles of `keystead_raft_confirm_duration_seconds`."
    );
    describe_histogram!(
        "keystead_raft_confirm_duration_seconds",
        Unit::Seconds,
        "Time until a majority confirmed the leader: one round trip."
    );
    describe_histogram!(
        "keystead_raft_read_index_seconds",
        Unit::Seconds,
        "Time until a follower received the leader's confirmed index: its round trip to the \
         leader, and the leader's to a majority."
    );
    describe_counter!(
        "keystead_raft_forwarded_total",
        "Commands forwarded to the leader, retries included."
    );
    describe_counter!(
        "keystead_raft_snapshots_installed_total",
        "Snapshots installed from the leader, because this node was too far behind."
    );
    describe_gauge!(
        "keystead_region_lag_entries",
        "Number of changes not yet replicated to a peer Region, by peer."
    );
    describe_gauge!(
        "keystead_region_lag_seconds",
        Unit::Seconds,
        "Age of the oldest change not yet replicated to a peer Region, by peer."
    );
    describe_gauge!(
        "keystead_region_unreachable_seconds",
        Unit::Seconds,
        "How long a peer Region has been unreachable from this node; 0 if it is reachable."
    );
    describe_counter!(
        "keystead_region_messages_total",
        "Messages from this node that a peer Region has applied, by peer."
    );
    describe_counter!(
        "keystead_region_failures_total",
        "Failed exchanges with a peer Region, by peer."
    );
    describe_gauge!(
        "keystead_raft_clock_offset_ms",
        Unit::Milliseconds,
        "Last offset of a voter's clock that was greater than two seconds, by node. It never returns \
         to 0: use `keystead_raft_clock_offset_seconds` for alerts."
    );
}

type LabelPair = (&'static str, &'static str);

thread_local! {
    // Cached, because looking up a counter by its labels costs more than incrementing it.
    static THROTTLED: RefCell<HashMap<LabelPair, Counter>> = RefCell::default();
    static REQUESTS: RefCell<HashMap<LabelPair, (Counter, Histogram)>> = RefCell::default();
}

pub fn record_request(operation: &'static str, error: Option<&'static str>, took: Duration) {
    let code = error.unwrap_or("none");
    REQUESTS.with_borrow_mut(|known| {
        let (count, duration) = known.entry((operation, code)).or_insert_with(|| {
            (
                counter!("keystead_requests_total", "operation" => operation, "code" => code),
                histogram!("keystead_request_duration_seconds", "operation" => operation),
            )
        });
        count.increment(1);
        duration.record(took);
    });
}

pub fn count_throttled(reason: &'static str, class: &'static str) {
    THROTTLED.with_borrow_mut(|counters| {
        let register =
            || counter!("keystead_throttled_total", "reason" => reason, "class" => class);
        counters.entry((reason, class)).or_insert_with(register).increment(1);
    });
}

pub fn record_change_delay(waited: Duration) {
    histogram!("keystead_change_delay_seconds").record(waited);
}

/// Counts a request that was allowed only because a check in `[security]` is turned off.
pub fn count_unsafe_use(kind: UnsafeUse) {
    unsafe_use_counter(kind).increment(1);
}

fn unsafe_use_counter(kind: UnsafeUse) -> Counter {
    counter!("keystead_unsafe_uses_total", "kind" => kind.metric_label())
}

pub fn count_key_store_call(kind: &'static str, succeeded: bool) {
    let result = if succeeded { "ok" } else { "failed" };
    counter!("keystead_key_store_calls_total", "kind" => kind, "result" => result).increment(1);
}

/// Sets the number of seals that this node could open without an operator if it restarted now.
#[expect(clippy::cast_precision_loss, reason = "a gauge is a floating-point number")]
pub fn set_automatic_seals(usable: usize) {
    gauge!("keystead_automatic_seals").set(usable as f64);
}

/// Sets the number of changes not yet replicated to a peer, and the age of the oldest.
#[expect(clippy::cast_precision_loss, reason = "a gauge is a floating-point number")]
pub fn set_region_lag(peer: &Region, entries: u64, age_ms: u64) {
    gauge!("keystead_region_lag_entries", "peer" => peer.to_string()).set(entries as f64);
    gauge!("keystead_region_lag_seconds", "peer" => peer.to_string()).set(age_ms as f64 / 1000.0);
}

#[expect(clippy::cast_precision_loss, reason = "a gauge is a floating-point number")]
pub fn set_region_unreachable(peer: &Region, ms: u64) {
    let gauge = gauge!("keystead_region_unreachable_seconds", "peer" => peer.to_string());
    gauge.set(ms as f64 / 1000.0);
}

/// Counts messages that a peer has applied.
pub fn count_region_messages(peer: &Region, count: usize) {
    let count = u64::try_from(count).unwrap_or(u64::MAX);
    counter!("keystead_region_messages_total", "peer" => peer.to_string()).increment(count);
}

pub fn count_region_failure(peer: &Region) {
    counter!("keystead_region_failures_total", "peer" => peer.to_string()).increment(1);
}
