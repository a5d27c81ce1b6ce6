//! The output of `keystead recover --plan --output json`.

use keystead_recovery::{Action, Plan, Shortfall, Source, Survey, ending_tokens};
use serde_json::{Value, json};

pub fn describe(survey: &Survey, plan: Option<&Plan>, contenders: &[usize]) -> Value {
    let histories = (0..survey.histories.len()).map(|position| history(survey, position));
    let unread = survey.unread.iter().map(|unread| {
        json!({
            "Kind": format!("{:?}", unread.kind),
            "Location": unread.location,
            "Message": unread.to_string(),
        })
    });
    let plan = plan.map(|plan| {
        let action = match plan.action {
            Action::Nothing => "Nothing",
            Action::Keep => "Keep",
            Action::Start => "Start",
            Action::Rejoin => "Rejoin",
            Action::Begin => "Begin",
        };
        let tokens = match plan.action {
            Action::Begin => {
                let owners = ending_tokens::count_by_owner(survey.histories[plan.history].view());
                owners
                    .into_iter()
                    .map(|(owner, count)| json!({ "Owner": owner, "Tokens": count }))
                    .collect()
            }
            _ => Vec::new(),
        };
        json!({
            "History": contenders.is_empty().then(|| survey.name_of(plan.history)),
            "Candidates": Value::from_iter(contenders.iter().map(|at| survey.name_of(*at))),
            "Action": action,
            "NeedsChoice": plan.needs_choice(),
            "Cautions": Value::from_iter(plan.cautions.iter().map(ToString::to_string)),
            "MustStop": plan.must_stop,
            "EndingTokens": tokens,
        })
    });
    json!({
        "Histories": Value::from_iter(histories),
        "Unread": Value::from_iter(unread),
        "Notes": survey.notes,
        "Plan": plan,
    })
}

fn history(survey: &Survey, position: usize) -> Value {
    let history = &survey.histories[position];
    let view = history.view();
    let shortfalls = survey.shortfalls(position);
    json!({
        "Name": survey.name_of(position),
        "ClusterId": view.cluster_id().map(|cluster| cluster.to_string()),
        "Incarnation": view.incarnation().to_string(),
        "Index": view.applied_index(),
        "Time": view.clock().to_string(),
        "Keys": view.key_count(),
        "Exact": history.is_exact,
        "Sources": Value::from_iter(history.sources.iter().map(source)),
        "Lacks": Value::from_iter(shortfalls.iter().map(|one| shortfall(survey, one))),
    })
}

fn source(source: &Source) -> Value {
    json!({
        "Kind": format!("{:?}", source.kind),
        "Location": source.location,
        "Index": source.index,
        "Time": source.time.to_string(),
        "Serves": source.serves(),
    })
}

fn shortfall(survey: &Survey, shortfall: &Shortfall) -> Value {
    let revocations = shortfall.revocations.iter();
    let revocations =
        revocations.map(|one| json!({ "Kind": one.kind, "Name": one.name, "There": one.there }));
    let changes = shortfall.other_changes.iter();
    let changes = changes.map(|one| json!({ "Kind": one.kind, "Name": one.name }));
    let cancelled = shortfall.cancelled_deletions.iter().map(ToString::to_string);
    json!({
        "Of": survey.name_of(shortfall.other),
        "Keys": Value::from_iter(shortfall.keys.iter().map(|loss| loss.key.id.to_string())),
        "Revocations": Value::from_iter(revocations),
        "CancelledDeletions": Value::from_iter(cancelled),
        "Changes": Value::from_iter(changes),
    })
}
