//! Warns if the commands of a trace would end a credential that was meant to stay.

use crate::{Filter, Search};
use anyhow::Result;
use serde_json::Value;

use super::search::search;
use super::trace::Trace;
use super::transport::Transport;

/// So many of the latest revocations are read.
const MAX_REVOCATIONS: usize = 1000;

/// An intruder can spare credentials too, so an earlier revocation spares nothing in a trace.
pub async fn notes_on_spared(
    trail: &mut impl Transport,
    trace: &Trace,
    period: &Search,
) -> Result<Vec<String>> {
    let mut notes = Vec::new();
    let filter = Filter {
        operations: vec!["RevokeCredentials".to_owned()],
        result: Some("Success".to_owned()),
        ..Filter::default()
    };
    let revocations = Search { filter, since: period.since, ..Search::default() };
    search(trail, revocations, MAX_REVOCATIONS, |line| {
        notes.extend(note_on_revocation(trace, &serde_json::from_str(line)?));
        Ok(())
    })
    .await?;
    for id in &trace.spared {
        let filter = Filter { access_key_id: Some(id.clone()), ..Filter::default() };
        let mut is_recorded = false;
        let calls = Search { filter, ..Search::default() };
        search(trail, calls, 1, |_| {
            is_recorded = true;
            Ok(())
        })
        .await?;
        if !is_recorded {
            notes
                .push(format!("No record has a call with {id}, so check the spelling of --spare."));
        }
    }
    Ok(notes)
}

fn note_on_revocation(trace: &Trace, record: &Value) -> Option<String> {
    let ids = |place: &str| {
        let listed = record.pointer(place).and_then(Value::as_array);
        listed.into_iter().flatten().filter_map(Value::as_str)
    };
    let target = record["requestParameters"]["credentialId"].as_str();
    let mut concerned =
        ids("/responseElements/ended").chain(ids("/responseElements/spared")).chain(target);
    let missing = ids("/requestParameters/spare").filter(|id| !trace.spared.contains(*id));
    let options = String::from_iter(missing.map(|id| format!(" --spare {id}")));
    (!options.is_empty() && concerned.any(|id| trace.credentials.contains_key(id))).then(|| {
        format!(
            "The commands of this trace would revoke credentials that the revocation {} has \
             spared. If that revocation was yours, repeat the trace with{options}.",
            record["eventID"].as_str().unwrap_or_default()
        )
    })
}
