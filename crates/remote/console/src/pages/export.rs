//! Downloads the records of a search in the audit trail. The file says what it lacks.

use anyhow::Result;
use keystead_audit_api::Search;
use keystead_audit_api::client::{Coverage, csv, next_page};
use keystead_audit_store::escape_invisible;
use keystead_aws_client::now;
use keystead_cluster_client::{AccountTrail, Backend};
use keystead_policy::action;
use serde_json::json;

use super::audit::read_search;
use super::visit::{Answer, Outcome, Visit};
use crate::problem::Problem;
use crate::text::Time;

/// The file is built in memory, because its name depends on how the search ends. The search stops
/// once it has this many bytes of records.
const MAX_BYTES: usize = 16 << 20;
const SEARCH_RECORDS: usize = 1000;

#[derive(Default)]
struct Export {
    /// The newest record comes first.
    lines: Vec<String>,
    is_cut: bool,
    /// Whether CSV gets a last column with the person.
    has_person: bool,
    coverage: Coverage,
}

pub(super) async fn download(visit: &Visit<'_>) -> Outcome {
    visit.require("export the audit trail", action!("cloudtrail:LookupEvents"))?;
    let format = visit.form.get("format");
    let write = match format {
        "csv" => Export::to_csv,
        "json" => Export::to_json,
        _ => return Err(Problem::invalid("The format of an export is csv or json.")),
    };
    let search = Search { after: None, limit: SEARCH_RECORDS, ..read_search(&visit.form)? };
    let has_person = visit.form.given("with-person").is_some();
    let export = Export { has_person, ..Export::read(visit.backend, search).await? };
    let mark = if export.is_cut || !export.coverage.is_whole() { "-incomplete" } else { "" };
    let name = format!("audit-{}-{}{mark}.{format}", visit.caller.account, now().0.day());
    Ok(Answer::Download { name, content: write(&export) })
}

impl Export {
    async fn read(backend: &Backend, mut search: Search) -> Result<Self> {
        let (mut export, mut bytes) = (Self::default(), 0);
        loop {
            let searched =
                next_page(&mut AccountTrail(backend), &mut search, &mut export.coverage).await?;
            for found in searched.page.records {
                if bytes >= MAX_BYTES {
                    return Ok(Self { is_cut: true, ..export });
                }
                bytes += found.line.len();
                export.lines.push(found.line.trim().to_owned());
            }
            if search.after.is_none() {
                return Ok(export);
            }
        }
    }

    fn cut_note(&self) -> Option<String> {
        let count = self.lines.len();
        self.is_cut.then(|| format!("This file has only the newest {count} records. `keystead audit export` has no limit."))
    }

    fn to_csv(&self) -> String {
        let gaps = self
            .coverage
            .sentences()
            .into_iter()
            .map(|gap| format!("Records may be missing: {gap}"));
        let columns = csv::Columns { has_context: true, has_person: self.has_person };
        let mut rows = vec![columns.header()];
        rows.extend(self.lines.iter().map(|line| columns.line(line)));
        rows.extend(gaps.chain(self.cut_note()).map(|note| columns.note(&note)));
        rows.join("\r\n") + "\r\n"
    }

    /// The records keep their text, as in `keystead audit search --output json`.
    fn to_json(&self) -> String {
        let mut notes = self.cut_note().map_or(json!({}), |note| json!({ "Cut": note }));
        self.coverage.add_to(&mut notes);
        let mut members = vec![format!("\"Records\":[\n{}\n]", self.lines.join(",\n"))];
        members.extend(
            notes
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, value)| format!("\"{name}\":{value}")),
        );
        escape_invisible(&format!("{{{}}}\n", members.join(","))).into_owned()
    }
}
