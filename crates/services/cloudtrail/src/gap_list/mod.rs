//! Lists the gaps that an operator can acknowledge, and makes the command that acknowledges one.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use keystead_audit_api::ListedGap;
use keystead_audit_store::{Extent, ExtentKind, Gap, Query, escape_invisible};
use keystead_crypto::digest::sha256;
use keystead_state_machine::proto::AcknowledgeGap;
use keystead_state_machine::{TRAILS_VERSION, View, limits};
use keystead_types::lower_hex;

use crate::acknowledgements;
use crate::coverage::Coverage;
use crate::delivered::undelivered;
use crate::questions::{Answer, Question, Reader, UNEXPECTED_ANSWER};
use crate::service::CloudTrail;
use crate::usage::join_batches;

/// This sorts after every `ACCOUNT/KEY_ID`, so its counts have the gaps of all keys.
const LAST_KEY: &str = "~";
const ID_BYTES: usize = 6;

/// Gaps of one tree whose periods overlap. To an operator they are one gap.
struct Group {
    parts: Vec<Gap>,
}

impl CloudTrail {
    pub(crate) async fn list_gaps(self: &Arc<Self>) -> Result<Vec<ListedGap>, String> {
        let groups = self.gap_groups().await?;
        Ok(groups.iter().map(|group| ListedGap { id: group.id(), parts: group.merged() }).collect())
    }

    /// Returns the command that acknowledges the gap with this id, for the caller to propose.
    pub async fn prepare_acknowledgement(
        self: &Arc<Self>,
        id: &str,
        operator: String,
        reason: &str,
    ) -> Result<AcknowledgeGap, String> {
        check_reason(reason)?;
        let groups = Box::pin(self.gap_groups()).await?;
        let Some(group) = groups.iter().find(|group| group.id() == id) else {
            return Err(format!(
                "no gap has the id {id:?}. A gap gets a new id when it changes; \
                 `keystead audit gaps` lists them"
            ));
        };
        if let Some(earlier) = group.parts.iter().find_map(|gap| gap.acknowledgement.as_ref()) {
            return Err(format!("gap {id} was already {earlier}"));
        }
        Ok(AcknowledgeGap {
            extents: group.extents().map(acknowledgements::to_record).collect(),
            operator,
            reason: reason.to_owned(),
            descriptions: group.merged().iter().map(Gap::to_string).collect(),
        })
    }

    async fn gap_groups(self: &Arc<Self>) -> Result<Vec<Group>, String> {
        let view = self.current_view().await;
        if view.cluster_version() < TRAILS_VERSION {
            return Err("this needs version 0.4.0 or later on all members".to_owned());
        }
        let mut gaps = self.gaps_of_records_and_counts(&view).await?;
        // An acknowledgement of an open period would cover later losses.
        let is_open =
            |extent: &Extent| extent.kind == ExtentKind::Unanchored && extent.until == u64::MAX;
        if gaps.iter().flat_map(|gap| &gap.extent).any(is_open) {
            return Err(
                "the leader has not yet recorded the end of a lost trail; try again".to_owned()
            );
        }
        acknowledgements::mark(&view, &mut gaps);
        self.expire(&mut gaps);
        Ok(group(gaps))
    }

    async fn gaps_of_records_and_counts(self: &Arc<Self>, view: &View) -> Result<Vec<Gap>, String> {
        let members = self.members();
        let mut coverage = Coverage::new(view, &members);
        let mut unreported = Vec::new();
        let no_records = Query { since: Some(1), until: Some(0), ..Query::default() };
        let mut questions = vec![Question::Find(no_records, Reader::Operator)];
        if self.trail.store().is_some() {
            questions.push(Question::Counts(LAST_KEY.to_owned()));
        }
        for question in questions {
            let (answers, failures) = self.ask_all(|_| question.clone()).await;
            if !failures.is_empty() {
                let failures = failures.join("; ");
                return Err(format!("every member must say which records it has; {failures}"));
            }
            for (member, answer) in answers {
                match answer {
                    Answer::Found(_, holdings) => coverage.add(&member, holdings),
                    Answer::Counts(batches, _) => unreported.extend(batches),
                    _ => return Err(UNEXPECTED_ANSWER.to_owned()),
                }
            }
        }
        // This View has all counts that the members had reported when they answered.
        let latest = self.current_view().await;
        let (_, mut gaps) = join_batches((&latest, &coverage), LAST_KEY, unreported);
        for missing in coverage.missing() {
            if self.delivered.is_none() || coverage.is_lost_tree_of_member(&missing) {
                gaps.push(missing.gap);
            } else {
                gaps.extend(undelivered(view, &missing));
            }
        }
        Ok(gaps)
    }
}

fn check_reason(reason: &str) -> Result<(), String> {
    if reason.trim().is_empty() {
        return Err("the reason is empty".to_owned());
    }
    if reason.len() > limits::GAP_REASON_BYTES {
        return Err(format!("the reason has more than {} bytes", limits::GAP_REASON_BYTES));
    }
    if reason.contains(char::is_control) || escape_invisible(reason) != reason {
        return Err("the reason must be one line, without invisible characters".to_owned());
    }
    Ok(())
}

/// Groups the gaps that have an extent, oldest first.
fn group(mut gaps: Vec<Gap>) -> Vec<Group> {
    // Lost records come first, so that the counts which were lost with them are left out.
    gaps.sort_by(|one, other| one.extent.cmp(&other.extent));
    let mut groups = Vec::<Group>::new();
    for gap in gaps {
        let Some(extent) = &gap.extent else { continue };
        let is_listed = groups.iter().flat_map(Group::extents).any(|known| known.covers(extent));
        if is_listed || gap.span().is_empty() {
            continue;
        }
        match groups.iter_mut().find(|group| group.takes(&gap, extent)) {
            Some(group) => group.parts.push(gap),
            None => groups.push(Group { parts: vec![gap] }),
        }
    }
    groups.sort_by_key(|group| group.parts.iter().map(|gap| gap.since).min());
    groups
}

impl Group {
    fn extents(&self) -> impl Iterator<Item = &Extent> {
        self.parts.iter().flat_map(|gap| &gap.extent)
    }

    fn takes(&self, gap: &Gap, extent: &Extent) -> bool {
        self.parts.len() < limits::EXTENTS_PER_GAP
            && self.extents().all(|own| own.origin == extent.origin)
            && self.parts.iter().all(|part| part.acknowledgement == gap.acknowledgement)
            && self.parts.iter().any(|part| part.span().overlaps(gap.span()))
    }

    /// The id is a hash of the extents, so an operator acknowledges no more than the list has shown.
    fn id(&self) -> String {
        let extents = serde_json::json!(Vec::from_iter(self.extents()));
        lower_hex(&sha256(extents.to_string().as_bytes())[..ID_BYTES])
    }

    fn merged(&self) -> Vec<Gap> {
        let mut parts = self.parts.clone();
        Gap::merge_for_answer(&mut parts);
        parts
    }
}
