//! Verifies the trails that a member holds.

use crate::Request;
use keystead_audit_store::{Adopted, Finding, Progress, Report};

use super::transport::{Transport, ask};

/// The result for one trail.
#[derive(Default)]
pub struct Verified {
    pub name: String,
    pub records: u64,
    pub findings: Vec<Finding>,
    pub adopted: Vec<Adopted>,
    /// Why the verification did not reach the end.
    pub failure: Option<String>,
}

/// Returns the result for the member's own trail, and for each that it has inherited. `checkpoints` are
/// signed notes that the operator has kept.
pub async fn verify_member(
    trail: &mut impl Transport,
    (id, name): (&str, &str),
    checkpoints: &[String],
) -> Vec<Verified> {
    let own = |progress| Request::Verify {
        member: id.to_owned(),
        progress,
        checkpoints: checkpoints.to_vec(),
    };
    let (verified, inherited) = verify(trail, name.to_owned(), own).await;
    let mut results = vec![verified];
    for other in inherited {
        let request = |progress| Request::VerifyInherited {
            member: id.to_owned(),
            trail: other.clone(),
            progress,
        };
        results.push(verify(trail, format!("{name}/inherited/{other}"), request).await.0);
    }
    results
}

async fn verify(
    trail: &mut impl Transport,
    name: String,
    request: impl Fn(Progress) -> Request,
) -> (Verified, Vec<String>) {
    let (mut verified, mut progress) =
        (Verified { name, ..Verified::default() }, Progress::default());
    loop {
        let report: Report = ask(trail, &request(progress)).await.unwrap_or_else(|error| {
            verified.failure = Some(error.to_string().replace("the node refused: ", ""));
            Report::default()
        });
        verified.records += report.records;
        verified.findings.extend(report.findings);
        verified.adopted.extend(report.adopted);
        let Some(next) = report.next else { return (verified, report.inherited) };
        progress = next;
    }
}
