//! The health of a whole cluster, made of the answers of its members.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use keystead_types::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::condition::{Scope, Severity};
use crate::finding::Finding;
use crate::list::Condition;

/// A node refuses a request whose signature differs from its clock by more than this.
const MAX_CLOCK_SPREAD_MS: u64 = 5 * 60 * 1000;

const BROKEN_LINK_ADVICE: &str = "Check the firewall, the routes and DNS between these two machines, \
    and compare their clocks. Each member must reach every other at its cluster.advertise. Restart \
    no member meanwhile.";

/// The states of a monitoring plugin, with its exit codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

impl Status {
    pub fn label(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Warning => "WARNING",
            Self::Critical => "CRITICAL",
            Self::Unknown => "UNKNOWN",
        }
    }
}

/// A member whose findings an answer lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NotAsked {
    pub member: String,
    pub reason: String,
}

/// The health of one member, or of all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Answer {
    pub findings: Vec<Finding>,
    /// The members that have answered.
    pub asked: Vec<String>,
    pub not_asked: Vec<NotAsked>,
    /// The members that have not ended the restart check for which the question has asked.
    #[serde(default)]
    pub checking: Vec<String>,
    /// The members that have answered the last calls of those who were asked.
    #[serde(default)]
    pub reached: Vec<String>,
    /// The wall clock of each member when it answered, in milliseconds since 1970.
    #[serde(default)]
    pub clocks: BTreeMap<String, u64>,
}

impl Answer {
    /// Stands for the answer of a member that has given none.
    pub fn missing(member: impl Into<String>, reason: impl Into<String>) -> Self {
        let not_asked = vec![NotAsked { member: member.into(), reason: reason.into() }];
        Self { not_asked, ..Self::default() }
    }

    /// Joins the answers of members. The result has each finding once, the gravest first.
    pub fn merge(answers: impl IntoIterator<Item = Self>) -> Self {
        let mut answers = Vec::from_iter(answers);
        doubt_expiries_of_fast_clocks(&mut answers);
        let mut all = Self::default();
        let mut groups = BTreeMap::<_, Vec<Finding>>::new();
        for answer in answers {
            all.asked.extend(answer.asked);
            all.not_asked.extend(answer.not_asked);
            all.checking.extend(answer.checking);
            all.reached.extend(answer.reached);
            all.clocks.extend(answer.clocks);
            for finding in answer.findings {
                groups.entry(finding.identity()).or_default().push(finding);
            }
        }
        for group in groups.into_values() {
            let is_unanimous = group.len() >= all.asked.len();
            let best = group.into_iter().max_by_key(|one| (one.severity, one.commands.len()));
            all.findings
                .extend(best.filter(|one| is_unanimous || one.scope() != Scope::AllMembers));
        }
        all.explain_broken_links();
        all.compare_clocks();
        all.findings.sort_by_key(|one| (Reverse(one.severity), one.known_condition()));
        all.asked.sort();
        all
    }

    /// A member that one member misses and another reaches needs no start.
    fn explain_broken_links(&mut self) {
        for finding in &mut self.findings {
            let is_reached =
                finding.member.as_ref().is_some_and(|name| self.reached.contains(name));
            if finding.is(Condition::MemberUnreachable) && is_reached {
                finding.cause.push_str(" It runs, and answers another member.");
                BROKEN_LINK_ADVICE.clone_into(&mut finding.next);
                finding.commands.clear();
            }
        }
    }

    /// The leader reports a smaller offset too, but only once that has lasted, and only of a voter.
    fn compare_clocks(&mut self) {
        let times = || self.clocks.values();
        let spread = times().max().zip(times().min()).map(|(latest, earliest)| latest - earliest);
        if spread.is_none_or(|spread| spread <= MAX_CLOCK_SPREAD_MS) {
            return;
        }
        let describe = |(member, time): (&String, &u64)| format!("{member} {}", UnixMillis(*time));
        let listed = Vec::from_iter(self.clocks.iter().map(describe)).join(", ");
        let cause = format!(
            "The clocks of the members differ so much that some refuse their clients: {listed}."
        );
        let next = "Repair the time synchronisation of the member whose clock is wrong.";
        self.findings.retain(|finding| !finding.is(Condition::ClockOffset));
        self.findings.push(Finding::new(Condition::ClockOffset, cause, next));
    }

    /// Returns the findings that are more than advice.
    pub fn problems(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|one| one.severity > Severity::Advice)
    }

    /// A known problem counts for more than a missing answer.
    pub fn status(&self) -> Status {
        match self.problems().map(|one| one.severity).max() {
            Some(Severity::Critical) => Status::Critical,
            Some(_) => Status::Warning,
            None if self.not_asked.is_empty() => Status::Ok,
            None => Status::Unknown,
        }
    }

    /// Names the problems and the missing members in one line.
    pub fn summary(&self) -> String {
        let mut parts = Vec::from_iter(self.problems().map(Finding::title));
        parts.dedup();
        parts.extend(self.not_asked.iter().map(|one| format!("could not ask {}", one.member)));
        if parts.is_empty() { "no member knows of a fault".to_owned() } else { parts.join(", ") }
    }

    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!({
            "Status": self.status().label(),
            "Findings": self.findings,
            "Asked": self.asked,
            "NotAsked": self.not_asked,
        })
    }

    /// Encodes the answer for other members and for commands. It adds the fields that `--json` omits.
    pub fn encode(&self) -> Vec<u8> {
        let mut json = self.to_json();
        for (field, members) in [("Checking", &self.checking), ("Reached", &self.reached)] {
            if !members.is_empty() {
                json[field] = members.clone().into();
            }
        }
        json["Clocks"] = serde_json::json!(self.clocks);
        json.to_string().into_bytes()
    }

    /// Returns `None` for anything else, such as the empty field of a node before 0.6.0.
    pub fn decode(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }
}

/// A member whose clock is ahead may report a valid certificate or key as expired. This function
/// drops such a finding if a member with a correct clock reports it too. Otherwise it tells the
/// operator to correct the clocks first, and removes the finding's commands.
fn doubt_expiries_of_fast_clocks(answers: &mut [Answer]) {
    let mut times = Vec::from_iter(answers.iter().flat_map(|answer| answer.clocks.values()));
    times.sort();
    // With an even number of clocks, this takes the lower median.
    let Some(&&median) = times.get(times.len().saturating_sub(1) / 2) else { return };
    let is_ahead = |time: &u64| time.saturating_sub(median) > MAX_CLOCK_SPREAD_MS;
    let (fast, others): (Vec<_>, Vec<_>) =
        answers.iter_mut().partition(|answer| answer.clocks.values().any(is_ahead));
    let confirmed = others.iter().flat_map(|answer| &answer.findings).map(Finding::identity);
    let confirmed = BTreeSet::from_iter(confirmed);
    for answer in fast {
        let member = answer.asked.join(", ");
        answer
            .findings
            .retain(|finding| !finding.is_expiry() || !confirmed.contains(&finding.identity()));
        for finding in answer.findings.iter_mut().filter(|finding| finding.is_expiry()) {
            finding.next = format!(
                "First correct the clocks, because {member} has found this with a clock that is \
                 ahead of the others. If the finding stays, go on as follows. {}",
                finding.next
            );
            finding.commands.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Place;

    fn of(member: &str, conditions: &[Condition]) -> Answer {
        let findings = conditions.iter().map(|one| Finding::of(*one).found_by(member)).collect();
        Answer { findings, asked: vec![member.to_owned()], ..Answer::default() }
    }

    #[test]
    fn what_members_share_comes_once_and_the_gravest_first() {
        let both = [Condition::KeyMaterialExpires, Condition::DiskFull];
        let all = Answer::merge([of("b", &both), of("a", &both), Answer::missing("c", "down")]);
        let expected = "DiskFull on a, DiskFull on b, KeyMaterialExpires, could not ask c";
        assert_eq!((all.status(), all.summary().as_str()), (Status::Critical, expected));
    }

    #[test]
    fn one_member_with_an_archive_is_enough() {
        let lacking = |member| of(member, &[Condition::NoArchive]);
        assert!(Answer::merge([lacking("a"), of("b", &[])]).findings.is_empty());
        let all = Answer::merge([lacking("a"), lacking("b")]);
        assert_eq!((all.findings.len(), all.status()), (1, Status::Ok));
    }

    #[test]
    fn a_member_that_another_reaches_needs_a_link_and_no_start() {
        let mut missing = of("a", &[]);
        missing.findings.push(Finding::of(Condition::MemberUnreachable).with_member("b"));
        let next = |reached: &str| {
            let third = Answer { reached: vec![reached.to_owned()], ..of("c", &[]) };
            let third = Answer::decode(&third.encode()).unwrap();
            Answer::merge([missing.clone(), third]).findings.remove(0).next
        };
        assert_eq!(next("b"), BROKEN_LINK_ADVICE);
        assert_eq!(next("a"), Condition::MemberUnreachable.next_step());
    }

    #[test]
    fn a_clock_that_refuses_clients_counts_at_once() {
        let at = |member: &str, time| Answer {
            clocks: BTreeMap::from([(member.to_owned(), time)]),
            ..of(member, &[])
        };
        assert_eq!(Answer::merge([at("a", 0), at("b", 4000)]).status(), Status::Ok);
        let late = Answer::decode(&at("b", 3_600_000).encode()).unwrap();
        let all = Answer::merge([at("a", 0), late]);
        assert_eq!(all.summary(), "ClockOffset");
        assert!(all.findings[0].cause.contains("b 1970-01-01T01:00:00"), "{all:?}");
    }

    /// Merges the answers of members that all report the condition. `days` sets each member's clock.
    fn found_on_days(condition: Condition, days: &[u64]) -> Vec<Finding> {
        let answer = |(member, day): (&str, &u64)| {
            let now = UnixMillis(day * UnixMillis::DAY_MS);
            let finding = Finding::new(condition, "It ends.", "Replace it.")
                .with_deadline(UnixMillis(30 * UnixMillis::DAY_MS), now)
                .with_command(Place::Kit, "replace");
            Answer {
                findings: vec![finding.found_by(member)],
                clocks: BTreeMap::from([(member.to_owned(), now.0)]),
                ..of(member, &[])
            }
        };
        let mut all = Answer::merge(["a", "b", "c"].into_iter().zip(days).map(answer));
        all.findings.retain(|finding| finding.is(condition));
        all.findings
    }

    #[test]
    fn a_fast_clock_is_corrected_before_its_expiries_are_acted_on() {
        let doubted_members = |condition, days: &[u64]| {
            let doubted = found_on_days(condition, days).into_iter().filter(|finding| {
                finding.next.starts_with("First correct the clocks")
                    && finding.next.ends_with("Replace it.")
                    && finding.commands.is_empty()
            });
            Vec::from_iter(doubted.filter_map(|finding| finding.member))
        };
        assert_eq!(doubted_members(Condition::CaExpires, &[1, 41, 1]), ["b"]);
        assert_eq!(doubted_members(Condition::CaExpires, &[41, 1]), ["a"]);
        assert!(doubted_members(Condition::CaExpires, &[41, 1, 41]).is_empty());
        assert!(doubted_members(Condition::CaExpires, &[41]).is_empty());
        assert!(doubted_members(Condition::DiskFillsUp, &[1, 41, 1]).is_empty());
    }

    #[test]
    fn a_fast_clock_does_not_change_an_expiry_that_other_members_report() {
        let [finding] = found_on_days(Condition::KitCaExpires, &[1, 41, 1]).try_into().unwrap();
        assert_eq!((finding.severity, finding.commands.len()), (Severity::Warning, 1));
    }

    #[test]
    fn a_partial_answer_is_never_ok() {
        let all = Answer::merge([of("a", &[]), Answer::missing("b", "down")]);
        assert_eq!(all.status(), Status::Unknown);
    }

    #[test]
    fn a_condition_of_a_later_release_is_passed_on() {
        let mut newer = of("a", &[Condition::DiskLow]);
        newer.findings[0].condition = "New".to_owned();
        let all = Answer::merge(Answer::decode(&newer.encode()));
        assert_eq!((all.status(), all.summary().as_str()), (Status::Warning, "New on a"));
    }
}
