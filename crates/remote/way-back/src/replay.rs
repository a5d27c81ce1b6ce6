//! Replays the history, and follows the credentials of those whom the intruder has let in.

use std::collections::BTreeSet;

use anyhow::Result;
use keystead_audit_api::Search;
use keystead_audit_api::client::{Trace, Transport};

use crate::admission;
use crate::decisions::{self, Decision};
use crate::effects;
use crate::event::{Event, region_of, text};
use crate::history::{History, MAX_RECORDS, ROLLBACKS};
use crate::ledger::{Entry, Ledger};
use crate::revoked_authors::RevokedAuthors;
use crate::rights::Rights;
use crate::setting::{KeyPart, Setting};
use crate::statements::Compiled;

/// How often the replay is repeated because somebody who was let in has let in others.
const MAX_ROUNDS: usize = 20;

/// What the trail says about the effects of an intruder's changes.
#[derive(Default)]
pub struct Findings {
    pub(crate) history: History,
    pub(crate) ledger: Ledger,
    /// The places of the changes that no command undoes, with the reasons.
    pub(crate) without_command: Vec<(usize, &'static str)>,
    /// The ids of all credentials in the trace.
    pub(crate) leaked: BTreeSet<String>,
    /// The ids of the credentials that no step may end.
    pub(crate) spared: BTreeSet<String>,
    /// The places of the calls of others that needed the intruder's changes.
    admitted: Vec<usize>,
    /// Those who made calls with rights that the intruder had changed, but may not have needed that.
    doubtful_callers: BTreeSet<String>,
}

/// Adds to `trace` the credentials that the intruder's changes have given to others, and their calls.
pub async fn investigate(
    trail: &mut impl Transport,
    trace: &mut Trace,
    period: &Search,
) -> Result<Findings> {
    let Some(first_change) = trace.changes.first() else { return Ok(Findings::default()) };
    let history = History::read(trail, first_change.time).await?;
    if history.lacks_sessions {
        trace.coverage.add_failure(format!(
            "only {MAX_RECORDS} sessions since their first change were checked; choose a later start"
        ));
    }
    let mut findings = Findings { history, ..Findings::default() };
    // What they were given may be in use after the end of the period.
    let until_now = Search { until: None, ..period.clone() };
    for round in 1.. {
        findings.replay(trace);
        let known = trace.credentials.len();
        for event in findings.admitted.iter().map(|place| &findings.history.events[*place]) {
            if event.made_credential().is_some_and(|id| !trace.credentials.contains_key(id)) {
                trace.add_admitted(&event.to_line())?;
            }
        }
        if trace.credentials.len() == known {
            break;
        }
        if round == MAX_ROUNDS {
            trace.coverage.add_failure(format!(
                "those who were let in have let in others {MAX_ROUNDS} times; trace the newest \
                 credentials too"
            ));
            break;
        }
        trace.follow_credentials(trail, &until_now).await?;
    }
    trace.notes.extend(findings.notes());
    Ok(findings)
}

impl Findings {
    fn replay(&mut self, trace: &Trace) {
        *self = Self { history: std::mem::take(&mut self.history), ..Self::default() };
        let traced =
            BTreeSet::from_iter(trace.changes.iter().map(|change| change.event_id.as_str()));
        self.leaked = trace.credentials.keys().cloned().collect();
        self.spared.clone_from(&trace.spared);
        let revoked = RevokedAuthors::new(&self.history.events, &traced, &self.leaked);
        let mut has_begun = false;
        let mut compiled = Compiled::default();
        for (place, event) in self.history.events.iter().enumerate() {
            let is_rollback = ROLLBACKS.contains(&event.operation());
            if is_rollback {
                self.ledger.entries.values_mut().for_each(Entry::lose_repair);
            }
            // After each of these, somebody may be revoked without a record.
            if is_rollback || event.operation() == "RepeatRevocations" || !self.history.is_whole {
                self.ledger.admitted_people.clear();
            }
            self.ledger.admitted_people.extend(event.signed_in_person());
            let signer = text(&event.identity()["accessKeyId"]);
            let made = event.made_credential().and_then(|id| trace.credentials.get(id));
            let is_traced_session = event.is_session()
                && (trace.credentials.contains_key(signer)
                    || made.is_some_and(|session| !session.parent.is_empty()));
            if is_traced_session {
                continue;
            }
            let is_traced = traced.contains(event.shared_id());
            has_begun |= is_traced;
            let rights = match has_begun && !is_traced {
                true => {
                    admission::rights_of(event, &self.ledger, &self.history.events, &mut compiled)
                }
                false => Rights::Own,
            };
            match rights {
                Rights::OfIntruder => self.admitted.push(place),
                Rights::Changed => _ = self.doubtful_callers.insert(caller_of(event)),
                Rights::Own => {}
            }
            let is_intruder = is_traced || rights == Rights::OfIntruder;
            self.ledger.begin_change(place, is_intruder, revoked.include(event, place));
            match decisions::of_operation(event.operation()) {
                Some(Decision::Writes(write)) => write(event, &mut self.ledger),
                Some(Decision::NoCommand(reason)) if is_intruder => {
                    self.without_command.push((place, reason));
                }
                _ if is_intruder && event.is_session() => {
                    effects::credentials::create(event, &mut self.ledger);
                }
                _ => {}
            }
        }
    }

    fn notes(&self) -> Vec<String> {
        let admitted = self.admitted.iter().map(|place| caller_of(&self.history.events[*place]));
        let admitted = BTreeSet::from_iter(admitted).into_iter().map(|caller| {
            format!(
                "Their changes have let in {caller}. What that caller did with this access counts \
                 as theirs, and only the way back revokes the credentials that it got. The \
                 caller's own credentials are not revoked."
            )
        });
        let doubtful = self.doubtful_callers.iter().map(|caller| {
            format!(
                "{caller} has made changes or sessions with rights that they had changed. Those \
                 stay, so check them with `keystead audit search --principal`."
            )
        });
        let is_repaired = |entry: &Entry| entry.harm.is_some() && !entry.differs();
        let may_hide_restore = !self.history.is_reliable
            && !self.history.is_rolled_back
            && self.ledger.entries.values().any(is_repaired);
        let restore = may_hide_restore.then(|| {
            "The trail has gaps, in which a restore may have brought back changes that were undone. \
             That was checked only for the keys, users, groups and roles that you may read."
                .to_owned()
        });
        admitted.chain(doubtful).chain(restore).collect()
    }

    /// Returns the settings that the intruder has ever changed.
    fn changed_settings(&self) -> impl Iterator<Item = &Setting> {
        let entries = self.ledger.entries.iter();
        let changed = entries.filter(|(_, entry)| entry.is_of_intruder() || entry.harm.is_some());
        changed.map(|(setting, _)| setting)
    }

    /// Returns the ARNs of the keys whose present state is needed.
    pub fn keys(&self) -> BTreeSet<&str> {
        let mut keys = BTreeSet::new();
        for setting in self.changed_settings() {
            match setting {
                Setting::Key(key, _) => _ = keys.insert(key.as_str()),
                Setting::Alias { .. } => {
                    let entry = &self.ledger.entries[setting];
                    let harm = entry.harm.as_ref().and_then(|(_, target)| target.as_ref());
                    let targets = [entry.present.as_ref(), entry.wanted.as_ref(), harm];
                    keys.extend(targets.into_iter().flatten().map(text));
                }
                _ => {}
            }
        }
        keys
    }

    /// Whether the present state of this account's users, groups and roles is needed.
    pub fn concerns_iam_of(&self, account: &str) -> bool {
        self.changed_settings()
            .any(|setting| matches!(setting, Setting::Iam(entity, _) if entity.account == account))
    }

    pub fn concerns_iam(&self) -> bool {
        self.changed_settings().any(|setting| matches!(setting, Setting::Iam(..)))
    }

    /// Returns the Regions to which the intruder has replicated keys.
    pub fn replica_regions(&self) -> BTreeSet<&str> {
        let replicas = self.changed_settings().filter_map(|setting| match setting {
            Setting::Key(key, KeyPart::Existence)
                if *self.ledger.present(setting)? == "Replica" =>
            {
                Some(region_of(key))
            }
            _ => None,
        });
        replicas.collect()
    }
}

fn caller_of(event: &Event) -> String {
    let identity = event.identity();
    let name =
        [&identity["arn"], &identity["principalId"]].into_iter().find(|name| name.is_string());
    name.map_or("an unknown caller", text).to_owned()
}
