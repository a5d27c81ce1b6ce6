//! The preview of a key policy, as the console and `keystead key put-policy --plan` show it.

use anyhow::Result;
use keystead_review_api::{self as api, AccessChange};

use crate::backend::Backend;
use crate::text::{Actions, is_use};
use crate::usage::{Usage, Use, Who};

pub struct Preview {
    pub mistake: Option<api::Mistake>,
    pub locks_out: bool,
    /// The riskiest come first.
    pub rows: Vec<Row>,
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
        match (&self.change.before, &self.change.after) {
            (None, _) => "gains",
            (_, None) => "loses",
            (_, Some(after)) if after.is_empty() => "gains, without conditions,",
            _ => "keeps, under other conditions,",
        }
    }

    /// Whether the principal can then do less, or may.
    pub fn is_loss(&self) -> bool {
        self.change.before.is_some()
            && self.change.after.as_ref().is_none_or(|after| !after.is_empty())
    }

    /// Whether the change may stop an application that uses the key.
    pub fn may_break(&self) -> bool {
        self.is_loss()
            && self.last_use.is_some()
            && self.change.actions.iter().any(|action| is_use(action))
    }

    pub fn opens_to_all(&self) -> bool {
        self.change.kind == api::PrincipalKind::Anyone && !self.is_loss()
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
    pub async fn make(
        backend: &Backend,
        caller: &api::Caller,
        key_arn: &str,
        policy: &str,
    ) -> Result<Self> {
        let input = api::PreviewKeyPolicy { key_id: key_arn.to_owned(), policy: policy.to_owned() };
        let api::Preview { mistake, locks_out, unknown_actions, changes, is_complete } =
            backend.review(&input).await?;
        let unknown = unknown_actions
            .iter()
            .map(|action| format!("There is no action {action}. Is it misspelt?"));
        let (mut warnings, mut usage) = (Vec::from_iter(unknown), None);
        if mistake.is_none() && !is_complete {
            warnings.push(
                "The account has too many principals: the changes for some are missing.".to_owned(),
            );
        }
        if !caller.allowed.iter().any(|action| action == "cloudtrail:LookupEvents") {
            warnings.push(
                "Recent callers are not marked: that needs cloudtrail:LookupEvents.".to_owned(),
            );
        } else if !changes.is_empty() {
            let read = Usage::read(backend, key_arn).await;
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
        Ok(Self { mistake, locks_out, rows, warnings })
    }
}
