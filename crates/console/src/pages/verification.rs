//! Verifies the audit trails of all members, as `keystead audit verify` does.

use std::sync::PoisonError;

use anyhow::Result;
use keystead_audit_api::{Request, Status};
use keystead_audit_store::{Progress, Report};
use keystead_aws_client::now;

use super::visit::{Notice, Outcome, Verification, Visit};
use crate::backend::Backend;
use crate::text::counted;

pub(super) async fn run(visit: &Visit<'_>) -> Outcome {
    let status = visit.backend.audit_as_operator(&Request::Status).await?;
    let status: Status = serde_json::from_value(status).map_err(anyhow::Error::from)?;
    let mut members = Vec::new();
    for (id, name) in status.members {
        members.push(match verify(visit.backend, id).await {
            Ok((records, 0)) => {
                (name, true, format!("{} as they were written", counted(records, "record")))
            }
            Ok((_, findings)) => (
                name,
                false,
                format!("{}: run `keystead audit verify`", counted(findings, "finding")),
            ),
            Err(error) => (name, false, format!("not verified: {error:#}")),
        });
    }
    *visit.site.verification.lock().unwrap_or_else(PoisonError::into_inner) =
        Some(Verification { time: now().0, members });
    let notice = Notice {
        text: "The verification has ended; its result is below.".to_owned(),
        command: "keystead audit verify".to_owned(),
    };
    Ok(visit.finish(notice, "audit".to_owned()))
}

/// Returns the numbers of records and of findings.
async fn verify(backend: &Backend, member: String) -> Result<(u64, u64)> {
    let (mut records, mut findings, mut next) = (0, 0, Some(Progress::default()));
    while let Some(progress) = next {
        let request = Request::Verify { member: member.clone(), progress, checkpoints: Vec::new() };
        let report: Report = serde_json::from_value(backend.audit_as_operator(&request).await?)?;
        (records, findings, next) =
            (records + report.records, findings + report.findings.len() as u64, report.next);
    }
    Ok((records, findings))
}
