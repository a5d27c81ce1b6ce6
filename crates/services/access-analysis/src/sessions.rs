//! Which tags and claims a session can get from those who may start it.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_auth::role_session::TAG_SESSION_ACTION;
use keystead_policy::symbolic::{Formula, RESOURCE};
use keystead_state_machine::Role;
use keystead_types::Principal;

use crate::actor::{Actor, Callers};
use crate::analysis::{Analysis, FEDERATION_ACTION};
use crate::call::Target;
use crate::domains::{CERTIFICATE_TAG, PRINCIPAL_TAG, is_claim};
use crate::requests::Requests;
use crate::roles::{Hop, action_of};

const PROVIDER: &str = "aws:federatedprovider";

fn is_tag(key: &str) -> bool {
    key.starts_with(PRINCIPAL_TAG) && key != CERTIFICATE_TAG
}

impl Analysis<'_> {
    /// Returns which values the sessions of an actor can have for the tags and claims that a formula tests.
    pub(crate) fn possible_sessions(&self, actor: &Actor, formula: &Formula) -> Formula {
        let keys = formula.keys().into_keys();
        let keys = keys.filter(|key| is_tag(key) || is_claim(key) || key == PROVIDER);
        Formula::all(keys.filter_map(|key| match actor.visible_role(self.world) {
            Some(role) => {
                let mut known = self.session_values.borrow_mut();
                known
                    .entry((role.id, key.clone()))
                    .or_insert_with(|| {
                        if is_tag(&key) {
                            self.tag_of_role(role, &key)
                        } else {
                            self.claim_of_role(role, &key)
                        }
                    })
                    .clone()
            }
            None if is_tag(&key) => self.tag_of_federated_user(actor, &key),
            None => None,
        }))
    }

    /// Returns `None` if any value may be possible.
    fn tag_of_role(&self, role: &Arc<Role>, key: &str) -> Option<Formula> {
        let mut values = vec![inherited_value(&role.tags, key)];
        for Hop { from, .. } in self.roles.hops_to(role).ok()?.iter() {
            let (requests, action) =
                (Requests::new(self.world, from, Target::Role(role)), action_of(from));
            let tagging = Formula::all(requests.formulas(&[action, TAG_SESSION_ACTION]));
            // A session passes on its transitive tags, and `aws:RequestTag` does not have them.
            let may_pass_on = from.may_begin_with(TAG_SESSION_ACTION, self.world);
            if may_pass_on && requests.may_satisfy(action, &tagging) {
                return None;
            }
            values.push(requested_values(requests, tagging, key));
        }
        Some(Formula::any(values))
    }

    /// Only a session that began with a token has claims, and it may lack all but `sub`.
    fn claim_of_role(&self, role: &Arc<Role>, key: &str) -> Option<Formula> {
        let (hops, absent) = (self.roles.hops_to(role).ok()?, !Formula::is_present(key));
        let values = hops.iter().map(|Hop { from, .. }| {
            let Some((_, issuer)) = from.name.split_once(":oidc-provider/") else {
                return absent.clone();
            };
            let trusted =
                Requests::new(self.world, from, Target::Role(role)).formula(action_of(from));
            match key.strip_prefix(&issuer.to_lowercase()) {
                _ if key == PROVIDER => Formula::equals(key, &[&from.name]),
                Some(":sub") => trusted.projected(key, key) & !absent.clone(),
                Some(_) => trusted.projected(key, key) | absent.clone(),
                None => absent.clone(),
            }
        });
        (!hops.is_empty()).then(|| Formula::any(values))
    }

    fn tag_of_federated_user(&self, actor: &Actor, key: &str) -> Option<Formula> {
        let Callers::AnySession(Principal::Federated { account, id, .. }) = &actor.callers else {
            return None;
        };
        let user = self.world.view.user(&id.parse().ok()?)?;
        let inherited = inherited_value(&user.tags, key);
        let user = Actor::user(user);
        let requests = Requests::new(self.world, &user, Target::Iam(*account));
        let tagging = Formula::all(requests.formulas(&[FEDERATION_ACTION, TAG_SESSION_ACTION]));
        let tagging = tagging & Formula::like(RESOURCE, &actor.name);
        Some(inherited | requested_values(requests, tagging, key))
    }
}

/// Returns the value that a session has from its role or user, if no session tag replaces it.
fn inherited_value(tags: &BTreeMap<String, String>, key: &str) -> Formula {
    let tag = tags.iter().find(|(name, _)| name.to_lowercase() == key[PRINCIPAL_TAG.len()..]);
    tag.map_or(!Formula::is_present(key), |(_, value)| Formula::equals(key, &[value]))
}

/// Returns the values that the requests of `tagging` can give to a tag of the new session.
fn requested_values(requests: Requests<'_>, tagging: Formula, key: &str) -> Formula {
    let requested = format!("aws:requesttag/{}", &key[PRINCIPAL_TAG.len()..]);
    let tagging = tagging & Formula::is_present(&requested);
    Formula::constant(requests.may_satisfy(TAG_SESSION_ACTION, &tagging))
        & tagging.projected(&requested, key)
}
