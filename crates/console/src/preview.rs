//! The preview of a key policy, as the console and `keystead key put-policy --plan` show it.

use anyhow::Result;
use keystead_review_api::{self as api, AccessChange};

use crate::backend::Backend;
use crate::text::is_use;
use crate::usage::{Usage, Use};

pub struct Preview {
    pub mistake: Option<api::Mistake>,
    pub locks_out: bool,
    /// Those of recent callers who lose something come first.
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
            (_, Some(after)) if after.is_empty() => "needs no conditions for",
            _ => "needs new conditions for",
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

    /// The conditions after the change.
    pub fn conditions(&self) -> &[String] {
        self.change.after.as_deref().unwrap_or_default()
    }
}

impl Preview {
    pub async fn make(
        backend: &Backend,
        caller: &api::Caller,
        key_arn: &str,
        policy: &str,
    ) -> Result<Self> {
        let input = api::PreviewKeyPolicy { key_id: key_arn.to_owned(), policy: policy.to_owned() };
        let api::Preview { mistake, locks_out, changes, is_complete } =
            backend.review(&input).await?;
        let (mut warnings, mut usage) = (Vec::new(), None);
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
            let mut principals: Vec<_> =
                changes.iter().map(|change| change.principal.as_str()).collect();
            principals.dedup();
            let read = Usage::read(backend, key_arn, &principals).await;
            let reasons = read.as_ref().map_or_else(
                |error| vec![format!("{error:#}")],
                |usage| Vec::from_iter(usage.warnings.clone()),
            );
            warnings.extend(
                reasons
                    .iter()
                    .map(|reason| format!("Some recent callers may not be marked: {reason}")),
            );
            usage = read.ok();
        }
        let row = |change: AccessChange| match usage
            .as_ref()
            .map(|usage| usage.by(&change.principal, change.kind))
        {
            Some(Use::At(time)) => Row { change, last_use: Some(time) },
            _ => Row { change, last_use: None },
        };
        let mut rows: Vec<_> = changes.into_iter().map(row).collect();
        rows.sort_by_key(|row| (!row.may_break(), !row.is_loss()));
        Ok(Self { mistake, locks_out, rows, warnings })
    }
}
