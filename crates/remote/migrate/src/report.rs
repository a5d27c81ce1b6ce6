//! The result that `--json` prints: the plan, and what was done with each of its keys.

use std::collections::BTreeMap;

use anyhow::{Error, Result};
use keystead_terminal::output::{print_json_result, print_table};
use serde_json::{Value, json};

#[derive(Default)]
pub(super) struct Report {
    /// The rows of the plan with the names of their keys, once there is a plan.
    plan: Option<Vec<(String, Value)>>,
    /// The members that a row gains in the run, by the name of its key.
    outcomes: BTreeMap<String, Vec<(&'static str, String)>>,
}

impl Report {
    /// Keeps the plan, and prints it as a table unless it is empty. The column `name` names the keys.
    pub fn show_plan(&mut self, columns: &[&str], name: &str, rows: Vec<Value>) -> Result<()> {
        if !rows.is_empty() {
            print_table(columns, &rows)?;
        }
        let named = |row: Value| (row[name].as_str().unwrap_or_default().to_owned(), row);
        self.plan = Some(rows.into_iter().map(named).collect());
        Ok(())
    }

    /// `result` is `copied`, or `exists` if the key was here already.
    pub fn note_success(&mut self, name: &str, result: &str) {
        self.note(name, "Result", result);
    }

    pub fn note_failure(&mut self, name: &str, error: &Error) {
        self.note(name, "Result", "failed");
        self.note(name, "Error", &format!("{error:#}"));
    }

    pub fn note(&mut self, name: &str, member: &'static str, value: &str) {
        self.outcomes.entry(name.to_owned()).or_default().push((member, value.to_owned()));
    }

    /// Prints nothing if the command has failed before it had a plan. A key that the run has not
    /// tried to copy has no `Result`.
    pub fn print(mut self, is_plan: bool) -> Result<()> {
        let Some(plan) = self.plan else { return Ok(()) };
        let with_outcome = |(name, mut row): (String, Value)| {
            for (member, value) in self.outcomes.remove(&name).unwrap_or_default() {
                row[member] = value.into();
            }
            row
        };
        let keys = Vec::from_iter(plan.into_iter().map(with_outcome));
        print_json_result(&json!({ "IsPlan": is_plan, "Keys": keys }))
    }
}
