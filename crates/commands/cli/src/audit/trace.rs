//! `keystead audit trace`: what came of a leaked credential.

use anyhow::{Result, ensure};
use clap::Args;
use keystead_audit::escape_invisible;
use keystead_audit_api::Filter;
use keystead_audit_api::client::{Start, Trace, notes_on_spared, trace};
use keystead_terminal::output::{OutputFormat, escape_controls, print_line, print_section};
use keystead_terminal::prompt::eprint_line;
use keystead_types::CredentialId;
use keystead_way_back::investigate;
use serde_json::{Value, json};

use super::coverage::require_complete;
use super::filter::TimeArguments;
use super::format::{person_value, time};
use super::source::{FileArguments, Source, SourceArguments};
use super::way_back;
use crate::arguments::person::{PERSON_HELP, columns_with_person};

const OF_EARLIER_RECORDS: &str = "Release 0.5.0 recorded no certificates of users, roles and operators. \
    For calls before the upgrade, trace the holder with --principal.";

/// The field in JSON, the title and the columns of each section.
const SECTIONS: [(&str, &str, &[&str]); 4] = [
    (
        "Credentials",
        "Access keys and sessions",
        &["AccessKeyId", "Principal", "From", "CreatedBy", "Calls", "LastCall"],
    ),
    ("Keys", "Keys that they used", &["KeyArn", "Operation", "Result", "Calls", "LastCall"]),
    (
        "Changes",
        "Changes that they made",
        &["Time", "Operation", "Targets", "AccessKeyId", "EventId"],
    ),
    (
        "Addresses",
        "Addresses from which they called",
        &["Address", "Calls", "FirstCall", "LastCall"],
    ),
];

#[derive(Args)]
#[command(mut_arg("operator_key", |key| key.requires("address")))]
pub struct TraceArguments {
    /// Id of the access key, session or token that has leaked, or a certificate's SHA-256 fingerprint.
    #[arg(value_name = "ID", required_unless_present_any = ["principal", "person"])]
    credential: Option<CredentialId>,
    /// Follow all credentials of a user, a role, an OIDC subject or `operator:NAME`.
    #[arg(long, value_name = "PRINCIPAL", conflicts_with = "credential")]
    principal: Option<String>,
    #[arg(long, value_name = "NAME", conflicts_with_all = ["credential", "principal"], help = PERSON_HELP)]
    person: Option<String>,
    /// Do not follow this access key or KMIP certificate, and keep it working in the printed commands; may be repeated.
    #[arg(long, value_name = "ID")]
    spare: Vec<CredentialId>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    time: TimeArguments,
    #[command(flatten)]
    source: SourceArguments,
    #[command(flatten)]
    files: FileArguments,
}

pub async fn run(
    TraceArguments { credential, principal, person, spare, output, time, source, files }: TraceArguments,
) -> Result<()> {
    let region = source.region.region_name();
    let (period, mut source) = (time.into_search(Filter::default())?, source.open(&files).await?);
    let sees_all_accounts = !matches!(source, Source::Account(_));
    let is_certificate = credential.as_ref().is_some_and(|id| id.fingerprint().is_some());
    let (sought, start) = match (credential, person) {
        (Some(id), _) if is_certificate => (format!("certificate {id}"), Start::Credential(id)),
        (Some(id), _) => (format!("access key {id}"), Start::Credential(id)),
        (None, Some(name)) => (format!("person {name}"), Start::Person(name)),
        (None, None) => {
            let name = principal.unwrap_or_default();
            (format!("principal {name}"), Start::Principal(name))
        }
    };
    let mut found = trace(&mut source, &start, &spare, period.clone(), sees_all_accounts).await?;
    let findings = investigate(&mut source, &mut found, &period).await?;
    let on_spared = notes_on_spared(&mut source, &found, &period).await?;
    found.notes.extend(on_spared);
    let present = way_back::read_present_state(&mut source, &findings).await;
    // In another Region, the name may be unknown, or another person's.
    let start = found.coverage.person.clone().map_or(start, Start::Person);
    let next_traces =
        way_back::next_traces(&mut source, &start, period.since, &spare, &findings).await;
    let steps = findings.into_steps(&found, &present, !region.is_empty());
    found.notes.extend(is_certificate.then(|| OF_EARLIER_RECORDS.to_owned()));
    let in_region = |command: String| {
        if region.is_empty() { command } else { format!("{command} --region {region}") }
    };
    let commands = Vec::from_iter(found.ending_commands().into_iter().map(in_region));
    let sections = SECTIONS.into_iter().zip(rows(&found, output == OutputFormat::Json));
    if output == OutputFormat::Json {
        let mut answer: Value = sections.map(|((field, ..), rows)| (field, rows)).collect();
        answer["EndWith"] = json!(commands);
        answer["WayBack"] = steps.iter().map(way_back::to_json).collect();
        answer["TraceNext"] = json!(next_traces);
        answer["Notes"] = json!(found.notes);
        found.coverage.add_to(&mut answer);
        print_line(&escape_invisible(&serde_json::to_string_pretty(&answer)?))?;
    } else if !found.addresses.is_empty() {
        for ((_, title, columns), rows) in sections {
            print_section(title, &columns_with_person(columns, &rows), &rows)?;
            print_line("")?;
        }
        if !found.changes.is_empty() {
            way_back::print(&steps)?;
        }
        if !next_traces.is_empty() {
            eprint_line("This caller may be trusted in other Regions too. Trace it there:");
            next_traces.iter().for_each(|command| eprint_line(&format!("  {command}")));
        }
        if !commands.is_empty() {
            eprint_line("To revoke these credentials (in a script, add --yes):");
            commands.iter().for_each(|command| eprint_line(&format!("  {command}")));
        }
    }
    for note in found.notes.iter().filter(|_| output != OutputFormat::Json) {
        eprint_line(&format!("Note: {}", escape_controls(note)));
    }
    require_complete(&found.coverage)?;
    let advice = if found.coverage.is_whole() {
        "check its spelling"
    } else {
        "if it is spelled correctly, its calls may be in the gaps above"
    };
    // After a typing error, an empty answer would close the incident.
    ensure!(!found.addresses.is_empty(), "no record of this period has the {sought}; {advice}");
    Ok(())
}

fn rows(found: &Trace, is_json: bool) -> [Vec<Value>; 4] {
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let credentials = found.credentials_in_order().into_iter().map(|(id, one)| {
        json!({
            "AccessKeyId": id,
            "Principal": given(&one.principal),
            "From": given(&one.parent),
            "CreatedBy": given(&one.operation),
            "EventId": given(&one.event_id),
            "Calls": one.calls.calls,
            "LastCall": time(one.calls.last),
            "Person": person_value(one.person.as_ref(), is_json),
        })
    });
    let keys = found.key_uses.iter().map(|([key, operation, result], count)| {
        json!({
            "KeyArn": key,
            "Operation": operation,
            "Result": result,
            "Calls": count.calls,
            "FirstCall": time(count.first),
            "LastCall": time(count.last),
        })
    });
    let changes = found.changes.iter().map(|one| {
        json!({
            "Time": time(one.time),
            "Operation": one.operation,
            "Targets": Vec::from_iter(one.targets.iter().map(|name| escape_invisible(name))),
            "AccessKeyId": one.access_key_id,
            "EventId": one.event_id,
        })
    });
    let addresses = found.addresses.iter().map(|(address, count)| {
        json!({
            "Address": address,
            "Calls": count.calls,
            "FirstCall": time(count.first),
            "LastCall": time(count.last),
        })
    });
    [credentials.collect(), keys.collect(), changes.collect(), addresses.collect()]
}
