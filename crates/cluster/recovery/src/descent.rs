//! Decides whether one state continues another, so that it has every change of the other.

use keystead_crypto::seal::newest_epoch;
use keystead_state_machine::proto::Tenure;
use keystead_state_machine::{
    LINEAGE_VERSION, Lineage, RESTORE_ORIGIN, RecordId, Revocation, View,
};
use keystead_types::UnixMillis;

/// The archives of two clusters that were lost together end within this time of each other.
const SAME_END_MS: u64 = 2 * 60_000;

pub(crate) fn continues(later: &View, earlier: &View) -> bool {
    if later.cluster_id() != earlier.cluster_id() || has_older_root_key(later, earlier) {
        return false;
    }
    let descends = match earlier.lineage().last_tenure() {
        Some(tenure) if !has_forgotten(later.lineage(), tenure) => later.lineage().includes(tenure),
        _ => follows_in_the_log(later, earlier),
    };
    // The lineage does not show a machine that was copied with its memory, or skipped damage.
    descends && !contradicts(later, earlier)
}

/// Whoever has a root key that was replaced can make up a state with any lineage under it.
pub(crate) fn has_older_root_key(one: &View, other: &View) -> bool {
    newest_epoch(one.wrapped_root_keys()) < newest_epoch(other.wrapped_root_keys())
}

/// Whether `parent` went on after a restore by 0.4.0 had made `child` of it. That release did not record
/// whether a restore was a drill.
pub(crate) fn ran_beside_child(parent: &View, child: &View) -> bool {
    let since = child.audit().incarnations().strip_prefix(parent.audit().incarnations());
    let Some(next) = since.and_then(<[_]>::first) else { return false };
    if child.lineage().ancestry().origins.iter().any(|one| one.incarnation == next.incarnation) {
        return false;
    }
    // A restore notes a gap in the audit trail, which ends in the second of the restore.
    let gap = child.audit().trail(&format!("{RESTORE_ORIGIN}{:016x}/requests", next.incarnation));
    let began_by_ms =
        gap.map_or(child.clock().0, |gap| gap.ended.saturating_add(1).saturating_mul(1000));
    parent.clock().0 > began_by_ms
}

/// Whether `other` made a change that `child` lacks, after a restore had made `child` beside it.
pub(crate) fn changed_beside(other: &View, child: &View) -> bool {
    let shared = &other.lineage().ancestry().origins;
    let parting = child.lineage().ancestry().origins.iter().find(|one| !shared.contains(one));
    parting.is_some_and(|origin| identifying_tenure(other).last_change_ms > origin.began_ms)
        && !continues(child, other)
}

/// Whether a cluster that ran until `end` went on after `other` had ended.
pub(crate) fn outlasts(end: UnixMillis, other: &View) -> bool {
    end > other.clock().plus(SAME_END_MS)
}

/// Returns the tenure of the restore that made `child`, if `parent` has every change before it.
fn restore_from(parent: &View, child: &View) -> Option<Tenure> {
    let mut tenures = child.lineage().tenures().rev();
    let restore = tenures.find(|one| one.id == child.incarnation().0)?;
    let is_from_parent = parent.lineage().includes(tenures.next()?);
    (is_from_parent && !parent.lineage().includes(restore)).then_some(*restore)
}

/// Whether `parent` has everything of `child`, apart from the restore that made `child`.
pub(crate) fn is_unchanged_restore(parent: &View, child: &View) -> bool {
    let Some(restore) = restore_from(parent, child) else { return false };
    let later = Vec::from_iter(child.lineage().tenures().rev().take_while(|one| **one != restore));
    // A newer program raises the cluster version at its first start, which takes one change.
    let was_raised = child.cluster_version() > parent.cluster_version().max(LINEAGE_VERSION);
    let is_unchanged = match later[..] {
        [] => true,
        [only] => was_raised && only.first_change == only.last_change,
        _ => false,
    };
    // An earlier state that has served in place of `parent` may lack its changes on purpose.
    let may_undo_changes = outlasts(child.clock(), parent) && !continues(child, parent);
    // The restore itself may have added the keys of other histories.
    is_unchanged && !may_undo_changes && !contradicts(parent, child)
}

/// Whether `child` has this revocation only because the restore that made it has ended all sessions.
pub(crate) fn is_effect_of_restore(revocation: &Revocation, parent: &View, child: &View) -> bool {
    let Some(restore) = restore_from(parent, child) else { return false };
    let cutoff =
        restore.last_change_ms.saturating_add(parent.clock_set_back_ms()).saturating_add(1);
    match revocation.subject {
        RecordId::TransitTokens => true,
        RecordId::AccountRoot(id) | RecordId::AccountMembers(id) => {
            child.account(id).is_some_and(|account| {
                account.sessions_valid_after.0 == cutoff && account.suspension_cutoff.0 < cutoff
            })
        }
        _ => false,
    }
}

/// Returns what identifies the history of a state. Before cluster version 12, only its digest does.
pub(crate) fn identifying_tenure(view: &View) -> Tenure {
    if let Some(tenure) = view.lineage().last_tenure() {
        return *tenure;
    }
    let digest = view.digest().to_bytes();
    Tenure {
        id: u64::from_be_bytes(std::array::from_fn(|at| digest[at])),
        first_change: view.applied_index(),
        last_change: view.applied_index(),
        last_change_ms: view.clock().0,
    }
}

/// Returns the last change that both states are known to have.
pub(crate) fn last_common_change(one: &View, other: &View) -> Option<Tenure> {
    one.lineage().tenures().rev().find_map(|own| {
        let theirs = other.lineage().tenures().find(|theirs| theirs.id == own.id)?;
        Some(if own.last_change <= theirs.last_change { *own } else { *theirs })
    })
}

fn has_forgotten(lineage: &Lineage, tenure: &Tenure) -> bool {
    let is_full = lineage.tenures().count() > Lineage::MAX_EARLIER_TENURES;
    let oldest = lineage.tenures().next();
    is_full && oldest.is_some_and(|oldest| tenure.last_change < oldest.first_change)
}

/// Compares by log indexes, for a state without a lineage. This cannot show a fork.
fn follows_in_the_log(later: &View, earlier: &View) -> bool {
    if later.incarnation() == earlier.incarnation() {
        return earlier.applied_index() <= later.applied_index();
    }
    let origins = &later.lineage().ancestry().origins;
    if let Some(origin) = origins.iter().find(|one| one.parent == earlier.incarnation().0) {
        return earlier.applied_index() <= origin.parent_index;
    }
    // Cluster version 11 lists the incarnations, each with the number of its first audit record.
    let Some(since) = later.audit().incarnations().strip_prefix(earlier.audit().incarnations())
    else {
        return false;
    };
    match since.first() {
        Some(next) => earlier.audit().last_change() < next.first_change,
        None => earlier.applied_index() < later.applied_index() && earlier.clock() <= later.clock(),
    }
}

/// Whether `earlier` has a key or a revocation that no continuation of it could lack.
fn contradicts(later: &View, earlier: &View) -> bool {
    if later.losses(earlier).iter().any(|loss| !loss.may_be_deleted) {
        return true;
    }
    earlier.all_keys(None).any(|theirs| {
        later.key(&theirs.id).is_some_and(|ours| ours.rights_removed_at < theirs.rights_removed_at)
    })
}
