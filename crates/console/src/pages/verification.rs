//! Verifies the audit trails of all members, as `keystead audit verify` does.

use std::sync::PoisonError;

use keystead_audit_api::{Request, Status};
use keystead_audit_client::{Verified, ask, coverage_since, verify_member};
use keystead_aws_client::now;

use super::visit::{Notice, Outcome, Verification, Visit};
use crate::backend::ClusterTrail;
use crate::text::counted;

pub(super) async fn run(visit: &Visit<'_>) -> Outcome {
    let (trail, mut members) = (&mut ClusterTrail(visit.backend), Vec::new());
    for (id, name) in ask::<Status>(trail, &Request::Status).await?.members {
        members.extend(verify_member(trail, (&id, &name), &[]).await.into_iter().map(describe));
    }
    let coverage = coverage_since(trail, None).await?;
    members.extend(
        coverage.sentences().into_iter().map(|gap| ("gap".to_owned(), coverage.is_complete(), gap)),
    );
    *visit.site.verification.lock().unwrap_or_else(PoisonError::into_inner) =
        Some(Verification { time: now().0, members });
    let notice = Notice {
        text: "The verification has ended; its result is below.".to_owned(),
        command: "keystead audit verify".to_owned(),
    };
    Ok(visit.finish(notice, "audit".to_owned()))
}

/// Returns the name of a trail, whether it is as it was written, and the details.
fn describe(
    Verified { name, records, findings, adopted, failure }: Verified,
) -> (String, bool, String) {
    let is_good = failure.is_none() && findings.is_empty();
    let detail =
        match (failure, findings.len() as u64, adopted.iter().map(|one| one.count).sum::<u64>()) {
            (Some(failure), ..) => format!("not verified: {failure}"),
            (None, 0, 0) => format!("{} as they were written", counted(records, "record")),
            (None, 0, adopted) => format!(
                "{} as they were written, and {adopted} adopted after a crash",
                counted(records.saturating_sub(adopted), "record")
            ),
            (None, findings, _) => {
                format!("{}: run `keystead audit verify`", counted(findings, "finding"))
            }
        };
    (name, is_good, detail)
}
