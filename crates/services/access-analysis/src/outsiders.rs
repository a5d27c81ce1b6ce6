//! Finds who outside the account may use a key: directly, or through a role of the account.

use std::sync::Arc;

use keystead_policy::Action;
use keystead_policy::actions::{FurtherAccess, KeyAccess};
use keystead_review_api::{Outsider, PrincipalKind};
use keystead_state_machine::Key;

use crate::actor::Actor;
use crate::analysis::Analysis;
use crate::key_actions::actions_of;
use crate::world::OutOfTime;

/// A role that a principal of another account can assume.
pub struct OpenRole {
    role: Actor,
    outsiders: Vec<Outsider>,
}

impl Analysis<'_> {
    /// Returns the roles that other accounts can assume, also through other roles.
    pub fn open_roles(&self) -> Result<Vec<OpenRole>, OutOfTime> {
        let mut open = Vec::new();
        for role in self.world.roles() {
            let named = self.world.named_actors(&[&role.trust_policy.document], std::iter::empty());
            if !named.iter().any(is_of_other_account) {
                continue;
            }
            let (hops, entry) = (self.roles.hops_to(role)?, Actor::role(role));
            let outsiders = |has_later_conditions: bool| {
                let foreign = hops.iter().filter(|hop| is_of_other_account(&hop.from));
                Vec::from_iter(foreign.map(|hop| Outsider {
                    principal: hop.from.name.clone(),
                    role: Some(entry.name.clone()),
                    has_conditions: has_later_conditions || !hop.conditions.is_empty(),
                }))
            };
            if outsiders(false).is_empty() {
                continue;
            }
            open.push(OpenRole { role: entry.clone(), outsiders: outsiders(false) });
            for reached in self.roles.reached_by(&entry)? {
                let outsiders = outsiders(!reached.path.conditions.is_empty());
                open.push(OpenRole { role: Actor::role(&reached.role), outsiders });
            }
        }
        Ok(open)
    }

    pub fn outsiders(&self, key: &Arc<Key>, open_roles: &[OpenRole]) -> Vec<Outsider> {
        let grantees = self.world.view.grants_on(key.id, None).map(|grant| &grant.grantee.resolved);
        let mut named = self.world.named_actors(&[&key.policy.document], grantees);
        named.retain(|actor| is_of_other_account(actor) || actor.kind == PrincipalKind::Service);
        if named.is_empty() && open_roles.is_empty() {
            return Vec::new();
        }
        let mut actions = actions_of(self.world.view, key);
        actions.retain(|action| shares_the_key(*action));
        // Returns `None` without a right, and otherwise whether each right has conditions. A right
        // that the actor must first give itself by a policy or a tag counts as one with conditions.
        let has_conditions = |actor: &Actor| {
            let rights = self.rights_among(actor, key, &actions).into_iter();
            let direct = rights.map(|right| right.is_undecided || !right.conditions.is_empty());
            direct.min().or_else(|| self.escalations(actor, key, None).first().map(|_| true))
        };
        let mut found = Vec::from_iter(named.iter().filter_map(|actor| {
            let (principal, has_conditions) = (actor.name.clone(), has_conditions(actor)?);
            Some(Outsider { principal, role: None, has_conditions })
        }));
        for OpenRole { role, outsiders } in open_roles {
            let of_sessions = self.named_sessions(role, key);
            let of_sessions = of_sessions.iter().filter_map(has_conditions).map(|_| true);
            if let Some(conditional) = has_conditions(role).into_iter().chain(of_sessions).min() {
                found.extend(outsiders.iter().map(|one| Outsider {
                    has_conditions: one.has_conditions || conditional,
                    ..one.clone()
                }));
            }
        }
        found.sort_by_cached_key(|one| {
            (one.principal.clone(), one.role.clone(), one.has_conditions)
        });
        found.dedup_by(|one, other| one.principal == other.principal && one.role == other.role);
        found
    }
}

/// Whether an action uses the key, changes its stored keys, or lets a principal allow itself that.
fn shares_the_key(action: Action) -> bool {
    let declared = action.declaration();
    matches!(declared.key_access, Some(KeyAccess::Use | KeyAccess::StoredKeys))
        || matches!(declared.further_access, Some(FurtherAccess::Allows | FurtherAccess::Grants))
}

fn is_of_other_account(actor: &Actor) -> bool {
    matches!(actor.kind, PrincipalKind::Foreign | PrincipalKind::Anyone)
}
