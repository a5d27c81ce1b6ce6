//! Converts policy decisions to messages of the admin API.

use keystead_admin_api::proto;
use keystead_policy::{Context, DecidedBy, Effect, ExplanationEntry, Mismatch, Verdict};
use keystead_types::AccountId;

/// The value of `proto::Source::kind` for a grant.
pub(super) const GRANT_SOURCE_KIND: &str = "grant";

/// Returns the sources that decided a verdict, such as statements and grants.
pub(super) fn deciding_sources<'a>(verdict: &Verdict<'a>) -> Vec<DecidedBy<'a>> {
    match *verdict {
        Verdict::Allow { by, also_by } => [Some(by), also_by].into_iter().flatten().collect(),
        Verdict::ExplicitDeny(statement) => vec![DecidedBy::Statement(statement)],
        Verdict::ImplicitDeny(_) => Vec::new(),
    }
}

pub(super) fn decision_proto(verdict: &Verdict<'_>) -> proto::Decision {
    proto::Decision {
        allowed: verdict.is_allow(),
        reason: verdict.to_string(),
        by: deciding_sources(verdict).iter().map(source_proto).collect(),
    }
}

pub(super) fn suspended_account_decision(account: AccountId) -> proto::Decision {
    let reason = format!("denied: account {account} is suspended");
    proto::Decision { allowed: false, reason, by: Vec::new() }
}

/// Converts a statement or grant that did not decide the verdict.
pub(super) fn non_deciding_step_proto(
    step: &ExplanationEntry<'_>,
    context: &Context,
) -> proto::Step {
    proto::Step {
        source: Some(source_proto(&step.source)),
        denies: step.effect == Effect::Deny,
        miss: step.mismatch.map(|miss| match miss {
            Mismatch::Condition { key, .. } if context.values(key).is_empty() => {
                format!("{miss}, which has no value")
            }
            _ => miss.to_string(),
        }),
    }
}

fn source_proto(by: &DecidedBy<'_>) -> proto::Source {
    match by {
        DecidedBy::Statement(statement) => proto::Source {
            kind: statement.source.to_string(),
            name: statement.policy_name.to_owned(),
            statement: Some(statement_number(statement.index)),
            sid: statement.sid.map(str::to_owned),
        },
        DecidedBy::Grant(id) => named_source(GRANT_SOURCE_KIND, id),
        DecidedBy::Root => named_source("root", ""),
    }
}

fn named_source(kind: &str, name: &str) -> proto::Source {
    proto::Source { kind: kind.to_owned(), name: name.to_owned(), ..proto::Source::default() }
}

/// Converts a statement's index to its number, counted from 1.
pub(super) fn statement_number(index: usize) -> u32 {
    u32::try_from(index + 1).unwrap_or(u32::MAX)
}
