//! Finds who may assume a role, and which other roles a session of that role can assume.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_access::authorisation_query::Requester;
use keystead_access::condition_values::ConditionValues;
use keystead_access::resource::{RequestedName, ResolvedTarget, Resource};
use keystead_policy::NamedPrincipal;
use keystead_region::accounts::SessionOwner;
use keystead_state::{Role, User, View};
use keystead_types::{AccountId, Principal, RoleId};

use super::Explainer;

const ASSUME_ROLE_ACTION: &str = "sts:AssumeRole";

const SIMULATED_SESSION_NAME: &str = "any";

pub(super) fn all_roles(view: &View) -> impl Iterator<Item = &Arc<Role>> {
    view.accounts().flat_map(|account| view.roles_of(account.id, None))
}

pub(crate) fn simulated_session(role: &Role) -> Principal {
    Principal::Session {
        account: role.account,
        role: role.arn().path_and_name().into(),
        id: role.id.to_string().into(),
        session: SIMULATED_SESSION_NAME.into(),
    }
}

impl Explainer<'_> {
    /// Returns who may assume a role: users and roles by ARN, and services and identity providers
    /// by their names in the trust policy.
    pub(super) fn who_can_assume(&self, role: &Arc<Role>) -> Vec<String> {
        // A root user cannot assume a role.
        let users =
            all_roots_and_users(self.view).filter(|principal| principal.user_id().is_some());
        let users = users.filter(|user| self.may_assume(user, role)).map(|user| user.to_string());
        let others = all_roles(self.view).filter(|other| other.id != role.id);
        let others = others.filter(|other| self.may_assume(&simulated_session(other), role));
        let named = role.trust_policy.document.principals().filter_map(|named| match named {
            NamedPrincipal::Service(name) | NamedPrincipal::Federated(name) => Some(name.clone()),
            _ => None,
        });
        users.chain(others.map(|other| other.arn().to_string())).chain(named).collect()
    }

    /// Returns the roles that `owner` can assume, directly or by role chaining, if it is a user or a role.
    pub(crate) fn reachable_roles(
        &self,
        account: AccountId,
        owner: &SessionOwner,
    ) -> Option<Vec<Arc<Role>>> {
        let (first, own) = match owner {
            SessionOwner::Root => return None,
            SessionOwner::User { name, .. } => {
                (as_principal(self.view.user_named(account, &name.parse().ok()?)?), None)
            }
            SessionOwner::Role(name) => {
                let role = self.view.role_named(account, &name.parse().ok()?)?;
                (simulated_session(role), Some(role.id))
            }
        };
        let (mut reached, mut next) = (BTreeMap::<RoleId, Arc<Role>>::new(), vec![first]);
        while let Some(from) = next.pop() {
            for other in all_roles(self.view) {
                let is_new = Some(other.id) != own && !reached.contains_key(&other.id);
                if is_new && self.may_assume(&from, other) {
                    reached.insert(other.id, other.clone());
                    next.push(simulated_session(other));
                }
            }
        }
        Some(reached.into_values().collect())
    }

    pub(crate) fn may_assume(&self, principal: &Principal, role: &Arc<Role>) -> bool {
        let resource = Resource {
            action: ASSUME_ROLE_ACTION,
            condition_values: ConditionValues::default(),
            authorising_grant: None,
            days_without_key_usage: None,
            requested_name: RequestedName::Role(role.arn().to_string()),
            owner: Some(role.account),
            resolved_target: ResolvedTarget::Role(role.clone()),
        };
        let simulation = self.empty_simulation();
        let requester = Requester::new(principal, self.condition_inputs(&simulation));
        !self.is_suspended(principal)
            && requester
                .with_query(&resource, |question| question.decide().is_allow())
                .unwrap_or(false)
    }
}

pub(super) fn all_roots_and_users(view: &View) -> impl Iterator<Item = Principal> {
    view.accounts().flat_map(|account| {
        let users = view.users_of(account.id, None).map(|user| as_principal(user));
        std::iter::once(Principal::Root(account.id)).chain(users)
    })
}

fn as_principal(user: &User) -> Principal {
    Principal::User {
        account: user.account,
        name: user.arn().path_and_name().into(),
        id: user.id.to_string().into(),
    }
}
