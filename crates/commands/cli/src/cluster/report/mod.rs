//! `keystead cluster report`: what an operator should look at in a Region.

mod fips;
mod trail;
mod vault_versions;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_health::{Answer, Status};
use keystead_terminal::output::{self, print_section};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use self::fips::FipsFindings;
use self::trail::TrailFindings;
use crate::access::explain::OutputArguments;
use crate::arguments::NodeArguments;
use crate::audit::source::Source;
use crate::command_line::spellings;

/// Arguments of `keystead cluster report`.
#[derive(Args)]
pub struct ReportArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// Minimum age of an old access key, in days, such as 90d.
    #[arg(long, value_name = "AGE", default_value = "90d", value_parser = parse_days_as_ms)]
    older_than: u64,
    /// Also list the keys, seals and callers that fips.refuse_unapproved affects, and fail if callers may be missing.
    #[arg(long)]
    fips: bool,
    #[command(flatten)]
    output: OutputArguments,
}

pub async fn run(arguments: ReportArguments) -> Result<()> {
    let region = arguments.output.region.clone();
    let request = proto::ReportRequest {
        region: region.clone(),
        older_than_ms: arguments.older_than,
        fips: arguments.fips,
    };
    let mut client = arguments.node.connect().await?;
    let response = client.api().report(request).await.into_message()?;
    ensure!(
        response.fips.is_some() || !arguments.fips,
        "--fips needs a node of version 0.3.0 or later"
    );
    let mut source = Source::Operator(client, region);
    let trail = TrailFindings::collect(&mut source).await;
    let fips = match &response.fips {
        Some(report) => Some(FipsFindings::collect(report, &mut source).await),
        None => None,
    };
    let open: Vec<Value> = response
        .open_keys
        .iter()
        .map(|open| json!({ "KeyArn": open.key, "Statement": open.statement, "Sid": open.sid }))
        .collect();
    let old: Vec<Value> = response.old_access_keys.iter().map(access_key_row).collect();
    let root: Vec<Value> = response.root_access_keys.iter().map(access_key_row).collect();
    let corrected: Vec<Value> = response.corrected.iter().map(reinterpreted_row).collect();
    let published: Vec<Value> = response.publishing_aliases.iter().map(jwks_alias_row).collect();
    let machines: Vec<Value> = response.tang_machines.iter().map(tang_machine_row).collect();
    let claims: Vec<Value> = response.tested_claims.iter().map(tested_claim_row).collect();
    let changed_claims: Vec<Value> =
        response.changed_claims.iter().map(changed_claim_row).collect();
    let sessions: Vec<Value> = response.old_session_names.iter().map(old_session_row).collect();
    let reviewing = response.policies_with_review_conditions.iter();
    let reviewing: Vec<Value> = reviewing.map(|policy| json!({ "Policy": policy })).collect();
    let widened = response.widened_access.iter().flat_map(|found| &found.changes);
    let widened: Vec<Value> =
        widened.map(|found| json!({ "Change": found.change, "Remedy": found.remedy })).collect();
    let expiring: Vec<Value> = response.expiring.iter().map(expiry_row).collect();
    let settings: Vec<Value> = response
        .unsafe_settings
        .iter()
        .map(|off| json!({ "Setting": off.setting, "Risk": off.risk }))
        .collect();
    let missing = response.production.as_ref().map(|production| {
        let row = |one: &proto::MissingStep| json!({ "Step": one.step, "Cause": one.cause });
        Vec::from_iter(production.missing.iter().map(row))
    });
    let seal_advice = response.production.as_ref().map_or(&[][..], |found| &found.seal_advice);
    let health = Answer::decode(&response.health);
    let outcome = match fips.as_ref().is_some_and(FipsFindings::is_incomplete) && arguments.fips {
        true => Err(anyhow!("the list of callers may be incomplete")),
        false => Ok(()),
    };
    if arguments.output.is_json() {
        // A node before 0.5.0 does not look for these policies, so an empty list would be wrong.
        let has_looked = response.vault_versions.is_some();
        let mut answer = json!({
            "OpenKeys": open,
            "OldAccessKeys": old,
            "RootAccessKeys": root,
            "CorrectedStatements": corrected,
            "TestedClaims": claims,
            "ChangedClaims": has_looked.then_some(changed_claims),
            "OldSessionNames": sessions,
            "VaultVersions": response.vault_versions.as_ref().map(vault_versions::as_json),
            "ConditionsOnConsoleActions": has_looked.then_some(reviewing),
            "WidenedAccess": response.widened_access.is_some().then_some(widened),
            "PublishedKeys": published,
            "TangMachines": machines,
            "Health": health.as_ref().map(Answer::to_json),
            "ExpiresSoon": expiring,
            "UnsafeSettings": settings,
            "MissingForProduction": missing,
            "SealAdvice": seal_advice,
            "AuditTrail": trail.as_json(),
            "EvaluatedAtIndex": response.index,
        });
        if let Some(fips) = &fips {
            answer["Fips"] = fips.as_json();
        }
        output::print_object(true, &answer)?;
        return outcome;
    }
    let days = arguments.older_than / DAY_MS;
    let access_keys = ["AccessKeyId", "Owner", "AgeDays", "Status"];
    print_section("Keys that are open to everybody", &["KeyArn", "Statement", "Sid"], &open)?;
    output::print_escaped("")?;
    print_section(&format!("Access keys older than {days} days"), &access_keys, &old)?;
    output::print_escaped("")?;
    print_section("Access keys of roots", &access_keys, &root)?;
    output::print_escaped("")?;
    if spellings::is_called_as("report") {
        print_section(EARLIER_REINTERPRETED_HEADING, &REINTERPRETED_COLUMNS, &corrected)?;
        output::print_escaped("")?;
    }
    let title =
        if corrected.is_empty() { "Policy statements to review" } else { REINTERPRETED_HEADING };
    print_section(title, &REINTERPRETED_COLUMNS, &corrected)?;
    // Omit these sections if empty. Older nodes never fill them, so printing "none" could be wrong.
    for (title, columns, rows) in [
        (CLAIMS_HEADING, &["RoleArn", "ConditionKey"][..], &claims),
        (CHANGED_CLAIMS_HEADING, &["Policy", "Claim", "Change"][..], &changed_claims),
        (SESSIONS_HEADING, &["Policy", "Element", "Value"][..], &sessions),
        (REVIEWING_HEADING, &["Policy"][..], &reviewing),
        ("Defaults that allow more than in 0.4.0", &["Change", "Remedy"][..], &widened),
        ("Published keys", &["KeyArn", "AliasName", "Since"][..], &published),
        (TANG_HEADING, &["Name", "KeyArn", "Addresses"][..], &machines),
        ("Expires soon", &["Kind", "Name", "Subject", "Expires", "DaysLeft"][..], &expiring),
        ("Warning: these settings are not true on this node", &["Setting", "Risk"][..], &settings),
    ] {
        if !rows.is_empty() {
            output::print_escaped("")?;
            print_section(title, columns, rows)?;
        }
    }
    if let Some(found) = &response.vault_versions {
        vault_versions::print(found)?;
    }
    if let Some(missing) = &missing {
        output::print_escaped("")?;
        print_section("Missing for production", &["Step", "Cause"], missing)?;
    }
    for advice in seal_advice {
        output::print_escaped("")?;
        output::print_escaped(advice)?;
    }
    // Advice alone leaves the report clean, as it was before an upgrade.
    if let Some(health) = health.filter(|it| it.status() != Status::Ok) {
        output::print_escaped("")?;
        crate::cluster::health::print("Health", &health)?;
    }
    trail.print()?;
    fips.as_ref().map_or(Ok(()), FipsFindings::print).and(outcome)
}

fn expiry_row(expiry: &proto::Expiry) -> Value {
    let kind = match expiry.kind() {
        proto::ExpiryKind::Certificate => "Certificate",
        proto::ExpiryKind::Ca => "CA",
        proto::ExpiryKind::KeyMaterial => "KeyMaterial",
        proto::ExpiryKind::Unspecified => "Unknown",
    };
    json!({
        "Kind": kind,
        "Name": expiry.name,
        "Subject": Some(&expiry.subject).filter(|subject| !subject.is_empty()),
        "Expires": UnixMillis(expiry.expires_ms).to_string(),
        "DaysLeft": expiry.expires_ms.saturating_sub(keystead_aws_client::now().0) / DAY_MS,
    })
}

const CHANGED_CLAIMS_HEADING: &str = "Policies that depend on claims which 0.4.0 dropped";

fn changed_claim_row(found: &proto::ChangedClaim) -> Value {
    json!({ "Policy": found.policy, "Claim": found.claim, "Change": found.change })
}

const TANG_HEADING: &str = "Machines whose keys Tang serves to anonymous callers";
const CLAIMS_HEADING: &str = "Claims that 0.3.0 ignored if they were lists, booleans or numbers";

fn tested_claim_row(claim: &proto::TestedClaim) -> Value {
    json!({ "RoleArn": claim.role, "ConditionKey": claim.condition_key })
}

const REVIEWING_HEADING: &str =
    "Policies whose conditions on a key now count for the console's actions, unlike in 0.4.0";

const SESSIONS_HEADING: &str =
    "Policies and grants that name OIDC sessions, whose names may have changed since 0.3.0";

fn old_session_row(found: &proto::OldSessionName) -> Value {
    json!({ "Policy": found.policy, "Element": found.element, "Value": found.value })
}

fn tang_machine_row(machine: &proto::TangMachine) -> Value {
    let addresses = machine.addresses.as_deref().unwrap_or("any");
    json!({ "Name": machine.name, "KeyArn": machine.key, "Addresses": addresses })
}

fn jwks_alias_row(alias: &proto::PublishingAlias) -> Value {
    let since = UnixMillis(alias.updated_ms).to_string();
    json!({ "KeyArn": alias.key, "AliasName": alias.name, "Since": since })
}

/// The heading for policy statements that the first Keystead release evaluated differently.
pub(crate) const REINTERPRETED_HEADING: &str = "Statements that 0.1.0 read otherwise";
/// That heading up to release 0.5.0.
const EARLIER_REINTERPRETED_HEADING: &str = "Statements that the first release read otherwise";

pub(crate) const REINTERPRETED_COLUMNS: [&str; 5] =
    ["Policy", "Statement", "Sid", "Change", "Principals"];

pub(crate) fn reinterpreted_row(found: &proto::CorrectedStatement) -> Value {
    json!({
        "Policy": found.policy,
        "Statement": found.statement,
        "Sid": found.sid,
        "Change": found.change,
        "Principals": found.principals,
    })
}

fn access_key_row(key: &proto::AccessKey) -> Value {
    json!({
        "AccessKeyId": key.id,
        "Owner": key.owner,
        "Created": UnixMillis(key.created_ms).to_string(),
        "AgeDays": key.age_ms / DAY_MS,
        "Status": if key.active { "Active" } else { "Inactive" },
        "Root": key.root,
    })
}

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

fn parse_days_as_ms(text: &str) -> Result<u64> {
    let number = text.strip_suffix('d').and_then(|days| days.parse::<u64>().ok());
    let millis = number.and_then(|days| days.checked_mul(DAY_MS));
    millis.context("expected a number of days, such as 90d")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_must_be_a_whole_number_of_days() {
        assert_eq!(parse_days_as_ms("90d").unwrap(), 90 * DAY_MS);
        for text in ["", "d", "90", "-1d", "1.5d", "90 d", "18446744073709551615d"] {
            assert!(parse_days_as_ms(text).is_err(), "{text}");
        }
    }
}
