//! Describes a survey to the operator. The lines may have users' text, so callers escape them.

use std::collections::{BTreeMap, BTreeSet};

use keystead_state_machine::RecordId;
use keystead_state_machine::proto::IncarnationCause;
use keystead_state_machine::salvage::{Loss, Obstacle};
use keystead_types::{Incarnation, UnixMillis};

use crate::history::{History, Shortfall};
use crate::source::SourceKind;
use crate::survey::Survey;

/// Missing keys and revocations are listed in full, and so many of the other changes.
const MAX_OTHER_CHANGES: usize = 20;

pub fn histories(survey: &Survey) -> Vec<String> {
    let mut lines = Vec::new();
    for (position, history) in survey.histories.iter().enumerate() {
        let view = history.view();
        let last_change = view.lineage().last_tenure().map(|one| UnixMillis(one.last_change_ms));
        let last_change =
            last_change.map(|time| format!("; last change {time}")).unwrap_or_default();
        lines.push(format!(
            "History {} ends at {}, log index {}{last_change}; keys: {}.",
            survey.name_of(position),
            view.clock(),
            view.applied_index(),
            view.key_count()
        ));
        lines.push(format!("  {}", origin(history)));
        lines.extend(relation(survey, position).map(|text| format!("  {text}")));
        lines.extend(sources(history).iter().map(|text| format!("  - {text}")));
    }
    lines
}

/// Names the sources that were not read, and what else the survey has noticed.
pub fn gaps(survey: &Survey) -> Vec<String> {
    let unread = survey.unread.iter().map(|unread| format!("warning: {unread}."));
    let mut lines = Vec::from_iter(unread.chain(survey.notes.iter().cloned()));
    lines.dedup();
    lines
}

/// Lists what a history lacks. A key that several other histories have appears once.
pub fn shortfalls(survey: &Survey, position: usize, shortfalls: &[Shortfall]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut listed = BTreeSet::new();
    for shortfall in shortfalls {
        let keys = shortfall.keys.iter().map(missing_key).filter(|key| listed.insert(key.clone()));
        let items = Vec::from_iter(keys.chain(changes_besides_keys(shortfall)));
        lines.extend(section(heading(survey, position, shortfall), &items));
    }
    lines
}

/// Lists what each of these histories lacks. A key that several of them lack appears once.
pub fn mutual_shortfalls(survey: &Survey, positions: &[usize]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut missing_from: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for &position in positions {
        let name = survey.name_of(position);
        for shortfall in survey.shortfalls(position) {
            let changes = changes_besides_keys(&shortfall);
            lines.extend(section(heading(survey, position, &shortfall), &changes));
            for loss in &shortfall.keys {
                missing_from.entry(missing_key(loss)).or_default().insert(name.clone());
            }
        }
    }
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (key, names) in missing_from {
        groups.entry(Vec::from_iter(names).join(" and ")).or_default().push(key);
    }
    for (names, keys) in groups {
        lines.extend(section(format!("These keys are missing from {names}:"), &keys));
    }
    lines
}

fn section(heading: String, items: &[String]) -> Vec<String> {
    let mut lines = Vec::from_iter((!items.is_empty()).then_some(heading));
    lines.extend(items.iter().map(|item| format!("  {item}")));
    lines
}

fn heading(survey: &Survey, position: usize, shortfall: &Shortfall) -> String {
    let parted =
        shortfall.parted_at.map(|time| format!(", after their last common change at {time}"));
    format!(
        "History {} lacks this of history {}{}:",
        survey.name_of(position),
        survey.name_of(shortfall.other),
        parted.unwrap_or_default()
    )
}

fn changes_besides_keys(shortfall: &Shortfall) -> Vec<String> {
    let mut items = revocations(shortfall);
    let mut listed =
        BTreeSet::from_iter(shortfall.keys.iter().map(|loss| RecordId::Key(loss.key.id)));
    listed.extend(shortfall.revocations.iter().map(|revocation| revocation.subject.clone()));
    let mut others =
        shortfall.other_changes.iter().filter(|change| !listed.contains(&change.subject));
    for change in others.by_ref().take(MAX_OTHER_CHANGES) {
        let there = if change.in_first { "different" } else { "only" };
        items.push(format!("{} {}: {there} there", change.kind, change.name));
    }
    if others.next().is_some() {
        items.push("and more changes that take no access away".to_owned());
    }
    items
}

/// Describes histories that ran at the same time, and prefers none.
pub fn contenders(survey: &Survey, positions: &[usize]) -> Vec<String> {
    let names = Vec::from_iter(positions.iter().map(|position| survey.name_of(*position)));
    let summary = format!(
        "Plan: none yet. These histories ran at the same time: {}. Choose the one that your clients \
         have used.",
        names.join(", ")
    );
    let mut lines = vec![String::new(), summary];
    lines.extend(mutual_shortfalls(survey, positions));
    for (&position, name) in positions.iter().zip(&names) {
        for caution in survey.cautions(position) {
            lines.push(format!("Take care with history {name}: {caution}."));
        }
    }
    lines
}

/// Returns the changes that an operator must repeat, if the other history has made them.
pub fn revocations(shortfall: &Shortfall) -> Vec<String> {
    let revoked = shortfall.revocations.iter();
    let revoked = revoked.map(|one| format!("{} {}: {} there", one.kind, one.name, one.there));
    let kept = shortfall.cancelled_deletions.iter();
    revoked.chain(kept.map(|key| format!("key {key}: not pending deletion there"))).collect()
}

pub fn missing_key(loss: &Loss) -> String {
    let what = match (loss.is_whole_key, loss.missing_materials, loss.missing_stored_keys) {
        (true, _, 0) => "key".to_owned(),
        (false, _, 0) => "material of key".to_owned(),
        (true, _, stored) => format!("{stored} stored keys and their key"),
        (false, 0, stored) => format!("{stored} stored keys of key"),
        (false, _, stored) => format!("{stored} stored keys and material of key"),
    };
    let text = format!("{what} {} of account {}", loss.key.id, loss.key.account);
    match loss.obstacle {
        Some(obstacle) => format!("{text}, which cannot be added: {obstacle}"),
        None if loss.may_be_deleted => format!("{text}, which may have been deleted on purpose"),
        None if !loss.conflicting_stored_keys.is_empty() => {
            format!("{text}; {}", conflicting_stored_keys(loss))
        }
        None => text,
    }
}

pub fn conflicting_stored_keys(loss: &Loss) -> String {
    let count = loss.conflicting_stored_keys.len();
    format!("{count} of the stored keys cannot be added: {}", Obstacle::OtherStoredKeys)
}

fn origin(history: &History) -> String {
    let view = history.view();
    let cluster = view.cluster_id().map(|cluster| cluster.to_string()).unwrap_or_default();
    let incarnation = view.incarnation();
    let Some(origin) = view.lineage().ancestry().origin() else {
        return match incarnation {
            Incarnation::FIRST => format!("It is the first timeline of cluster {cluster}."),
            _ => format!("Timeline {incarnation} of cluster {cluster} does not record its origin."),
        };
    };
    let cause = match origin.cause() {
        IncarnationCause::Recovery => "a recovery",
        IncarnationCause::Restore | IncarnationCause::Unspecified => "a restore",
        IncarnationCause::EarlierTime => "a restore to an earlier time",
        IncarnationCause::Drill => "a drill",
    };
    format!(
        "Timeline {incarnation} of cluster {cluster} began at {} with {cause}, from timeline \
         {} as of {}.",
        UnixMillis(origin.began_ms),
        Incarnation(origin.parent),
        UnixMillis(origin.parent_time_ms)
    )
}

fn relation(survey: &Survey, position: usize) -> Option<String> {
    let history = &survey.histories[position];
    let others = || survey.histories.iter().enumerate().filter(|(at, _)| *at != position);
    let is_relative = |other: &History| other.view().cluster_id() == history.view().cluster_id();
    let is_replaced = others().any(|(_, other)| other.succeeds(history));
    if !is_replaced
        && others().any(|(_, other)| is_relative(other) && history.is_undecided_copy_beside(other))
    {
        return Some(
            "It is a copy that was restored while its original ran, which caused a split brain."
                .to_owned(),
        );
    }
    // A test has all changes of an idle original, but that is no reason to prefer the test.
    let may_be_test = |other: &History| {
        other.is_copy_beside(history)
            || other.view().lineage().is_drill()
            || (other.succeeds(history) && !other.serves())
    };
    let has_all =
        |other: &History| other.is_exact && !may_be_test(other) && other.continues(history);
    if let Some((at, _)) = others().find(|(_, other)| has_all(other)) {
        return Some(format!("History {} has all its changes.", survey.name_of(at)));
    }
    let (at, _) = others().find(|(_, other)| other.has_abandoned(history))?;
    Some(format!("An operator has given it up for history {}.", survey.name_of(at)))
}

fn sources(history: &History) -> Vec<String> {
    let backups = || history.sources.iter().filter(|source| source.kind == SourceKind::Backup);
    let others = history.sources.iter().filter(|source| source.kind != SourceKind::Backup);
    let mut lines = Vec::new();
    for source in others.chain(backups().max_by_key(|backup| (backup.is_named, backup.index))) {
        let condition = match &source.node {
            Some(node) if node.serves => "; it serves",
            Some(node) if !node.is_intact() => "; it has taken itself out of service",
            Some(node) if node.is_running => "; it runs, but does not serve",
            _ => "",
        };
        lines.push(format!("{source}, up to {}, index {}{condition}", source.time, source.index));
    }
    if backups().count() > 1 {
        lines.push(format!("other backups: {}", backups().count() - 1));
    }
    lines
}
