//! Decides whether the policies would have allowed a call without the intruder's changes.

use serde_json::Value;

use crate::event::text;
use crate::facts::Facts;
use crate::ledger::{Entry, Ledger, Version};
use crate::setting::{Entity, IamPart, Kind, Setting};
use crate::statements::{Answer, Compiled, Match, Policy};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rights {
    Own,
    /// The intruder has changed the caller's rights, but the caller may not have needed that.
    Changed,
    OfIntruder,
}

/// The key policy or the trust policy that decides on a call.
#[derive(Default)]
pub(crate) enum ResourcePolicy {
    #[default]
    NotNeeded,
    Unknown,
    Known(Policy),
}

/// The policies of a user or a role, with those of its groups.
#[derive(Default)]
pub(crate) struct OwnPolicies {
    policies: Vec<Policy>,
    boundary: Option<Policy>,
    /// Whether it may have further policies: those of AWS, or those from before the trail.
    is_incomplete: bool,
    /// Whether the intruder has changed any of this.
    pub is_changed: bool,
}

impl OwnPolicies {
    pub fn of(facts: &Facts, ledger: &Ledger, version: Version, compiled: &mut Compiled) -> Self {
        let mut own = Self::default();
        match &facts.entity {
            Some(entity) => own.add(entity, ledger, version, compiled),
            None => own.is_incomplete = facts.caller.account().is_some() && !facts.caller.is_root(),
        }
        own
    }

    fn add(&mut self, entity: &Entity, ledger: &Ledger, version: Version, compiled: &mut Compiled) {
        let existence = entity.part(IamPart::Existence);
        self.is_incomplete |= !ledger.has_creation_of(&existence);
        for (setting, entry) in ledger.settings_of(&existence) {
            let Setting::Iam(_, part) = setting else { continue };
            match (part, version.of(entry)) {
                (IamPart::InlinePolicy(_) | IamPart::Document, Some(document)) => {
                    let policy = compiled.policy(setting, version, document);
                    self.is_incomplete |= policy.is_none();
                    self.policies.extend(policy);
                }
                (IamPart::AttachedPolicy(other) | IamPart::Group(other), Some(_)) => {
                    self.add(other, ledger, version, compiled);
                }
                (IamPart::Boundary, Some(arn)) => {
                    let setting =
                        ledger.entity_by_arn(Kind::Policy, text(arn)).part(IamPart::Document);
                    let entry = ledger.entries.get(&setting);
                    self.is_changed |= entry.is_some_and(Entry::may_differ);
                    let document =
                        entry.and_then(|entry| version.of(entry)).unwrap_or(&Value::Null);
                    self.boundary = compiled.policy(&setting, version, document);
                }
                (
                    IamPart::InlinePolicy(_)
                    | IamPart::Document
                    | IamPart::AttachedPolicy(_)
                    | IamPart::Group(_)
                    | IamPart::Boundary
                    | IamPart::Tag(_),
                    _,
                ) => {}
                _ => continue,
            }
            self.is_changed |= entry.may_differ();
        }
    }
}

/// All that decides on a call, either with the intruder's changes or without them.
pub(crate) struct Situation {
    pub facts: Facts,
    pub own: OwnPolicies,
    pub resource: ResourcePolicy,
}

/// Returns whether one of the statements that pass `filter` has applied.
fn any_applies<'a>(matches: &[Match<'a>], filter: impl Fn(&Match<'a>) -> bool) -> Answer {
    let answers = matches.iter().filter(|one| filter(one)).map(|one| one.applies);
    answers.max().unwrap_or(Answer::No)
}

impl Situation {
    fn matches<'a>(&self, policies: &'a [Policy], action: &str) -> Vec<Match<'a>> {
        let statements = policies.iter().flat_map(|policy| policy.iter());
        statements.filter_map(|statement| statement.matching(&self.facts, action)).collect()
    }

    fn matches_of_resource(&self, action: &str) -> Vec<Match<'_>> {
        match &self.resource {
            ResourcePolicy::Known(policy) => self.matches(std::slice::from_ref(policy), action),
            ResourcePolicy::NotNeeded | ResourcePolicy::Unknown => Vec::new(),
        }
    }

    /// Leaves out session policies, which only take rights away and which no intruder can change.
    fn allows(&self, action: &str, of_resource: &[Match<'_>]) -> Answer {
        let own = self.matches(&self.own.policies, action);
        let boundary = self.matches(self.own.boundary.as_slice(), action);
        let unseen = if self.own.is_incomplete { Answer::Perhaps } else { Answer::No };
        let denials = [own.as_slice(), boundary.as_slice(), of_resource]
            .map(|all| any_applies(all, |one| !one.is_allow()));
        let is_denied = denials.into_iter().fold(unseen, Answer::max);

        let by_own = match self.facts.caller.is_root() {
            true => Answer::Yes,
            false => any_applies(&own, Match::is_allow).max(unseen),
        };
        let by_boundary = match self.own.boundary {
            Some(_) => any_applies(&boundary, Match::is_allow),
            None => Answer::Yes,
        };
        let by_resource = match self.resource {
            ResourcePolicy::NotNeeded => Answer::Yes,
            ResourcePolicy::Unknown => Answer::Perhaps,
            ResourcePolicy::Known(_) => any_applies(of_resource, Match::is_allow),
        };
        let by_both = by_resource.min(by_own).min(by_boundary);
        // A boundary does not limit a statement that names the very user or session.
        let by_resource_alone = any_applies(of_resource, |one| one.is_allow() && one.is_sufficient)
            .min(by_boundary.max(Answer::Perhaps));
        by_both.max(by_resource_alone).min(is_denied.negated())
    }
}

/// Returns whose rights a successful call has used for `action`. If the records cannot decide a
/// statement of the resource's policy that the intruder has got around, the answer is `if_undecided`.
pub(crate) fn used_for(
    action: &str,
    wanted: &Situation,
    present: &Situation,
    if_undecided: Rights,
) -> Rights {
    let before = wanted.matches_of_resource(action);
    let now = present.matches_of_resource(action);
    let is_allowed = wanted.allows(action, &before);
    if is_allowed == Answer::No {
        // If the present policies deny it too, then something has allowed it that the trail lacks.
        let is_explained = present.allows(action, &now) != Answer::No;
        return if is_explained { Rights::OfIntruder } else { Rights::Changed };
    }
    let is_named = any_applies(&before, |one| one.is_allow() && one.is_sufficient) == Answer::Yes;
    // A call may need further actions, for which the caller's own policies count.
    let at_least = match (wanted.own.is_changed || present.own.is_changed)
        && !(is_named && is_allowed == Answer::Yes)
    {
        true => Rights::Changed,
        false => Rights::Own,
    };
    if is_allowed == Answer::Yes {
        return at_least;
    }

    let is_unreadable =
        |situation: &Situation| matches!(situation.resource, ResourcePolicy::Unknown);
    let mut allows = now.iter().filter(|new| new.is_allow());
    let has_new_allow = allows.clone().any(|new| !before.iter().any(|old| old.covers(new)));
    let lacks_deny =
        before.iter().any(|old| !old.is_allow() && !now.iter().any(|new| new.covers(old)));
    if has_new_allow || lacks_deny {
        let can_decide =
            !is_unreadable(wanted) && !is_unreadable(present) && !present.facts.lacks_arn;
        return if can_decide { if_undecided } else { Rights::Changed };
    }
    let is_newly_named = allows.any(|new| {
        new.is_sufficient && !before.iter().any(|old| old.is_sufficient && old.covers(new))
    });
    let is_doubtful = is_newly_named
        || present.facts.is_changed
        || is_unreadable(wanted) != is_unreadable(present);
    if is_doubtful { Rights::Changed } else { at_least }
}
