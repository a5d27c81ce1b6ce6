//! The preview of a change of access, as the console and `keystead key` show it.

use anyhow::Result;
use keystead_review_api::{self as api, AccessChange, Difference};
use keystead_types::JsonOperation;

use crate::backend::Backend;
use crate::pager::Pager;
use crate::usage::{Usage, Use, Who};
use crate::words::{Actions, Name, is_use};

/// A page of the console asks for so many pages of a preview. Each takes the node a few seconds at most.
pub const PAGES_IN_CONSOLE: usize = 3;
const LATER_GAINS: &str = "This policy may allow more than the old one once users, roles, their policies, tags or aliases change.";

pub struct Preview {
    pub key_arn: String,
    pub mistake: Option<api::Mistake>,
    pub locks_out: bool,
    pub may_allow_more_later: bool,
    /// The riskiest come first.
    pub rows: Vec<Row>,
    /// Whether there is a proof that the rows have all changes.
    pub is_complete: bool,
    /// What the preview may lack.
    pub warnings: Vec<String>,
}

pub struct Row {
    pub change: AccessChange,
    /// When the principal last used the key, if that was in the last 30 days.
    pub last_use: Option<u64>,
}

impl Row {
    pub fn effect(&self) -> &'static str {
        let AccessChange { before, after, gain, loss, .. } = &self.change;
        let is_certain = gain.iter().chain(loss).any(|one| one.example.is_some());
        match (before, after, gain, loss) {
            (.., Some(_), None) if !is_certain => "may gain",
            (.., None, Some(_)) if !is_certain => "may lose",
            (.., Some(_), Some(_)) if !is_certain => "may gain or lose",
            (None, ..) => "gains",
            (_, None, ..) => "loses",
            (Some(before), Some(after), ..) if after.is_empty() && !before.is_empty() => {
                "gains, without conditions,"
            }
            (.., Some(_), None) if self.conditions().is_empty() => "gains",
            (.., Some(_), None) => "gains, under wider conditions,",
            _ => "keeps, under other conditions,",
        }
    }

    /// Whether the principal can then do less, or may.
    pub fn is_loss(&self) -> bool {
        match &self.change {
            // A node of release 0.3.0 only lists the conditions.
            AccessChange { gain: None, loss: None, before, after, .. } => {
                before.is_some() && after.as_ref().is_none_or(|after| !after.is_empty())
            }
            change => change.loss.is_some(),
        }
    }

    pub fn is_gain(&self) -> bool {
        self.change.gain.is_some() || !self.is_loss()
    }

    /// A sentence about a request that is newly allowed, and one about a request that is no longer.
    pub fn evidence(&self) -> Vec<String> {
        let sentence = |difference: &Option<Difference>, what| {
            difference.as_ref().map(|difference| match &difference.example {
                Some(example) => format!("This is {what}: {example}."),
                None => format!("Some requests may be {what}; the analysis cannot decide."),
            })
        };
        let gain = sentence(&self.change.gain, "newly allowed");
        gain.into_iter().chain(sentence(&self.change.loss, "no longer allowed")).collect()
    }

    /// Whether the change may stop an application that uses the key.
    pub fn may_break(&self) -> bool {
        self.is_loss()
            && self.last_use.is_some()
            && self.change.actions.iter().any(|action| is_use(action))
    }

    /// Of such a principal, the trail shows only the use by its whole account.
    pub fn is_foreign(&self) -> bool {
        self.change.kind == api::PrincipalKind::Foreign
    }

    pub fn opens_to_all(&self) -> bool {
        self.change.kind == api::PrincipalKind::Anyone && self.is_gain()
    }

    /// The conditions after the change, or those of what is lost.
    pub fn conditions(&self) -> &[String] {
        self.change.after.as_deref().or(self.change.before.as_deref()).unwrap_or_default()
    }

    /// The actions, or how many they are if they are many.
    pub fn short_actions(&self) -> String {
        let Actions { summary, names } = Actions::new(&self.change.actions);
        summary.unwrap_or_else(|| names.join(", "))
    }
}

fn who(change: &AccessChange) -> Who<'_> {
    Who { name: &change.principal, kind: change.kind, created: change.created }
}

impl Preview {
    pub async fn of_policy(
        backend: &Backend,
        caller: &api::Caller,
        key_arn: &str,
        policy: &str,
        max_pages: usize,
    ) -> Result<Self> {
        let page = |marker| api::PreviewKeyPolicy {
            key_id: key_arn.into(),
            policy: policy.into(),
            marker,
        };
        Ok(Self::new(backend, caller, key_arn, read_pages(backend, max_pages, page).await?).await)
    }

    pub async fn of_change(
        backend: &Backend,
        caller: &api::Caller,
        change: &api::PreviewKeyChange,
    ) -> Result<Self> {
        let page = |marker| api::PreviewKeyChange { marker, ..change.clone() };
        let found = read_pages(backend, PAGES_IN_CONSOLE, page).await?;
        Ok(Self::new(backend, caller, &change.key_id, found).await)
    }

    /// What stands in the place of the rows if there are none.
    pub fn without_rows(&self) -> &'static str {
        match self.is_complete {
            true => "Nobody gains or loses an action.",
            false => "No change was found, but some principals may gain or lose an action.",
        }
    }

    async fn new(
        backend: &Backend,
        caller: &api::Caller,
        key_arn: &str,
        found: api::Preview,
    ) -> Self {
        let gaps = Vec::from_iter(gap_of(&found).into_iter().chain(hidden_in(&found, key_arn)));
        let api::Preview {
            mistake,
            locks_out,
            unknown_actions,
            unknown_condition_keys,
            changes,
            may_allow_more_later,
            ..
        } = found;
        let unknown = unknown_actions
            .iter()
            .map(|action| format!("There is no action {action}. Is it misspelt?"))
            .chain(
                unknown_condition_keys
                    .iter()
                    .map(|name| format!("There is no condition key {name}. Is it misspelt?")),
            );
        let is_complete = gaps.is_empty();
        let (mut warnings, mut usage) = (Vec::from_iter(unknown.chain(gaps)), None);
        if may_allow_more_later && changes.iter().all(|change| change.gain.is_none()) {
            warnings.push(LATER_GAINS.to_owned());
        }
        if !caller.allowed.iter().any(|action| action == "cloudtrail:LookupEvents") {
            warnings.push(
                "Recent callers are not marked: that needs cloudtrail:LookupEvents.".to_owned(),
            );
        } else if !changes.is_empty() {
            let read = Usage::read(backend, key_arn, &[]).await;
            let reasons = read
                .as_ref()
                .map_or_else(|error| vec![format!("{error:#}")], |usage| usage.warnings.clone());
            warnings.extend(
                reasons
                    .iter()
                    .map(|reason| format!("Some recent callers may not be marked: {reason}")),
            );
            usage = read.ok();
        }
        let row = |change: AccessChange| match usage.as_ref().map(|usage| usage.by(who(&change))) {
            Some(Use::At(time)) => Row { change, last_use: Some(time) },
            _ => Row { change, last_use: None },
        };
        let mut rows: Vec<_> = changes.into_iter().map(row).collect();
        rows.sort_by_key(|row| (!row.opens_to_all(), !row.may_break(), !row.is_loss()));
        Self {
            key_arn: key_arn.to_owned(),
            mistake,
            locks_out,
            may_allow_more_later,
            rows,
            is_complete,
            warnings,
        }
    }
}

async fn read_pages<O: JsonOperation<Output = api::Preview>>(
    backend: &Backend,
    max_pages: usize,
    page: impl Fn(String) -> O,
) -> Result<api::Preview> {
    let mut pager = Pager::new(O::NAME);
    let mut all = backend.review(&page(pager.next_page().unwrap_or_default())).await?;
    for _ in 1..max_pages {
        pager.continue_at(all.next_principal.take())?;
        let Some(marker) = pager.next_page() else { break };
        let next = backend.review(&page(marker)).await?;
        all.changes.extend(next.changes);
        all.with_hidden_policies.extend(next.with_hidden_policies);
        all.next_principal = next.next_principal;
        all.compares_all_requests &= next.compares_all_requests;
    }
    Ok(all)
}

fn gap_of(preview: &api::Preview) -> Option<String> {
    if !preview.compares_all_requests && preview.mistake.is_none() {
        return Some("The node has release 0.3.0, whose preview can miss changes.".to_owned());
    }
    let next = preview.next_principal.as_ref()?;
    Some(format!(
        "The preview stops before {next}. The principals from there on may gain or lose too."
    ))
}

fn hidden_in(preview: &api::Preview, key_arn: &str) -> Option<String> {
    let names = preview.with_hidden_policies.iter().map(|name| name.short_beside(key_arn));
    let names = Some(Vec::from_iter(names).join(", ")).filter(|names| !names.is_empty())?;
    Some(format!("These may gain or lose if their own policies test this tag or alias: {names}."))
}
