//! Says how a principal whose request is denied can still perform the action.

use std::sync::Arc;

use keystead_access_analysis::{Actor, Analysis, Given};
use keystead_policy::Action;
use keystead_review_api::{AssumedAccess, Escalation, PrincipalKind};
use keystead_state_machine::Key;

const MAX_NOTES: usize = 10;

pub(super) fn notes(
    analysis: &Analysis<'_>,
    actor: &Actor,
    key: &Arc<Key>,
    action: Action,
    given: &Given,
) -> Vec<String> {
    let own = escalation(&analysis.escalations(actor, key, Some(action)));
    // It is no news that a root can change the policies.
    let own = own.filter(|_| actor.kind != PrincipalKind::Root);
    let mut notes = Vec::from_iter(own.map(|text| format!("The principal {text}.")));
    let Ok(roles) = analysis.roles_reached_by(actor) else {
        notes.push("The principal may be allowed through a role: the time ran out.".to_owned());
        return notes;
    };
    let others = analysis.access_as_others(actor, &roles, key, Some(action), given);
    notes.extend(others.iter().take(MAX_NOTES).map(as_other));
    let more = others.len().saturating_sub(MAX_NOTES);
    notes.extend((more > 0).then(|| format!("There are {more} more such roles.")));
    notes
}

fn as_other(AssumedAccess { principal, path, rights, escalations }: &AssumedAccess) -> String {
    let with = |text: &str, conditions: &[String]| match conditions {
        [] => text.to_owned(),
        _ => format!("{text} ({})", conditions.join("; ")),
    };
    let through = match path.through() {
        [] => String::new(),
        roles => format!(" through {}", roles.join(" and ")),
    };
    let result = match rights.first() {
        Some(right) if right.is_undecided => with("may be allowed", &right.conditions),
        Some(right) => with("is allowed", &right.conditions),
        None => escalation(escalations).unwrap_or_default(),
    };
    let way = with(&format!("{principal}{through}"), &path.conditions);
    format!("The principal can become {way}, which {result}.")
}

fn escalation(ways: &[Escalation]) -> Option<String> {
    let Escalation { action, is_certain, .. } = ways.first()?;
    let can = if *is_certain { "can" } else { "may be able to" };
    Some(format!("{can} give itself access with {action}"))
}
