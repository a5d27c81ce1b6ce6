//! Tells what an answer may lack.

use anyhow::{Result, ensure};
use keystead_audit_api::client::Coverage;
use keystead_terminal::output::escape_controls;
use keystead_terminal::prompt::eprint_line;

pub fn print_gaps(coverage: &Coverage) {
    coverage.selections.iter().for_each(|sentence| eprint_line(&escape_controls(sentence)));
    coverage.sentences().iter().for_each(|sentence| eprint_line(&escape_controls(sentence)));
}

/// Names the gaps, and fails if the question reaches into one. Call this after the output.
pub fn require_complete(coverage: &Coverage) -> Result<()> {
    print_gaps(coverage);
    ensure!(coverage.is_complete(), "the result may be incomplete, for the reasons above");
    Ok(())
}
