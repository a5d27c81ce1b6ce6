//! What expires besides the cluster's own certificates: imported key material, and KMIP clients.

use keystead_auth::resource::key_arn;
use keystead_health::{Condition, Finding, NOTICE_MS, Place, Severity};
use keystead_state_machine::proto::KmipClientRecord;
use keystead_types::{UnixMillis, lower_hex};

use crate::expiry::keys_expiring_by;
use crate::health::facts::Facts;

/// An answer names only the first ones of each condition.
const MAX_NAMED: usize = 20;

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let horizon = facts.now.plus(NOTICE_MS);
    let mut found = Vec::new();
    for key in keys_expiring_by(facts.view, horizon).take(MAX_NAMED) {
        let arn = key_arn(facts.served.server.name(), key).to_string();
        let finding = Finding::of(Condition::KeyMaterialExpires).with_subject(arn);
        let finding = key.next_expiry().map(|end| finding.with_deadline(end, facts.now));
        // Any account can choose such a date, so it never makes the cluster critical.
        found.extend(finding.map(|one| one.with_severity(Severity::Warning)));
    }
    // The certificates of other accounts admit no client.
    let Some(account) = facts.readiness.health.notes().kmip_account else { return found };
    let (mut due, mut unknown) = (Vec::new(), Vec::new());
    for client in facts.view.kmip_clients_of(account) {
        match facts.served.kmip_expiries.of(client) {
            Some(end) if end <= horizon => due.push((end, client)),
            Some(_) => {}
            None => unknown.push(client),
        }
    }
    due.sort_by_key(|(end, _)| *end);
    for (end, client) in due.into_iter().take(MAX_NAMED) {
        found.push(expiring_client(facts, client, end));
    }
    for client in unknown.into_iter().take(MAX_NAMED) {
        found.push(of_client(facts, Condition::KmipExpiryUnknown, client));
    }
    found
}

/// Loads and saves the dates that this node has learnt from connections. May block.
pub(super) fn keep_kmip_dates(facts: &Facts<'_>) {
    if let Some(data_dir) = &facts.served.maintenance.data_dir
        && let Err(error) = facts.served.kmip_expiries.synchronise(data_dir, facts.view)
    {
        // The next look tries again, and a failing disk has its own conditions.
        tracing::debug!(%error, "the expiries of KMIP certificates were not saved");
    }
}

fn role_name(facts: &Facts<'_>, client: &KmipClientRecord) -> String {
    let role = client.role_id.parse().ok().and_then(|id| facts.view.role(&id));
    role.map_or_else(|| client.role_id.clone(), |role| role.name.to_string())
}

fn of_client(facts: &Facts<'_>, condition: Condition, client: &KmipClientRecord) -> Finding {
    Finding::of(condition)
        .with_detail(format!("Its role is {}.", role_name(facts, client)))
        .with_subject(lower_hex(&client.fingerprint))
}

fn expiring_client(facts: &Facts<'_>, client: &KmipClientRecord, end: UnixMillis) -> Finding {
    let (dates, now) = (&facts.served.kmip_expiries, facts.now);
    let found = of_client(facts, Condition::KmipCertificateExpires, client).with_deadline(end, now);
    let successors = Vec::from_iter(facts.view.kmip_clients().filter(|other| {
        other.role_id == client.role_id
            && other.created_ms > client.created_ms
            && dates.of(other).is_none_or(|later| later > end)
    }));
    let role = role_name(facts, client);
    if successors.iter().any(|other| dates.has_seen(other)) {
        let remove = format!("keystead kmip remove {} --yes", lower_hex(&client.fingerprint));
        found
            .with_detail("The client has connected with a newer certificate.")
            .with_detail(
                "If several machines share the old one, first check that all have changed.",
            )
            .with_command(Place::Operator, remove)
    } else if !successors.is_empty() {
        found.with_detail("A newer certificate is enrolled, but the client has not used it yet.")
    } else if let Some(name) = role.strip_prefix("kmip-") {
        let renew = format!("keystead kmip renew {name} --out {role}-{}", end.to_utc().date());
        found.with_command(Place::Operator, renew)
    } else {
        found
    }
}
