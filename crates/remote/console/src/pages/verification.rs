//! Verifies the audit trails of all members, as `keystead audit verify` does.

use keystead_audit_api::client::{Coverage, Verified, ask, coverage_since, verify_member};
use keystead_audit_api::{Request, Status};
use keystead_aws_client::now;
use keystead_cluster_client::ClusterTrail;

use super::visit::{Notice, Outcome, Tone, Verification, VerificationLine, Visit};
use crate::text::counted;

pub(super) async fn run(visit: &Visit<'_>) -> Outcome {
    let trail = &mut ClusterTrail(visit.backend);
    let mut results = Vec::new();
    for (id, name) in ask::<Status>(trail, &Request::Status).await?.members {
        results.extend(verify_member(trail, (&id, &name), &[]).await);
    }
    let coverage = coverage_since(trail, None).await?;
    let notice = verdict(&results, &coverage);
    let mut lines = Vec::from_iter(results.into_iter().map(describe));
    let tone = if coverage.is_complete() { Tone::Warning } else { Tone::Bad };
    for detail in coverage.sentences() {
        lines.push(VerificationLine { name: "gap".to_owned(), tone, detail });
    }
    *visit.site.verification.lock() = Some(Verification { time: now().0, lines });
    Ok(visit.finish(notice, "audit".to_owned()))
}

/// The banner is red whenever the command would fail.
fn verdict(results: &[Verified], coverage: &Coverage) -> Notice {
    let (tone, text) = if results.iter().any(|one| !one.findings.is_empty()) {
        (Tone::Bad, "The audit trail is damaged or was changed. This command shows where:")
    } else if results.iter().any(|one| one.failure.is_some()) {
        (Tone::Bad, "The audit trail could not be verified on every member.")
    } else if !coverage.is_complete() {
        (Tone::Bad, "The audit trail has gaps, which are listed below.")
    } else if !coverage.is_whole() {
        (
            Tone::Good,
            "The audit trail is intact, apart from the expired or acknowledged gaps below.",
        )
    } else {
        (Tone::Good, "The audit trail is intact.")
    };
    Notice { tone, text: text.to_owned(), command: "keystead audit verify".to_owned() }
}

fn describe(Verified { name, records, findings, adopted, failure }: Verified) -> VerificationLine {
    let tone = if failure.is_none() && findings.is_empty() { Tone::Good } else { Tone::Bad };
    let detail =
        match (failure, findings.len() as u64, adopted.iter().map(|one| one.count).sum::<u64>()) {
            (Some(failure), ..) => format!("not verified: {failure}"),
            (None, 0, 0) => format!("{} as they were written", counted(records, "record")),
            (None, 0, adopted) => format!(
                "{} as they were written, and {adopted} adopted after a crash",
                counted(records.saturating_sub(adopted), "record")
            ),
            (None, findings, _) => {
                format!("{}: its files are damaged or were changed", counted(findings, "finding"))
            }
        };
    VerificationLine { name, tone, detail }
}
