//! ExplainAccess: `keystead access explain` for the principals and keys of the caller's account.

use keystead_admin_api::proto;
use keystead_auth::json_service::Fault;
use keystead_policy::PolicySource;
use keystead_review_api::{ExplainAccess, Explanation, OtherStatement, action};

use super::reviewer::{Reviewer, to_fault};

const MAX_OTHERS: usize = 200;

pub(super) fn explain(
    reviewer: &mut Reviewer<'_>,
    input: &ExplainAccess,
) -> Result<Explanation, Fault> {
    let key = reviewer.require_key(action::EXPLAIN_ACCESS, &input.key_id)?;
    reviewer.own_actor(&input.principal)?;
    let context =
        input.context.iter().cloned().map(|(key, value)| proto::ConditionValue { key, value });
    let asked = proto::Supposition {
        action: input.action.clone(),
        key: reviewer.arn_of(&key),
        account: String::new(),
        context: context.collect(),
    };
    let answer = reviewer
        .explainer()
        .explain_in(&reviewer.analysis(), &input.principal, &asked)
        .map_err(to_fault)?;
    let decision = answer.decision.unwrap_or_default();
    let denial = decision.by.first().filter(|_| !decision.allowed);
    let others = answer.others.into_iter().take(MAX_OTHERS).map(|step| OtherStatement {
        name: describe(&step.source.unwrap_or_default()),
        denies: step.denies,
        mismatch: step.miss,
    });
    Ok(Explanation {
        is_allowed: decision.allowed,
        denied_by_key_policy: denial.map(|source| source.kind == PolicySource::Key.to_string()),
        reason: decision.reason,
        conditions: answer.conditions,
        others: others.collect(),
        notes: answer.notes,
    })
}

fn describe(proto::Source { kind, name, statement, sid }: &proto::Source) -> String {
    let statement = statement.map(|number| format!(", statement {number}")).unwrap_or_default();
    let sid = sid.as_ref().map(|sid| format!(" ({sid})")).unwrap_or_default();
    format!("{}{statement}{sid}", format!("{kind} {name}").trim_end())
}
