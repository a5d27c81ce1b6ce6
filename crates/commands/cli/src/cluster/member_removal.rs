//! `keystead cluster remove`: hands the member's audit trail over, and then removes it.
//! `keystead cluster acknowledge-disk` is what is left to do if healing has removed the member.

use std::time::Duration;

use anyhow::Result;
use keystead_admin_api::client::{AdminClientError, IntoMessage};
use keystead_admin_api::proto;
use keystead_audit_api::client::ask;
use keystead_audit_api::{HandOverStep, HandedOver, Request};
use keystead_state_machine::TRAILS_VERSION;
use keystead_terminal::output::{escape_controls, print_json_result, print_result};
use keystead_terminal::prompt::{eprint_line, tell_at_terminal};
use serde_json::json;

use crate::arguments::NodeArguments;
use crate::audit::source::Source;

/// A step ends after this many rounds that have left no less than an earlier one.
const MAX_ROUNDS_WITHOUT_PROGRESS: usize = 20;
const ATTEMPTS: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

pub async fn run(node: &NodeArguments, member: &str, force: bool) -> Result<()> {
    let mut trail = Source::Operator(node.connect().await?, String::new());
    if !force {
        ensure_quorum_remains(&mut trail, member).await?;
    }
    let copied = take_step(&mut trail, member, HandOverStep::Copy).await;
    if copied.is_unknown {
        remove(node, member, force).await?;
        eprint_line(&escape_controls(&format!(
            "{member} has already left the cluster. Its disk may have audit records that the \
             cluster lacks; see docs/audit/audit-gaps.md."
        )));
        return print_removal(member, None);
    }
    // Even without an heir, this saves the member's counts and delivers its last records.
    let closed = take_step(&mut trail, member, HandOverStep::Close).await;
    let result = match copied.failure {
        None => take_step(&mut trail, member, HandOverStep::Finish).await,
        failure => HandedOver { failure, ..closed },
    };
    let heir = result.failure.is_none().then(|| result.heir.clone());
    let removed = remove(node, member, force).await;
    match &removed {
        Ok(()) => print_handover(member, result),
        // The trail stays closed: if the removal takes effect, later records would be lost.
        Err(error) if matches!(error.downcast_ref(), Some(AdminClientError::OutcomeUnknown(_))) => {
            print_handover(member, result);
            eprint_line("If it stays a member, it may refuse requests for a minute.");
        }
        Err(_) => {
            take_step(&mut trail, member, HandOverStep::Cancel).await;
        }
    }
    removed?;
    print_removal(member, heir.as_deref())
}

pub async fn acknowledge_disk(node: &NodeArguments, member: String) -> Result<()> {
    let request = proto::AcknowledgeDiskRequest { region: String::new(), node: member };
    let disk = node.connect().await?.api().acknowledge_disk(request).await.into_message()?;
    let text = format!("Health no longer reports the disk of {} ({}).", disk.name, disk.node_id);
    print_result(&escape_controls(&text), &json!({ "Member": disk.name, "NodeId": disk.node_id }))
}

/// `heir` is the member that has taken the audit trail over, if one has.
fn print_removal(member: &str, heir: Option<&str>) -> Result<()> {
    tell_at_terminal(&format!("{member} is no longer a member."));
    print_json_result(&json!({ "Member": member, "AuditTrailHeir": heir }))
}

/// Fails before the member stops answering, if the leader would refuse its removal afterwards.
/// Without an answer, the decision is left to the removal itself.
async fn ensure_quorum_remains(trail: &mut Source, member: &str) -> Result<()> {
    let request = Request::HandOver { member: member.to_owned(), step: HandOverStep::Check };
    match ask(trail, &request).await {
        Ok(HandedOver { refusal: Some(reason), .. }) => {
            Err(AdminClientError::Refused(reason).into())
        }
        _ => Ok(()),
    }
}

fn print_handover(member: &str, result: HandedOver) {
    eprint_line(&escape_controls(&match (result.failure, result.at_risk) {
        (None, _) => format!("Member {} now has the audit trail of {member}.", result.heir),
        (Some(cause), None) => format!(
            "The audit trail of {member} was not handed over: {cause}. S3 has its records, if it had any."
        ),
        (Some(cause), Some(records)) => format!(
            "warning: the audit trail of {member} was not handed over: {cause}. Unless you copy its \
             audit directory to another member, {records} are lost, except for change records. \
             See docs/audit/audit-gaps.md."
        ),
    }));
}

async fn remove(node: &NodeArguments, member: &str, force: bool) -> Result<()> {
    let request = proto::RemoveRequest { region: String::new(), node: member.to_owned(), force };
    let answer = node.connect().await?.api().remove(request).await.into_message();
    answer.map_err(|error| error.of_change("Check `keystead cluster status`."))?;
    eprint_line(
        "The member's disk still has the cluster's keys and CAs. Erase it once its audit trail is safe.\n\
         If somebody else may get it, replace the secrets in its files, the root key, the members' \
         authority and the kit's CAs, in this order.\n\
         The commands are in docs/operate/members.md#if-somebody-else-may-get-a-disk.",
    );
    Ok(())
}

/// Repeats a step until it is done or has failed.
async fn take_step(trail: &mut Source, member: &str, step: HandOverStep) -> HandedOver {
    let (request, mut least, mut idle_rounds) =
        (Request::HandOver { member: member.to_owned(), step }, u64::MAX, 0);
    let mut failures = 0;
    loop {
        let answer = match ask(trail, &request).await {
            Ok(answer) => answer,
            Err(error) => HandedOver {
                failure: Some(explain_failure(trail, &error).await),
                at_risk: Some("its records".to_owned()),
                ..HandedOver::default()
            },
        };
        failures += usize::from(answer.failure.is_some());
        if answer.failure.is_some() && !answer.is_unknown && failures < ATTEMPTS {
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        }
        if answer.bytes_left == 0 {
            return answer;
        }
        idle_rounds += usize::from(answer.bytes_left >= least);
        if idle_rounds > MAX_ROUNDS_WITHOUT_PROGRESS {
            return HandedOver {
                failure: Some("it grows faster than it can be copied".to_owned()),
                ..answer
            };
        }
        least = least.min(answer.bytes_left);
        if least >> 20 > 0 {
            eprint_line(&format!(
                "Copying its audit trail: {} MiB are left.",
                answer.bytes_left >> 20
            ));
        }
    }
}

/// A node before version 0.4.0 cannot parse the request, so its own error does not name the cause.
async fn explain_failure(trail: &mut Source, error: &anyhow::Error) -> String {
    if matches!(error.downcast_ref(), Some(AdminClientError::Refused(_)))
        && let Source::Operator(client, _) = trail
        && let Ok(status) = client.status().await
        && status.regions.iter().any(|region| region.cluster_version < TRAILS_VERSION)
    {
        return "that needs version 0.4.0 on all members".to_owned();
    }
    format!("{error:#}")
}
