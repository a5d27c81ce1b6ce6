//! Records the lineage: the tenure of each change, and the operators' choices between histories.

use super::{OpResult, done};
use crate::cluster_versions::LINEAGE_VERSION;
use crate::lineage::Lineage;
use crate::properties::{Significance, significance};
use crate::proto::command::Operation;
use crate::proto::{ChooseHistory, Command, Reason, Tenure};
use crate::transition::Transition;

const MAX_ORIGINS: usize = 64;
const MAX_REPLACED: usize = 256;
const MAX_ABANDONED: usize = 1000;

/// Notes a command that has taken effect.
pub(super) fn record_change(next: &mut Transition<'_>, command: &Command, operation: &Operation) {
    // Only a command that no leader has proposed, as in a dry run, lacks a tenure.
    if command.tenure == 0 || next.view.cluster_version() < LINEAGE_VERSION {
        return;
    }
    if significance(command, operation) != Significance::Change {
        return;
    }
    let mut tenure = Tenure {
        id: command.tenure,
        first_change: next.index(),
        last_change: next.index(),
        last_change_ms: next.view.clock.0,
    };
    match next.view.lineage.last_tenure {
        Some(last) if last.id == tenure.id => tenure.first_change = last.first_change,
        Some(last) => {
            let mut record = next.lineage_record();
            record.earlier_tenures.push(last);
            keep_last(&mut record.earlier_tenures, Lineage::MAX_EARLIER_TENURES);
            next.put_lineage(record);
        }
        None => {}
    }
    next.put_last_tenure(tenure);
}

pub(super) fn choose_history(next: &mut Transition<'_>, op: &ChooseHistory) -> OpResult {
    if next.view.cluster_version() < LINEAGE_VERSION {
        return Err(Reason::Malformed.into());
    }
    let own = next.view.incarnation().0;
    let mut record = next.lineage_record();
    let ancestry = record.ancestry.get_or_insert_default();
    if let Some(origin) = op.origin {
        let has_origin = ancestry.origin().is_some_and(|known| known.incarnation == own);
        if origin.incarnation != own || has_origin {
            return Err(Reason::Malformed.into());
        }
        ancestry.origins.push(origin);
        keep_last(&mut ancestry.origins, MAX_ORIGINS);
    }
    for mut other in op.replaced.iter().copied().filter(|other| other.incarnation != own) {
        let known = ancestry.replaced.iter().position(|one| one.incarnation == other.incarnation);
        if let Some(position) = known {
            let known = ancestry.replaced.remove(position);
            other.last_index = other.last_index.max(known.last_index);
            other.decision = other.decision.max(known.decision);
        }
        ancestry.replaced.push(other);
        keep_last(&mut ancestry.replaced, MAX_REPLACED);
    }
    for other in &op.abandoned {
        // A decision that is repeated must not push others out of the list.
        if !next.view.lineage.has_abandoned(other) {
            record.abandoned.push(*other);
        }
    }
    keep_last(&mut record.abandoned, MAX_ABANDONED);
    next.put_lineage(record);
    Ok(done())
}

fn keep_last<T>(list: &mut Vec<T>, count: usize) {
    list.drain(..list.len().saturating_sub(count));
}
