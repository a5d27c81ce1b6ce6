//! The guard of the commands that are told which state to take: `cluster recover` and `backup restore`.

use anyhow::{Result, ensure};
use keystead_recovery::{Caution, Survey};

use crate::output::escape_controls;
use crate::secret::eprint_line;
use crate::survey::report;

/// Refuses a history that lacks something which another source has, unless the operator has chosen it.
/// The caller judges the faults of the sources that the operator has named.
///
/// With `is_copy`, the new cluster replaces nothing, so it need not have the changes of earlier copies.
pub fn ensure_nothing_is_dropped(
    survey: &Survey,
    position: usize,
    is_chosen: bool,
    is_copy: bool,
) -> Result<()> {
    let history = &survey.histories[position];
    let mut shortfalls = survey.shortfalls(position);
    if is_copy {
        shortfalls.retain(|one| !survey.histories[one.other].is_copy_beside(history));
    }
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
    eprint_lines(&report::histories(survey));
    eprint_lines(&report::shortfalls(survey, position, &shortfalls));
    eprint_lines(&Vec::from_iter(cautions.iter().map(|caution| format!("Take care: {caution}."))));
    for other in survey.contenders(&survey.plan(position)) {
        if other != position {
            eprint_lines(&report::shortfalls(survey, other, &survey.shortfalls(other)));
        }
    }
    let name = survey.name_of(position);
    ensure!(
        is_chosen,
        "this would take history {name}, and other sources have more; nothing was changed. `keystead \
         recover` proposes the plan that loses least, and lets you choose any history. To go on with \
         this state, add --choose-this-state"
    );
    eprint_line(&format!(
        "You have chosen history {name}. `keystead cluster salvage` can add keys later."
    ));
    Ok(())
}

pub fn eprint_lines(lines: &[String]) {
    lines.iter().for_each(|line| eprint_line(&escape_controls(line)));
}
