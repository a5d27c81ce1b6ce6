//! The guard of the commands that are told which state to take: `cluster recover` and `backup restore`.

use anyhow::{Result, bail, ensure};

use super::environment::Operator;
use crate::caution::Caution;
use crate::report;
use crate::survey::Survey;

/// Refuses a history that lacks something which another source has, unless the operator has chosen it.
/// The caller judges the faults of the sources that the operator has named.
///
/// With `is_copy`, the new cluster replaces nothing, so it need not have the changes of earlier copies.
pub(super) fn ensure_nothing_is_dropped(
    survey: &Survey,
    position: usize,
    is_chosen: bool,
    is_copy: bool,
    operator: &impl Operator,
) -> Result<()> {
    let history = &survey.histories[position];
    let matters = |other: usize| !(is_copy && survey.histories[other].is_copy_beside(history));
    let mut shortfalls = survey.shortfalls(position);
    shortfalls.retain(|one| matters(one.other));
    let mut cautions = survey.cautions(position);
    cautions.retain(|caution| match caution {
        Caution::Unread(unread) => !unread.is_named && unread.claim.is_some(),
        Caution::Rival(_) | Caution::OlderRootKey(_) | Caution::MayServeElsewhere(_) => true,
        Caution::IsCopy(_) => !is_copy,
        _ => false,
    });
    if shortfalls.is_empty() && cautions.is_empty() {
        return Ok(());
    }
    operator.notify_all(&report::histories(survey));
    let contenders = survey.contenders(&survey.plan(position));
    operator.notify_all(&match contenders.is_empty() {
        true => report::shortfalls(survey, position, &shortfalls),
        false => report::mutual_shortfalls(survey, &contenders),
    });
    let mut alternatives = survey.named_alternatives(position, is_chosen);
    alternatives.retain(|other| matters(*other));
    ensure_one_is_named(survey, position, &alternatives)?;
    operator.notify_all(&Vec::from_iter(
        cautions.iter().map(|caution| format!("Take care: {caution}.")),
    ));
    let name = survey.name_of(position);
    ensure!(
        is_chosen,
        "this would take history {name}, and other sources have more; nothing was changed. `keystead \
         recover` proposes the plan that loses least, and lets you choose any history. To go on with \
         this state, add --choose-this-state"
    );
    operator.notify(&format!(
        "You have chosen history {name}. `keystead cluster salvage` can add keys later."
    ));
    Ok(())
}

/// Refuses to decide between timelines that ran at the same time, if the operator's source has several.
fn ensure_one_is_named(survey: &Survey, position: usize, alternatives: &[usize]) -> Result<()> {
    if alternatives.is_empty() {
        return Ok(());
    }
    let mut positions = alternatives.to_vec();
    positions.push(position);
    positions.sort_unstable();
    let sources = Vec::from_iter(positions.into_iter().map(|at| {
        let source = &survey.histories[at].sources[0];
        // An error is printed with its line breaks and tabs, and with all other controls escaped.
        let location = source.location.replace('\n', "\\n").replace('\t', "\\t");
        format!("{location} (history {}, up to {})", survey.name_of(at), source.time)
    }));
    bail!(
        "the source has timelines that ran at the same time, and any of them may be a test; nothing was \
         changed. Go on with the one that your clients have used. `keystead recover` lets you choose \
         it, and adds the keys of the others. Name one to restore it alone: {}",
        sources.join(", ")
    )
}
