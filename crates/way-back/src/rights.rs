//! Decides whether a user or a role could make a call only with rights from the intruder.

use keystead_policy::matches_resource;
use serde_json::Value;

use crate::documents::{clauses, covers_action, is_allow};
use crate::event::{items, text};
use crate::ledger::{Entry, Ledger};
use crate::setting::{Entity, IamPart, Kind, Setting};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Version {
    Present,
    Wanted,
}

impl Version {
    fn of(self, entry: &Entry) -> Option<&Value> {
        match self {
            Self::Present => entry.present.as_ref(),
            Self::Wanted => entry.wanted.as_ref(),
        }
    }
}

/// The policies of a user or a role, with those of its groups.
#[derive(Default)]
struct Policies<'a> {
    documents: Vec<&'a Value>,
    boundary: Option<&'a Value>,
    /// Whether it may have further policies: those of AWS, or those from before the trail.
    is_incomplete: bool,
    /// Whether the intruder has changed any of this.
    is_changed: bool,
}

impl<'a> Policies<'a> {
    fn of(ledger: &'a Ledger, entity: &Entity, version: Version) -> Self {
        let mut policies = Self::default();
        policies.add(ledger, entity, version);
        policies
    }

    fn add(&mut self, ledger: &'a Ledger, entity: &Entity, version: Version) {
        let existence = entity.part(IamPart::Existence);
        self.is_incomplete |= !ledger.has_creation_of(&existence);
        for (setting, entry) in ledger.settings_of(&existence) {
            let Setting::Iam(_, part) = setting else { continue };
            match (part, version.of(entry)) {
                (IamPart::InlinePolicy(_) | IamPart::Document, Some(document)) => {
                    self.is_incomplete |= !document.is_object();
                    self.documents.push(document);
                }
                (IamPart::AttachedPolicy(other) | IamPart::Group(other), Some(_)) => {
                    self.add(ledger, other, version);
                }
                (IamPart::Boundary, Some(arn)) => {
                    let document =
                        ledger.entity_by_arn(Kind::Policy, text(arn)).part(IamPart::Document);
                    let entry = ledger.entries.get(&document);
                    self.is_changed |= entry.is_some_and(Entry::differs);
                    self.boundary = entry.and_then(|entry| version.of(entry));
                }
                (
                    IamPart::InlinePolicy(_)
                    | IamPart::AttachedPolicy(_)
                    | IamPart::Group(_)
                    | IamPart::Boundary
                    | IamPart::Tag(_),
                    _,
                ) => {}
                _ => continue,
            }
            self.is_changed |= entry.differs();
        }
    }

    /// Returns `false` only if the call is certain to be denied. Without a `resource`, any counts.
    fn may_allow(&self, action: &str, resource: Option<&str>) -> bool {
        let covers_resource = |clause: &Value| {
            let matches = |pattern: &str| {
                pattern.contains("${") || resource.is_none_or(|arn| matches_resource(pattern, arn))
            };
            let patterns = items(&clause["Resource"]);
            patterns.is_empty() || patterns.iter().map(text).any(matches)
        };
        let allows = |document: &Value| {
            clauses(Some(document)).values().any(|clause| {
                is_allow(clause) && covers_action(clause, action) && covers_resource(clause)
            })
        };
        let denies = |document: &Value| {
            clauses(Some(document)).values().any(|clause| {
                let is_always = clause["Condition"].is_null() && clause["Resource"] == "*";
                !is_allow(clause) && is_always && covers_action(clause, action)
            })
        };
        let mut all = self.documents.iter().copied().chain(self.boundary);
        (self.is_incomplete || self.documents.iter().copied().any(allows))
            && self.boundary.is_none_or(|boundary| !boundary.is_object() || allows(boundary))
            && !all.any(denies)
    }
}

#[derive(PartialEq, Eq)]
pub(crate) enum Rights {
    Own,
    /// The intruder has changed the caller's rights, but the caller may not have needed that.
    Changed,
    OfIntruder,
}

/// `action` is `None` if the operation is no action of its own. A caller whom the intruder has named
/// in the policy of the resource needs no policy of its own.
pub(crate) fn used_by(
    ledger: &Ledger,
    caller: &Entity,
    action: Option<&str>,
    resource: Option<&str>,
    is_named_by_intruder: bool,
) -> Rights {
    let present = Policies::of(ledger, caller, Version::Present);
    if !present.is_changed && !is_named_by_intruder {
        return Rights::Own;
    }
    let wanted = Policies::of(ledger, caller, Version::Wanted);
    let is_gained = |action: &str| {
        let is_allowed = is_named_by_intruder || present.may_allow(action, resource);
        is_allowed && !wanted.may_allow(action, resource)
    };
    if action.is_some_and(is_gained) { Rights::OfIntruder } else { Rights::Changed }
}
