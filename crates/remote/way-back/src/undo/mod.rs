//! Turns the settings that the intruder has changed into steps, in an order in which each is permitted.

mod iam;
mod keys;
mod others;

use std::collections::{BTreeMap, BTreeSet};

use keystead_audit_api::client::Trace;
use serde_json::Value;

use crate::command::Command;
use crate::event::{account_of, region_of};
use crate::ledger::{Entry, Ledger};
use crate::present::PresentState;
use crate::replay::Findings;
use crate::setting::{KeyPart, Setting};
use crate::{decisions, documents};

const NO_EARLIER_VALUE: &str =
    "The trail lacks the earlier value, so you have to check the present one yourself.";

/// How it is known that a change still has its effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    /// The cluster was asked for the present value.
    State,
    /// The trail has every later change, and none has ended the effect.
    Trail,
    NotChecked,
}

#[derive(Debug)]
pub struct Step {
    pub event_id: String,
    pub operation: String,
    pub region: String,
    /// The account whose administrator has to run the commands, unless they are an operator's.
    pub account: String,
    pub commands: Vec<String>,
    /// Why there is no command.
    pub reason: Option<String>,
    /// What to know before running the commands.
    pub notes: Vec<String>,
    pub check: Check,
}

/// The order of the steps. IAM comes before the keys, because it gives the administrators their rights,
/// and has the principals that key policies name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Cluster,
    Credentials,
    /// The intruder's denials may forbid the later steps.
    RemoveDenials,
    DeleteUsers,
    CreateEntities,
    /// A policy has room for five versions.
    DeleteUnusedVersions,
    /// Rights return before others go, so that the administrator always has some.
    RestoreRights,
    RemoveRights,
    DeleteGroupsAndRoles,
    DeletePoliciesAndProviders,
    Names,
    Trust,
    KeyPolicies,
    /// A key that is disabled or pending deletion refuses some changes.
    EnableKeys,
    KeySettings,
    Aliases,
    Clients,
    DisableKeys,
    /// After a reset, a policy that excludes the administrators returns when they are done.
    StrictKeyPolicies,
    NoCommand,
}

/// What leads back from one setting.
struct Remedy {
    phase: Phase,
    commands: Vec<Command>,
    reason: Option<String>,
    notes: Vec<String>,
    /// The Region of the commands, if it is not that of the setting.
    region: Option<String>,
    /// Further commands, for a later phase.
    later: Option<Box<Self>>,
}

impl Remedy {
    fn run(phase: Phase, commands: impl IntoIterator<Item = Command>) -> Self {
        let commands = commands.into_iter().collect();
        Self { phase, commands, reason: None, notes: Vec::new(), region: None, later: None }
    }

    fn none(reason: impl Into<String>) -> Self {
        Self { reason: Some(reason.into()), ..Self::run(Phase::NoCommand, []) }
    }

    fn note_if(mut self, applies: bool, note: &str) -> Self {
        self.notes.extend(applies.then(|| note.to_owned()));
        self
    }
}

/// What the functions for each kind of setting get.
#[derive(Clone, Copy)]
struct Case<'a> {
    entry: &'a Entry,
    ledger: &'a Ledger,
    findings: &'a Findings,
    present: &'a PresentState,
    check: Check,
}

impl Findings {
    /// Returns the steps in the order in which to run them. If `names_region`, all commands name their
    /// Region, and otherwise only those for another Region than the traced one.
    pub fn into_steps(
        mut self,
        trace: &Trace,
        present: &PresentState,
        names_region: bool,
    ) -> Vec<Step> {
        self.find_lost_repairs(present);
        let checks = self.apply(present);
        checks.keys().for_each(|setting| self.update_principals(setting));
        let mut steps = Vec::new();
        for (setting, check) in &checks {
            let entry = &self.ledger.entries[setting];
            let case =
                Case { entry, ledger: &self.ledger, findings: &self, present, check: *check };
            let place = entry.changes.last().copied().unwrap_or_default();
            let mut next = remedy(setting, case);
            while let Some(mut remedy) = next {
                next = remedy.later.take().map(|later| *later);
                let phase = remedy.phase;
                let step = self.step(place, Some(setting), remedy, *check, names_region);
                steps.push((phase, place, step));
            }
        }
        for (place, reason) in &self.without_command {
            let step = self.step(*place, None, Remedy::none(*reason), Check::NotChecked, false);
            steps.push((Phase::NoCommand, *place, step));
        }
        steps.sort_by_key(|(phase, place, _)| (*phase, *place));
        let steps = steps.into_iter().map(|(_, _, step)| step);
        steps.chain(self.steps_of_unknown_changes(trace)).collect()
    }

    /// Finds the intruder's values that are back, although the trail shows no restore. An account
    /// does not see the records of operators.
    fn find_lost_repairs(&mut self, present: &PresentState) {
        let mut lost = Vec::new();
        for (setting, entry) in &self.ledger.entries {
            let Some((_, harm)) = entry.harm.as_ref().filter(|_| !entry.differs()) else {
                continue;
            };
            let assumed = Entry { present: harm.clone(), ..entry.clone() };
            let value = present.value(setting, &assumed, &self.ledger);
            // The state does not tell who has created what exists.
            let is_ambiguous = setting.owner().as_ref() == Some(setting)
                && harm.is_some()
                && entry.wanted.is_some();
            if !is_ambiguous
                && value.is_some_and(|value| is_same(setting, value.as_ref(), harm.as_ref()))
            {
                lost.push(setting.clone());
            }
        }
        for setting in lost {
            self.ledger.entries.entry(setting).or_default().lose_repair();
        }
    }

    /// Takes over the present values. Returns the intruder's settings, and how each was checked.
    fn apply(&mut self, present: &PresentState) -> BTreeMap<Setting, Check> {
        let mut checks = BTreeMap::new();
        let mut values = Vec::new();
        for (setting, entry) in &self.ledger.entries {
            if !entry.is_of_intruder() {
                continue;
            }
            let event = &self.history.events[entry.last_change];
            let is_elsewhere =
                matches!(setting, Setting::Key(key, _) if region_of(key) != event.region());
            let value = present.value(setting, entry, &self.ledger);
            let check = match value {
                Some(_) => Check::State,
                None if present.is_live && self.history.is_reliable && !is_elsewhere => {
                    Check::Trail
                }
                None => Check::NotChecked,
            };
            checks.insert(setting.clone(), check);
            values.extend(value.map(|value| (setting.clone(), value)));
        }
        for (setting, value) in values {
            self.ledger.entries.entry(setting).or_default().present = value;
        }
        checks
    }

    /// Lets the policy that is to return name its principals as they will be named by then.
    fn update_principals(&mut self, setting: &Setting) {
        let wanted = self.ledger.wanted(setting).filter(|_| setting.is_document());
        let Some(wanted) = wanted.filter(|wanted| documents::has_statements(wanted)) else {
            return;
        };
        let mut updated =
            documents::with_principals(wanted, |arn| iam::final_arn(arn, &self.ledger));
        if let Setting::Key(key, _) = setting
            && !documents::has_statements(&updated)
        {
            updated = documents::default_policy(account_of(key));
        }
        self.ledger.entries.entry(setting.clone()).or_default().wanted = Some(updated);
    }

    fn step(
        &self,
        place: usize,
        setting: Option<&Setting>,
        remedy: Remedy,
        check: Check,
        names_region: bool,
    ) -> Step {
        let event = &self.history.events[place];
        let (region, account) = match setting {
            Some(Setting::Key(key, _)) => (region_of(key), account_of(key)),
            _ if event.is_session() => (event.region(), account_of(event.parameter("roleArn"))),
            _ => (event.region(), event.account()),
        };
        let region = remedy.region.as_deref().unwrap_or(region);
        let named_region = Some(region).filter(|region| names_region || *region != event.region());
        let lines = remedy.commands.iter().map(|command| command.to_line(named_region));
        let lines = lines.collect::<Option<Vec<_>>>();
        let unprintable = "No shell can pass a value of this change. Its audit record has it.";
        Step {
            event_id: event.id().to_owned(),
            operation: event.operation().to_owned(),
            region: region.to_owned(),
            account: account.to_owned(),
            reason: remedy.reason.or(lines.is_none().then(|| unprintable.to_owned())),
            commands: lines.unwrap_or_default(),
            notes: remedy.notes,
            check,
        }
    }

    /// Names the changes of a later release, and those that the history had no room for.
    fn steps_of_unknown_changes(&self, trace: &Trace) -> Vec<Step> {
        let events = &self.history.events;
        let replayed = BTreeSet::from_iter(events.iter().map(|one| one.shared_id()));
        let region = events.last().map(|event| event.region()).unwrap_or_default();
        let mut steps = Vec::new();
        for change in trace.changes.iter().filter(|one| !replayed.contains(one.event_id.as_str())) {
            let reason = match decisions::of_operation(&change.operation) {
                Some(decisions::Decision::Harmless) => continue,
                Some(_) => "The trail has too many later changes to tell what is left of this one.",
                None => "This release knows no way back from this operation.",
            };
            steps.push(Step {
                event_id: change.event_id.clone(),
                operation: change.operation.clone(),
                region: region.to_owned(),
                account: String::new(),
                commands: Vec::new(),
                reason: Some(reason.to_owned()),
                notes: Vec::new(),
                check: Check::NotChecked,
            });
        }
        steps
    }
}

fn is_same(setting: &Setting, one: Option<&Value>, other: Option<&Value>) -> bool {
    if setting.is_document() { documents::is_same(one, other) } else { one == other }
}

/// Returns `None` if nothing is left of the intruder's change.
fn remedy(setting: &Setting, case: Case<'_>) -> Option<Remedy> {
    let entry = case.entry;
    let is_unchanged = is_same(setting, entry.present.as_ref(), entry.wanted.as_ref());
    if matches!(setting, Setting::Key(key, _) if case.present.lacks_key(key))
        && setting.owner().as_ref() != Some(setting)
    {
        return None;
    }
    let remedy = match setting {
        _ if is_unchanged && entry.is_known => return None,
        _ if is_unchanged => return Some(Remedy::none(NO_EARLIER_VALUE)),
        Setting::Credential(_) | Setting::Switch(..) if !entry.is_known => {
            return Some(Remedy::none(NO_EARLIER_VALUE));
        }
        Setting::Key(key, part) => keys::of_key(key, part, case),
        Setting::Alias { name, .. } => keys::of_alias(name, case),
        Setting::Iam(entity, part) => iam::of_entity(entity, part, case),
        Setting::Credential(id) => others::of_credential(id, case),
        Setting::Enrolment { account, fingerprint } => {
            others::of_enrolment(account, fingerprint, case)
        }
        Setting::RevokedPerson { account, issuer, subject } => {
            others::of_person(setting, account, issuer, subject, case)
        }
        Setting::Switch(switch, name) => others::of_switch(*switch, name, case),
    }?;
    if remedy.commands.is_empty() {
        return Some(remedy);
    }
    let is_switch = matches!(setting, Setting::RevokedPerson { .. } | Setting::Switch(..));
    let restores_value = entry.is_known && (entry.wanted.is_some() || is_switch);
    let unknown = match setting {
        Setting::Key(_, KeyPart::State) => {
            "The trail lacks the earlier value. Leave this out if the key should stay disabled."
        }
        _ => {
            "The trail lacks the earlier value. This only removes the access that the change may \
             have given, so check that others keep theirs."
        }
    };
    let edited = "Somebody else has edited this policy since. This keeps that edit.";
    let doubtful = "A credential that was revoked since has set an earlier value. If that was the \
                    intruder too, trace that credential first.";
    let gap = "The trail has gaps, in which somebody may have set a newer value than this one.";
    Some(
        remedy
            .note_if(!entry.is_known, unknown)
            .note_if(entry.was_edited, edited)
            .note_if(entry.is_doubtful, doubtful)
            .note_if(restores_value && !case.findings.history.is_whole, gap),
    )
}
