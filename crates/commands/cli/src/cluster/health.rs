//! `keystead health`: prints the conditions of the whole cluster, and exits as a monitoring plugin.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use keystead_admin_api::client::{AdminClient, AdminClientError};
use keystead_admin_api::proto::HealthRequest;
use keystead_crypto::random;
use keystead_health::{Answer, Condition, Finding, Severity, Status};
use keystead_terminal::output::{self, OutputFormat};
use keystead_terminal::progress;
use keystead_terminal::prompt::warn;
use keystead_terminal::screen::Tone;
use tokio::time::{Instant, sleep, timeout_at};

use crate::arguments::ShowNodeArguments;

/// The exit status if the command itself fails.
pub const UNKNOWN: u8 = Status::Unknown as u8;
/// The Monitoring Plugins guidelines give a plugin ten seconds, which include its start.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(9);
const RETRY_DELAY: Duration = Duration::from_millis(500);
const FIRST_POLL_DELAY: Duration = Duration::from_millis(100);
/// Each question leaves an audit record.
const MAX_POLL_DELAY: Duration = Duration::from_secs(2);

const WITHOUT_ANSWER: &str = "On a node, run `keystead diagnose`. If all machines are permanently \
                              gone, see docs/recover/lost-site.md";

/// Arguments of `keystead health`.
#[derive(Args)]
pub struct HealthArguments {
    #[command(flatten)]
    show: ShowNodeArguments,
    /// Make each member verify its database, its seal and its join secret now, and wait for that.
    #[arg(long)]
    check_now: bool,
    /// Exit with 2 (critical) instead of 3 if no node answers, and wait less than ten seconds for one.
    #[arg(long)]
    must_answer: bool,
}

pub async fn run(arguments: HealthArguments) -> Result<ExitCode> {
    // A monitor reads only standard output, so a failure is an answer too.
    let answer = arguments.ask().await.unwrap_or_else(|error| {
        let reason = keystead_files::redact::redact_text(&format!("{error:#}"));
        let mut answer = Answer::missing("the cluster", format!("{reason}. {WITHOUT_ANSWER}"));
        if arguments.must_answer && is_silence(&error) {
            let next = format!("{WITHOUT_ANSWER}.");
            answer.findings.push(Finding::new(Condition::NoAnswer, "No node answers.", next));
        }
        answer
    });
    if arguments.show.output == OutputFormat::Json {
        output::print_object(true, &answer.to_json())?;
    } else {
        print("KEYSTEAD", &answer)?;
    }
    Ok(ExitCode::from(answer.status() as u8))
}

impl HealthArguments {
    async fn ask(&self) -> Result<Answer> {
        let check_id = self.check_now.then(random::bytes).transpose()?.map(u64::from_be_bytes);
        let (client, answer) = self.ask_first(check_id).await?;
        progress::during("The members are checking", self.await_checks(client, answer, check_id))
            .await
    }

    async fn await_checks(
        &self,
        mut client: AdminClient,
        mut answer: Answer,
        check_id: Option<u64>,
    ) -> Result<Answer> {
        let mut delay = FIRST_POLL_DELAY;
        while !answer.checking.is_empty() {
            sleep(delay).await;
            delay = MAX_POLL_DELAY.min(delay * 2);
            let deadline = Instant::now() + ANSWER_TIMEOUT;
            answer = self.limit(deadline, ask_once(&mut client, check_id)).await?;
        }
        Ok(answer)
    }

    /// With `--must-answer`, this retries until the timeout, so that a short restart raises no alert.
    async fn ask_first(&self, check_id: Option<u64>) -> Result<(AdminClient, Answer)> {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        loop {
            let asking = async {
                let mut client = self.show.node.connect().await?;
                let answer = ask_once(&mut client, check_id).await?;
                Ok((client, answer))
            };
            let asked = self.limit(deadline, asking).await;
            let has_time = Instant::now() + 2 * RETRY_DELAY < deadline;
            if !(self.must_answer && has_time && asked.as_ref().is_err_and(is_silence)) {
                return asked;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn limit<T>(
        &self,
        deadline: Instant,
        asking: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        if !self.must_answer {
            return asking.await;
        }
        timeout_at(deadline, asking).await.unwrap_or_else(|_| {
            let waited = format!("{} seconds have passed", ANSWER_TIMEOUT.as_secs());
            Err(AdminClientError::NoAnswer(waited).into())
        })
    }
}

/// Whether the nodes are at fault, and not this command's arguments, files or rights.
fn is_silence(error: &anyhow::Error) -> bool {
    use AdminClientError::{
        Connection, NoAnswer, NoMachine, NoNode, NodeExpired, NotSent, NotStarted, Unreachable,
    };
    matches!(
        error.downcast_ref(),
        Some(
            NoNode { .. }
                | Connection { .. }
                | Unreachable { .. }
                | NoMachine(_)
                | NodeExpired(_)
                | NotSent
                | NotStarted(_)
                | NoAnswer(_)
        )
    )
}

pub async fn ask(mut client: AdminClient) -> Result<Answer> {
    ask_once(&mut client, None).await
}

async fn ask_once(client: &mut AdminClient, check_id: Option<u64>) -> Result<Answer> {
    let response = client.health(HealthRequest { check_id }).await?;
    let answer = Answer::decode(&response.json);
    let mut answer = answer.context("this release cannot read the node's answer")?;
    if check_id.is_some() && !response.honours_check_id {
        let reason = "the node that was asked runs a release before 0.7.0, so nothing was checked";
        answer.not_asked.extend(Answer::missing("the members for a check", reason).not_asked);
    }
    Ok(answer)
}

/// Prints a line with the status, and then a paragraph for each finding.
pub fn print(heading: &str, answer: &Answer) -> Result<()> {
    let tone = match answer.status() {
        Status::Ok => Tone::Good,
        Status::Warning | Status::Unknown => Tone::Doubtful,
        Status::Critical => Tone::Bad,
    };
    let summary = format!(": {}", answer.summary());
    output::print_state(
        &format!("{heading} "),
        answer.status().label(),
        Some(tone),
        summary.trim_end(),
    )?;
    for one in &answer.not_asked {
        output::print_escaped(&format!("Could not ask {}: {}", one.member, one.reason))?;
    }
    for one in join_equal_advice(&answer.findings) {
        let tone = match one.severity {
            Severity::Advice => None,
            Severity::Warning => Some(Tone::Doubtful),
            Severity::Critical => Some(Tone::Bad),
        };
        let cause = format!("): {}", one.cause);
        output::print_line("")?;
        output::print_state(
            &format!("{} (", one.title()),
            one.severity.label(),
            tone,
            cause.trim_end(),
        )?;
        let mut lines =
            Vec::from_iter(one.subject.iter().map(|subject| format!("  About: {subject}")));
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
