//! The part of `keystead cluster report` about the audit trail: its gaps, and its risky settings.

use anyhow::Result;
use keystead_audit_api::client::{Coverage, ask, coverage_since};
use keystead_audit_api::{Request, Status};
use keystead_terminal::output::print_escaped;
use serde_json::{Value, json};

use crate::audit::source::Source;

pub(super) struct TrailFindings {
    coverage: Coverage,
    warnings: Vec<String>,
}

impl TrailFindings {
    /// The rest of the report does not depend on the trail, so a failure is only a finding.
    pub(super) async fn collect(source: &mut Source) -> Self {
        let coverage = coverage_since(source, None).await.unwrap_or_else(|error| {
            let mut unknown = Coverage::default();
            unknown.add_failure(format!("the audit trail could not be searched: {error:#}"));
            unknown
        });
        let status = ask::<Status>(source, &Request::Status).await;
        Self { coverage, warnings: status.map(|status| status.warnings).unwrap_or_default() }
    }

    pub(super) fn as_json(&self) -> Value {
        let mut section = json!({ "Gaps": [], "Warnings": self.warnings });
        self.coverage.add_to(&mut section);
        section
    }

    pub(super) fn print(&self) -> Result<()> {
        let lines = [self.coverage.sentences(), self.warnings.clone()].concat();
        if !lines.is_empty() {
            print_escaped("")?;
            print_escaped("Audit trail:")?;
        }
        lines.iter().try_for_each(|line| print_escaped(&format!("  {line}")))
    }
}
