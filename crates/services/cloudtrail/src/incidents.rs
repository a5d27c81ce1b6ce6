//! Records what has happened to this node's store, and raises the alert for tampering.

use std::ops::Range;
use std::sync::atomic::Ordering;

use keystead_audit::Parameters;
use keystead_audit_store::{DropReason, Dropped, Incident, Store};
use keystead_types::UnixMillis;
use metrics::counter;

use crate::service::CloudTrail;

impl CloudTrail {
    pub(crate) async fn record_incidents(&self) {
        for incident in self.trail.store().map(Store::take_incidents).unwrap_or_default() {
            let is_damage =
                matches!(incident, Incident::Damaged { .. } | Incident::ImportRefused(_));
            self.has_seen_damage.fetch_or(is_damage, Ordering::Relaxed);
            let (name, details) = describe(incident);
            self.record_own_event(name, details).await;
        }
    }
}

/// Logs or counts an incident, and returns the name and the details of its record.
fn describe(incident: Incident) -> (&'static str, Parameters) {
    let details = Parameters::new();
    let of_bytes = |bytes: Range<u64>| {
        Parameters::new().count("offset", bytes.start).count("bytes", bytes.end - bytes.start)
    };
    match incident {
        Incident::Adopted(log, records) => {
            let details = details.enum_name("log", log.as_str()).count("first", records.start);
            ("AdoptAuditRecords", details.count("count", records.end - records.start))
        }
        Incident::Dropped(dropped) => ("DropAuditRecords", describe_drop(&dropped)),
        Incident::Restarted(log) => {
            let log = log.as_str();
            tracing::error!(
                log,
                "the audit trail does not match its recorded checkpoint; run `keystead audit verify`"
            );
            counter!("keystead_audit_trees_restarted_total").increment(1);
            ("RestartAuditTree", details.enum_name("log", log))
        }
        Incident::Damaged { file, cause } => {
            tracing::error!(
                file,
                cause,
                "a file of the audit trail is not as it was written; run `keystead audit verify`"
            );
            ("DetectAuditDamage", details.text_if_any("file", &file).text_if_any("cause", &cause))
        }
        Incident::Imported(bytes) => ("ImportAuditRecords", of_bytes(bytes)),
        Incident::ImportRefused(bytes) => {
            tracing::warn!(
                "records in audit.path were not imported, because this node has signed its trail before"
            );
            ("RefuseAuditImport", of_bytes(bytes))
        }
        Incident::Inherited(name) => ("InheritAuditTrail", details.text_if_any("trail", &name)),
    }
}

fn describe_drop(dropped: &Dropped) -> Parameters {
    let reason = match dropped.reason {
        DropReason::Age => "age",
        DropReason::Size => "size",
        DropReason::Delivered => "delivered",
        DropReason::Space => "space",
    };
    counter!("keystead_audit_dropped_total", "reason" => reason).increment(dropped.count);
    let time = |seconds: u64| UnixMillis(seconds.saturating_mul(1000)).to_string();
    Parameters::new()
        .enum_name("log", dropped.log.as_str())
        .enum_name("reason", reason)
        .count("first", dropped.first)
        .count("count", dropped.count)
        .text_if_any("since", &time(dropped.since))
        .text_if_any("until", &time(dropped.until))
}
