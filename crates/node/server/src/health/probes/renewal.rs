//! What keeps certificates from renewing themselves, and the operators whose certificates end.

use std::collections::BTreeSet;

use keystead_health::{Condition, Finding, NOTICE_MS, Place, Severity};
use keystead_lifecycle::renewal::is_copy;
use keystead_net::certificate_facts::KIT_OPERATOR_CA;
use keystead_state_machine::proto::{OperatorExpiry, OperatorRenewal};
use keystead_state_machine::{LOCAL_ISSUERS_VERSION, RENEWAL_VERSION};
use keystead_types::UnixMillis;

use crate::health::facts::Facts;

/// A year, and a few days to read it.
pub(super) const CA_NOTICE_MS: u64 = 370 * UnixMillis::DAY_MS;
const TURN_ON: &str = "keystead operator renewal on";
/// The name in the profile that every run of `cluster prepare` writes.
const ADMINISTRATOR: &str = "admin";

pub(super) fn in_memory(facts: &Facts<'_>) -> Vec<Finding> {
    let mut found = Vec::from_iter(kit_ca_expires(facts));
    if !facts.is_production() || is_copy(facts.view) {
        return found;
    }
    if facts.view.cluster_version() >= RENEWAL_VERSION {
        found.extend(node_cannot_renew(facts));
        found.extend(issuers_of_earlier_release(facts));
        found.extend(operators_cannot_renew(facts));
    }
    let operators = facts.view.operators();
    let admitted =
        operators.renewal().expiries.iter().filter(|one| !operators.is_excluded(&one.name));
    found.extend(admitted.filter_map(|one| operator_expires(one, facts.now)));
    found
}

fn node_cannot_renew(facts: &Facts<'_>) -> Option<Finding> {
    let renewal = facts.readiness.certificates.renewal.as_ref()?;
    let host = renewal.prepared_host()?;
    if !renewal.is_on {
        return Some(Finding::new(
            Condition::NodeRenewalOff,
            "The setting tls.renew is off, so a person must renew the certificate each year.",
            "Write new folders with `keystead cluster prepare --auto-renew --local-issuers`, \
             install them, and restart one node at a time.",
        ));
    }
    let status = renewal.status();
    let finding = if let Some(failure) = &status.failure {
        Finding::new(
            Condition::NodeRenewalFails,
            format!("An issuer for {host} does not work, and the node keeps its certificate."),
            "Install a new folder from the recovery kit.",
        )
        .with_reason(failure)
    } else if status.lacks_issuer {
        Finding::new(
            Condition::NodeIssuerMissing,
            format!("The node has no issuer for {host}, so it cannot renew its certificate."),
            "Install a new folder from the recovery kit. A machine that has lost its data directory \
             needs that too.",
        )
    } else {
        return None;
    };
    Some(with_folders(finding, &host, " --auto-renew", &[host.as_str()], facts.now))
}

/// Returns the advice for the issuers of 0.6.0. One round of installations follows all of it.
fn issuers_of_earlier_release(facts: &Facts<'_>) -> Vec<Finding> {
    let renewal = facts.readiness.certificates.renewal.as_ref();
    let Some(renewal) = renewal.filter(|renewal| renewal.prepared_host().is_some()) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    let limits = renewal.status().issuer.and_then(|issuer| issuer.name_constraints);
    if renewal.is_on && limits.is_some_and(|limits| limits.precede_basic_constraints) {
        found.push(Finding::new(
            Condition::NodeIssuerOutdated,
            "The node's issuer is from 0.6.0, and wolfSSL refuses the certificates that it renews.",
            "Install new folders, without a restart. Clients keep their ca.pem. First read which \
             clients `keystead cluster prepare` names, because they fail from the installation on.",
        ));
    }
    let can_be_local = facts.view.cluster_version() >= LOCAL_ISSUERS_VERSION;
    let stored = &facts.view.operators().renewal().node_issuers;
    let hosts =
        BTreeSet::from_iter(stored.iter().filter_map(|issuer| issuer.names.first().cloned()));
    if can_be_local && !hosts.is_empty() {
        let hosts = Vec::from_iter(hosts).join(", ");
        found.push(Finding::new(
            Condition::IssuersInBackups,
            format!(
                "The state has the issuers of {hosts}. A backup or any member's disk, \
                 together with its seal, lets an attacker impersonate these machines."
            ),
            "Install new folders, without a restart, and keep the new kit. Clients keep their \
             ca.pem, but those that `keystead cluster prepare` names fail from the installation \
             on. The issuers in earlier backups stay valid until a CA rotation replaces their CA.",
        ));
    }
    // Only a machine that receives an issuer of its own takes its earlier ones out of the state.
    let option = match (can_be_local, renewal.is_on) {
        (false, _) => "",
        (true, true) => " --local-issuers",
        (true, false) => " --auto-renew --local-issuers",
    };
    let members = member_names(facts);
    let with_steps = |finding| with_folders(finding, "issuers", option, &members, facts.now);
    found.into_iter().map(with_steps).collect()
}

fn member_names<'a>(facts: &Facts<'a>) -> Vec<&'a str> {
    facts.status.members.iter().map(|status| status.member.name.as_str()).collect()
}

fn operators_cannot_renew(facts: &Facts<'_>) -> Option<Finding> {
    end_of_operator_ca(facts)?;
    let (condition, cause) = match facts.view.operators().renewal().operator_renewal() {
        OperatorRenewal::On => return None,
        OperatorRenewal::Off => {
            (Condition::OperatorRenewalOff, "Each operator needs a new profile every year.")
        }
        OperatorRenewal::Paused => (
            Condition::OperatorRenewalPaused,
            "A restore or a recovery may have lost exclusions, so no operator's certificate is renewed.",
        ),
    };
    let next = "Check that everybody who has left is excluded, and then turn renewal on.";
    let finding = Finding::new(condition, cause, next)
        .with_command(Place::Operator, "keystead operator list-excluded");
    Some(finding.with_command(Place::Operator, TURN_ON))
}

/// The finding ends some time after the expiry, because its operator may have left.
fn operator_expires(operator: &OperatorExpiry, now: UnixMillis) -> Option<Finding> {
    let (name, end) = (&operator.name, UnixMillis(operator.expires_ms));
    let notice = NOTICE_MS.min(end.0.saturating_sub(operator.begins_ms) / 3);
    if end.0.abs_diff(now.0) > notice {
        return None;
    }
    let tense = if end < now { "expired at" } else { "is valid until" };
    let cause = format!("The last known certificate of operator {name} {tense} {end}.");
    let next = if operator.is_from_kit {
        "While renewal is on, `keystead health` with the unexpired profile renews it, until its CA \
         expires. Otherwise write a new profile, and use that from now on. If the operator has \
         left, exclude the name."
    } else {
        "Issue a new certificate, and use it once. If the operator has left, exclude the name."
    };
    // The cluster serves without this operator, so the finding is never critical.
    let finding = Finding::new(Condition::OperatorCertificateExpires, cause, next)
        .with_subject(name.as_str())
        .with_deadline(end, now)
        .with_severity(Severity::Warning);
    if !operator.is_from_kit || !is_plain(name) {
        return Some(finding);
    }
    let directory = directory_for(name, now);
    let (option, profile) = match (name.as_str(), operator.is_reader) {
        (_, true) => (format!(" --reader {name}"), ""),
        (ADMINISTRATOR, _) => (String::new(), "/admin"),
        _ => (format!(" --operator {name}"), ""),
    };
    let first_use = format!("keystead cluster status --profile ./{directory}{profile}");
    Some(
        finding
            .with_command(Place::Kit, prepare(&directory, &option))
            .with_command(Place::Kit, first_use),
    )
}

fn end_of_operator_ca(facts: &Facts<'_>) -> Option<UnixMillis> {
    let trusted = facts.readiness.certificates.trusted.iter();
    trusted.filter(|ca| ca.subject.contains(KIT_OPERATOR_CA)).map(|ca| ca.expires).max()
}

fn kit_ca_expires(facts: &Facts<'_>) -> Option<Finding> {
    let (certificates, now) = (&facts.readiness.certificates, facts.now);
    let is_near = |end: &UnixMillis| *end <= now.plus(CA_NOTICE_MS);
    let of_operators = end_of_operator_ca(facts).filter(is_near);
    // A node learns when its CA ends from its issuer, which ends with that CA.
    let of_nodes =
        certificates.renewal.as_ref().and_then(|renewal| Some(renewal.status().issuer?.expires));
    let end = of_nodes.filter(is_near).into_iter().chain(of_operators).min()?;
    let has_successor = certificates.has_successor_ca && of_operators.is_none();
    let (step, next) = if has_successor {
        (
            "use",
            "Once all clients and profiles have the new ca.pem, let the new CA sign. Then keep the \
             new kit as recovery-kit.txt, also outside the site: older kits expire with their CA.",
        )
    } else {
        (
            "add",
            "Add new CAs, keep the new kit as recovery-kit.txt, and give its ca.pem to all \
             clients and profiles. Restart the gateways and other clients that read it only once.",
        )
    };
    let cause = format!("A CA of the recovery kit expires at {end}, and so do its certificates.");
    let finding = Finding::new(Condition::KitCaExpires, cause, next).with_deadline(end, now);
    let hosts = member_names(facts);
    let (purpose, option) = (format!("successor-{step}"), format!(" --successor {step}"));
    let finding = with_folders(finding, &purpose, &option, &hosts, now);
    if has_successor || finding.commands.is_empty() {
        return Some(finding);
    }
    Some(finding.with_command(Place::EachMember, "sudo systemctl restart keystead"))
}

/// Adds the commands that give one machine a new certificate.
pub(super) fn with_installation(finding: Finding, host: &str, now: UnixMillis) -> Finding {
    with_folders(finding, host, "", &[host], now)
}

fn with_folders(
    finding: Finding,
    purpose: &str,
    option: &str,
    hosts: &[&str],
    now: UnixMillis,
) -> Finding {
    if !hosts.iter().copied().all(is_plain) {
        return finding;
    }
    let directory = directory_for(purpose, now);
    let mut finding = finding.with_command(Place::Kit, prepare(&directory, option));
    for host in hosts {
        finding = finding
            .with_command(Place::Kit, format!("scp -r {directory}/machines/{host} {host}:"))
            .with_command(
                Place::Kit,
                format!("ssh -t {host} sudo keystead cluster install {host}"),
            );
    }
    finding
}

fn prepare(directory: &str, option: &str) -> String {
    format!("keystead cluster prepare {directory} --kit recovery-kit.txt{option}")
}

/// `cluster prepare` never overwrites a directory.
fn directory_for(purpose: &str, now: UnixMillis) -> String {
    format!("{}-{purpose}", now.to_utc().date())
}

/// Whether a name means nothing to the shell, and is no option.
fn is_plain(name: &str) -> bool {
    !name.starts_with('-')
        && name.chars().all(|one| one.is_ascii_alphanumeric() || "-._".contains(one))
}
