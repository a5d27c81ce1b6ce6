//! `keystead health`: prints the conditions of the whole cluster, and exits as a monitoring plugin.

use std::process::ExitCode;

use anyhow::{Context, Result};
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::HealthRequest;
use keystead_health::{Answer, Finding, Severity, Status};
use keystead_terminal::output::{self, OutputFormat};
use keystead_terminal::prompt::warn;

use crate::arguments::ShowNodeArguments;

/// The exit status if the command itself fails.
pub const UNKNOWN: u8 = Status::Unknown as u8;

pub async fn run(arguments: ShowNodeArguments) -> Result<ExitCode> {
    let asking = async { ask(arguments.node.connect().await?).await };
    // A monitor reads only standard output, so a failure is an answer too.
    let answer = asking.await.unwrap_or_else(|error| {
        let reason = keystead_redact::redact_text(&format!("{error:#}"));
        let next = "On a node, run `keystead diagnose`. If all machines are gone for good, see \
                    docs/recover/lost-site.md";
        Answer::missing("the cluster", format!("{reason}. {next}"))
    });
    if arguments.output == OutputFormat::Json {
        output::print_object(true, &answer.to_json())?;
    } else {
        print("KEYSTEAD", &answer)?;
    }
    Ok(ExitCode::from(answer.status() as u8))
}

pub async fn ask(mut client: AdminClient) -> Result<Answer> {
    let response = client.api().health(HealthRequest {}).await.into_message()?;
    Answer::decode(&response.json).context("this release cannot read the node's answer")
}

/// Prints a line with the status, and then a paragraph for each finding.
pub fn print(heading: &str, answer: &Answer) -> Result<()> {
    output::print_escaped(&format!("{heading} {}: {}", answer.status().label(), answer.summary()))?;
    for one in &answer.not_asked {
        output::print_escaped(&format!("Could not ask {}: {}", one.member, one.reason))?;
    }
    for one in join_equal_advice(&answer.findings) {
        let mut lines = vec![
            String::new(),
            format!("{} ({}): {}", one.title(), one.severity.label(), one.cause),
        ];
        lines.extend(one.subject.iter().map(|subject| format!("  About: {subject}")));
        lines.extend(one.deadline.iter().map(|deadline| format!("  Deadline: {deadline}")));
        lines.push(format!("  Next: {}", one.next));
        lines.extend(one.commands.iter().map(|it| format!("  Run {}: {}", it.on.words(), it.run)));
        lines.push(format!("  See {}", one.page));
        lines.iter().try_for_each(|line| output::print_escaped(line))?;
    }
    Ok(())
}

/// Names all members with the same advice in one finding, so that advice does not bury the problems.
fn join_equal_advice(findings: &[Finding]) -> Vec<Finding> {
    let without_member = |one: &Finding| Finding { member: None, ..one.clone() };
    let groups = findings.chunk_by(|one, next| {
        one.severity == Severity::Advice && without_member(one) == without_member(next)
    });
    let join = |group: &[Finding]| {
        let members = Vec::from_iter(group.iter().filter_map(|one| one.member.as_deref()));
        let member = (!members.is_empty()).then(|| members.join(", "));
        group.first().map(|first| Finding { member, ..first.clone() })
    };
    groups.filter_map(join).collect()
}

/// Names the problems on standard error, for a command whose output is something else.
pub fn warn_of_problems(answer: &Answer) {
    if answer.status() != Status::Ok {
        warn([format!("{}; run `keystead health`", output::escape_controls(&answer.summary()))]);
    }
}
