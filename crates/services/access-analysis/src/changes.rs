//! Compares two versions of a key: which requests are allowed by only one of them.

use std::sync::Arc;

use keystead_kms::actions::key_action;
use keystead_policy::symbolic::{Failure, Formula};
use keystead_policy::{Action, NamedPrincipal};
use keystead_review_api::{AccessChange, Difference};
use keystead_state_machine::{Key, View};

use crate::actor::Actor;
use crate::analysis::{Analysis, group};
use crate::call::{Call, Given, Target};
use crate::key_actions::{actions_of, actions_with_any_alias, typical};
use crate::requests::{Requests, Supposing};
use crate::world::World;

const REQUEST_ALIAS: &str = "kms:requestalias";

/// A key, and the state that has its aliases and grants.
#[derive(Clone, Copy)]
pub struct KeyVersion<'a> {
    pub view: &'a View,
    pub key: &'a Arc<Key>,
}

/// What one version allows to one actor.
#[derive(Clone, Copy)]
struct Side<'a> {
    version: KeyVersion<'a>,
    requests: Requests<'a>,
    allowed: &'a Formula,
}

impl Analysis<'_> {
    /// Returns what an actor gains and loses, and what only the federated users of a user do.
    pub fn changes(&self, actor: &Actor, versions: [KeyVersion<'_>; 2]) -> Vec<AccessChange> {
        let mut changes = self.own_changes(actor, versions);
        let is_known = |new: &AccessChange, action| {
            changes.iter().filter(|own| own.actions.contains(action)).any(|own| {
                own.gain.is_some() >= new.gain.is_some() && own.loss.is_some() >= new.loss.is_some()
            })
        };
        let federated = self.federated_users_of(actor).map(|it| self.own_changes(&it, versions));
        let more = federated
            .iter()
            .flatten()
            .filter(|new| !new.actions.iter().all(|it| is_known(new, it)));
        let more =
            more.map(|new| AccessChange { assumed_by: vec![actor.name.clone()], ..new.clone() });
        let more = Vec::from_iter(more);
        changes.extend(more);
        changes
    }

    /// Whether an actor's hidden policies may tell the versions apart, by a tag or an alias.
    pub fn may_change_unseen(&self, actor: &Actor, [old, new]: [KeyVersion<'_>; 2]) -> bool {
        let id = old.key.id;
        actor.is_hidden
            && (old.key.tags != new.key.tags
                || old.view.aliases_of_key(id).ne(new.view.aliases_of_key(id)))
            && !self.rights(actor, old.key, None, Given::NOTHING).is_empty()
    }

    /// Compares two key policies alone. Returns `false` only with a proof that the new one allows no
    /// more, whatever principals, identity policies, tags and aliases there will be.
    pub fn may_allow_more_later(&self, old: &Arc<Key>, new: &Arc<Key>) -> bool {
        let hiding_all = World {
            only_account: Some(
                self.world.unused_account(|id| new.policy.text.contains(&id.to_string())),
            ),
            ..self.world
        };
        let (owner, actions) =
            ([NamedPrincipal::Account(old.account)], actions_with_any_alias(old));
        let actors =
            hiding_all.named_actors(&[&old.policy.document, &new.policy.document], owner.iter());
        actors.iter().any(|actor| {
            let [old, new] = [old, new].map(|key| {
                let requests = Requests::new(hiding_all, actor, Target::Key(key));
                Requests { grants: Some(&[]), ..requests.supposing(Supposing::AnyFuture) }
            });
            let pairs = new.formulas(&actions).into_iter().zip(old.formulas(&actions));
            let gains = group(&actions, pairs.map(|(new, old)| new & !old));
            gains
                .iter()
                .any(|(gain, actions)| new.may_satisfy(typical(new.target.key(), actions), gain))
        })
    }

    fn own_changes(&self, actor: &Actor, versions: [KeyVersion<'_>; 2]) -> Vec<AccessChange> {
        let [old, new] = versions.map(|KeyVersion { view, key }| actions_of(view, key));
        let actions = std::cmp::max_by_key(old, new, Vec::len);
        let requests = versions.map(|KeyVersion { view, key }| {
            let requests = Requests::new(World { view, ..self.world }, actor, Target::Key(key));
            requests.supposing(Supposing::AnyHiddenPolicies)
        });
        let [before, after] = requests.map(|requests| requests.formulas(&actions));
        let groups = group(&actions, before.into_iter().zip(after).map(<[_; 2]>::from));
        let changes = groups.iter().filter_map(|(formulas, actions)| {
            let side = |at: usize| Side {
                version: versions[at],
                requests: requests[at],
                allowed: &formulas[at],
            };
            self.change([side(0), side(1)], actions)
        });
        changes.collect()
    }

    fn change(&self, [old, new]: [Side<'_>; 2], actions: &[Action]) -> Option<AccessChange> {
        if old.allowed == new.allowed && !old.allowed.keys().contains_key(REQUEST_ALIAS) {
            return None;
        }
        let (action, actor) = (typical(old.requests.target.key(), actions), old.requests.actor);
        let (gain, loss) = (self.only_in(new, old, action), self.only_in(old, new, action));
        gain.as_ref().or(loss.as_ref())?;
        let [before, after] = [old, new].map(|side| {
            let requests = side.requests.supposing(Supposing::Nothing);
            let formula = requests.formula(action);
            requests.conditions(action, &formula, &self.possible_sessions(actor, &formula))
        });
        Some(AccessChange {
            principal: actor.name.clone(),
            kind: actor.kind,
            created: actor.created,
            actions: actions.iter().map(|action| action.to_string()).collect(),
            before,
            after,
            gain,
            loss,
            ..AccessChange::default()
        })
    }

    /// Looks for a request that `one` allows and `other` does not. If it names the key by an alias
    /// that `other` lacks, `other` decides as if it had the key's ARN.
    fn only_in(&self, one: Side<'_>, other: Side<'_>, action: Action) -> Option<Difference> {
        let aliases =
            |KeyVersion { view, key }| view.aliases_of_key(key.id).map(|name| name.as_str());
        let has_alias = key_action(action).is_some_and(|action| action.accepts_alias);
        let is_missing = |name: &&str| has_alias && aliases(other.version).all(|it| it != *name);
        let missing = Vec::from_iter(aliases(one.version).filter(is_missing));
        let by_missing = Formula::equals("kms:RequestAlias", &missing);
        let mut denied = !other.allowed.clone();
        if !missing.is_empty() {
            denied = (!by_missing.clone() & denied.clone())
                | (by_missing & denied.given(REQUEST_ALIAS, &[]));
        }
        let formula = one.allowed.clone() & denied;
        let formula = formula.clone() & self.possible_sessions(one.requests.actor, &formula);
        let allows = |side: Side<'_>, call: &Call| {
            call.is_allowed(side.requests.world, side.requests.target, action)
        };
        let differs = |call: &Call| {
            let mut by_arn = call.clone();
            by_arn.values.conditions.retain(|(key, values)| {
                !key.eq_ignore_ascii_case(REQUEST_ALIAS) || !missing.contains(&&*values.concat())
            });
            allows(one, call) && !allows(other, &by_arn)
        };
        match one.requests.example(action, &formula, &differs) {
            Err(Failure::Impossible) => None,
            found => Some(Difference { example: found.ok() }),
        }
    }
}
