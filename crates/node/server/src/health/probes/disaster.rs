//! What a disaster would lose: precautions that fail, and those that the cluster does not take.

use std::time::Duration;

use keystead_crypto::seal::SealKind;
use keystead_health::{Condition, Finding};
use keystead_state_machine::View;
use keystead_types::UnixMillis;

use crate::health::facts::Facts;

const MAX_ARCHIVE_LAG: Duration = Duration::from_secs(60);
const MAX_DRILL_AGE_DAYS: u64 = 183;

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    // A drill stores nothing on purpose.
    if !facts.is_production() {
        return Vec::new();
    }
    let mut found = [failing_backups(facts), failing_archives(facts), precautions(facts)].concat();
    let delivery = facts.served.cloudtrail.delivery_failure();
    found.extend(because(Condition::AuditDeliveryFails, delivery));
    found
}

fn because(condition: Condition, reason: Option<String>) -> Option<Finding> {
    reason.map(|reason| Finding::of(condition).with_reason(&reason))
}

fn failing_backups(facts: &Facts<'_>) -> Vec<Finding> {
    let Some(schedule) = &facts.served.maintenance.backups else { return Vec::new() };
    let own = (
        schedule.dir.display().to_string(),
        schedule.last_failure.load().as_deref().cloned(),
        schedule.last_removal_failure.load().as_deref().cloned(),
    );
    let copies = schedule.copy_destinations.iter().map(|place| place.status());
    let copies = copies.map(|status| (status.location, status.failure, status.removal_failure));
    let mut found = Vec::new();
    for (place, failure, removal) in copies.chain([own]) {
        let both = [
            because(Condition::BackupFails, failure),
            because(Condition::BackupNotRemoved, removal),
        ];
        found.extend(both.into_iter().flatten().map(|one| one.with_subject(&place)));
    }
    found
}

fn failing_archives(facts: &Facts<'_>) -> Vec<Finding> {
    let mut found = Vec::new();
    for place in facts.served.maintenance.archive.iter().flat_map(|archive| &archive.places) {
        let status = place.status();
        let conflict = status.conflicts(facts.view).first().map(ToString::to_string);
        let failure = status.failures(facts.view).into_iter().next();
        let fault = because(Condition::ArchiveHasOtherHistory, conflict)
            .or_else(|| because(Condition::ArchiveFails, failure));
        let behind =
            (status.lag() > MAX_ARCHIVE_LAG).then(|| Finding::of(Condition::ArchiveBehind));
        found.extend(fault.into_iter().chain(behind).map(|one| one.with_subject(&place.location)));
    }
    found
}

fn precautions(facts: &Facts<'_>) -> Vec<Finding> {
    let (view, maintenance) = (facts.view, &facts.served.maintenance);
    let has_copies = maintenance.backups.iter().any(|it| !it.copy_destinations.is_empty());
    let has_archive = maintenance.archive.is_some();
    let voters = facts.status.members.iter().filter(|member| member.is_voter).count();
    let all = [
        (Condition::TooFewVoters, voters < 3),
        (Condition::NoBackupCopy, !has_copies),
        (Condition::NoArchive, !has_archive),
        (Condition::StoredKeysAtRisk, takes_stored_keys(facts) && !view.strict_archive().is_on()),
        (Condition::NoAuditDelivery, !facts.served.cloudtrail.delivers()),
    ];
    let holding = all.into_iter().filter(|(_, holds)| *holds);
    let mut found = Vec::from_iter(holding.map(|(condition, _)| Finding::of(condition)));
    found.extend(because(Condition::NoSpareSeal, too_few_seals(view)));
    found.extend(because(Condition::DrillOverdue, overdue_drill(view)));
    found
}

/// The advice must come before the first stored key, because that key could be the one that is lost.
fn takes_stored_keys(facts: &Facts<'_>) -> bool {
    let view = facts.view;
    view.stored_keys().count() > 0
        || facts.readiness.health.notes().kmip_account.is_some()
        || view.kmip_clients().next().is_some()
        || view.has_kv_mount()
}

pub fn too_few_seals(view: &View) -> Option<String> {
    let seals = view.wrapped_root_keys();
    let mut kinds = seals.iter().filter_map(|seal| SealKind::from_seal_id(&seal.seal_id));
    if seals.len() < 2 {
        Some("the cluster has one seal, and its loss would lose all keys".to_owned())
    } else {
        (!kinds.any(SealKind::is_manual))
            .then(|| "people hold no seal: add a passphrase or shares".to_owned())
    }
}

pub fn overdue_drill(view: &View) -> Option<String> {
    let Some(last) = view.last_drill() else {
        return Some("none is recorded; after one, run `keystead backup record-drill`".to_owned());
    };
    let is_overdue = last.plus(MAX_DRILL_AGE_DAYS * UnixMillis::DAY_MS) < view.clock();
    is_overdue.then(|| format!("the last one was at {last}, over {MAX_DRILL_AGE_DAYS} days ago"))
}
