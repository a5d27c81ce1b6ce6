//! ExplainAccess: `keystead explain` for the principals and keys of the caller's account.

use keystead_access::json_service::Fault;
use keystead_admin_api::proto;
use keystead_policy::PolicySource;
use keystead_review_api::{ExplainAccess, Explanation, OtherStatement, action};

use super::candidates::Candidate;
use super::reviewer::{Reviewer, to_fault};
use super::rights::permissions;

const MAX_OTHERS: usize = 200;

pub(super) fn explain(
    reviewer: &mut Reviewer<'_>,
    input: &ExplainAccess,
) -> Result<Explanation, Fault> {
    let key = reviewer.require_key(action::EXPLAIN_ACCESS, &input.key_id)?;
    let candidate =
        Candidate::own(input.principal.clone(), reviewer.own_principal(&input.principal)?);
    let mut allowed = permissions(reviewer, &candidate, &key).into_iter();
    let permission = allowed.find(|(action, _)| action.eq_ignore_ascii_case(&input.action));
    let context =
        input.context.iter().cloned().map(|(key, value)| proto::ConditionValue { key, value });
    let asked = proto::Supposition {
        action: input.action.clone(),
        key: reviewer.arn_of(&key),
        account: String::new(),
        context: context.collect(),
    };
    let answer = reviewer.explainer().explain(&input.principal, &asked).map_err(to_fault)?;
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
        conditions: permission.map(|(_, permission)| permission.conditions).unwrap_or_default(),
        others: others.collect(),
        notes: answer.notes,
    })
}

fn describe(proto::Source { kind, name, statement, sid }: &proto::Source) -> String {
    let statement = statement.map(|number| format!(", statement {number}")).unwrap_or_default();
    let sid = sid.as_ref().map(|sid| format!(" ({sid})")).unwrap_or_default();
    format!("{}{statement}{sid}", format!("{kind} {name}").trim_end())
}
