//! What one actor may do with one key.

use std::sync::Arc;

use keystead_policy::Action;
use keystead_policy::symbolic::{Failure, Formula};
use keystead_review_api::{AssumedAccess, Right, RolePath};
use keystead_state_machine::Key;

use crate::actor::Actor;
use crate::analysis::{Analysis, group};
use crate::call::{Call, Given, Target};
use crate::key_actions::{actions_of, typical, uses_of};
use crate::requests::{Permission, Requests};
use crate::roles::Reached;

impl Analysis<'_> {
    /// Returns the rights to one action, or else to all that the key supports.
    pub fn rights(
        &self,
        actor: &Actor,
        key: &Arc<Key>,
        action: Option<Action>,
        given: &Given,
    ) -> Vec<Right> {
        let requests = Requests { given, ..Requests::new(self.world, actor, Target::Key(key)) };
        self.rights_to(
            requests,
            &action.map_or_else(|| actions_of(self.world.view, key), |action| vec![action]),
        )
    }

    /// Returns the rights to the cryptographic operations of a key.
    pub fn rights_to_use(&self, actor: &Actor, key: &Arc<Key>) -> Vec<Right> {
        let uses = uses_of(key);
        let mut rights = self.rights_among(actor, key, &uses);
        let federated = self.federated_rights(actor, key, None, Given::NOTHING);
        for mut right in federated.into_iter().flat_map(|(_, rights)| rights) {
            right.actions.retain(|action| uses.iter().any(|used| used.name() == action));
            right.conditions.push("as a federated user".to_owned());
            rights.extend((!right.actions.is_empty()).then_some(right));
        }
        rights
    }

    pub(crate) fn rights_among(
        &self,
        actor: &Actor,
        key: &Arc<Key>,
        actions: &[Action],
    ) -> Vec<Right> {
        self.rights_to(Requests::new(self.world, actor, Target::Key(key)), actions)
    }

    /// Returns the federated users of a user, if they may do more than the user, and those rights.
    pub fn federated_rights(
        &self,
        user: &Actor,
        key: &Arc<Key>,
        action: Option<Action>,
        given: &Given,
    ) -> Option<(Actor, Vec<Right>)> {
        let sessions = self.federated_users_of(user)?;
        let own = Requests { given, ..Requests::new(self.world, user, Target::Key(key)) };
        let federated = Requests { actor: &sessions, ..own };
        let actions =
            action.map_or_else(|| actions_of(self.world.view, key), |action| vec![action]);
        let more = federated.formulas(&actions).into_iter().zip(own.formulas(&actions));
        let mut groups = group(&actions, more.map(|(federated, own)| federated & !own));
        groups.retain(|(more, actions)| {
            federated.may_satisfy(
                typical(own.target.key(), actions),
                &(more.clone() & self.possible_sessions(&sessions, more)),
            )
        });
        let mut actions = Vec::from_iter(groups.into_iter().flat_map(|(_, actions)| actions));
        actions.sort_unstable();
        let rights = self.rights_to(federated, &actions);
        (!rights.is_empty()).then_some((sessions, rights))
    }

    /// Returns what an actor may do as the roles that it reaches, and under other names.
    pub fn access_as_others(
        &self,
        actor: &Actor,
        roles: &[Reached],
        key: &Arc<Key>,
        action: Option<Action>,
        given: &Given,
    ) -> Vec<AssumedAccess> {
        let access = |other: Actor, path: &RolePath| AssumedAccess {
            rights: self.rights(&other, key, action, given),
            escalations: self.escalations(&other, key, action),
            principal: other.name,
            path: path.clone(),
        };
        let own_sessions = self.named_sessions(actor, key).into_iter();
        let mut found = Vec::from_iter(own_sessions.map(|it| access(it, &RolePath::default())));
        for Reached { role, path } in roles {
            let role = Actor::role(role);
            let sessions = self.named_sessions(&role, key);
            found.extend([role].into_iter().chain(sessions).map(|other| access(other, path)));
        }
        found.extend(self.federated_rights(actor, key, action, given).map(|(sessions, rights)| {
            AssumedAccess { principal: sessions.name, rights, ..AssumedAccess::default() }
        }));
        found.retain(|one| !one.rights.is_empty() || !one.escalations.is_empty());
        found
    }

    fn rights_to(&self, requests: Requests<'_>, actions: &[Action]) -> Vec<Right> {
        let groups = group(actions, requests.permissions(actions)).into_iter();
        let mut rights: Vec<_> = groups
            .filter_map(|(permission, actions)| self.right(requests, permission, &actions))
            .collect();
        rights.sort_by_cached_key(|right| (right.conditions.clone(), right.allowed_by.clone()));
        rights
    }

    fn right(
        &self,
        requests: Requests<'_>,
        permission: Permission,
        actions: &[Action],
    ) -> Option<Right> {
        let Permission { formula, allowed_by } = permission;
        if formula == Formula::NEVER {
            return None;
        }
        let names = actions.iter().map(|action| action.to_string()).collect();
        let right = Right { actions: names, allowed_by, ..Right::default() };
        if formula == Formula::ALWAYS {
            return Some(right);
        }
        let (action, possible) = (
            typical(requests.target.key(), actions),
            self.possible_sessions(requests.actor, &formula),
        );
        let conditions = requests.conditions(action, &formula, &possible)?;
        let is_allowed = |call: &Call| call.is_allowed(self.world, requests.target, action);
        let example = requests.example(action, &(formula & possible), &is_allowed);
        let is_undecided = example == Err(Failure::Undecided);
        let example = example.ok().filter(|_| !conditions.is_empty());
        Some(Right { conditions, is_undecided, example, ..right })
    }
}
