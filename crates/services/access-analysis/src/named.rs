//! Lists actors: the principals of the visible accounts, and those that policies and grants name.

use std::collections::BTreeMap;
use std::rc::Rc;

use keystead_policy::{Document, NamedPrincipal};
use keystead_review_api::PrincipalKind;
use keystead_types::{AccountId, Arn, IamArn, Principal, ServiceName, SessionArn};

use crate::actor::{ANY_NAME, Actor, Callers, Exceptions, session_of};
use crate::world::World;

/// The condition keys whose values name accounts.
const ACCOUNT_KEYS: [&str; 4] =
    ["aws:principalaccount", "kms:calleraccount", "aws:principalarn", "aws:userid"];
/// The length of a unique id that Keystead makes.
const UNIQUE_ID_LEN: usize = 21;

impl<'a> World<'a> {
    /// Returns the roots and users of the visible accounts, and then their roles.
    pub(crate) fn own_actors(self) -> impl Iterator<Item = Actor> + use<'a> {
        let people = self.accounts().flat_map(move |account| {
            let users = self.view.users_of(account.id, None).map(|user| Actor::user(user));
            std::iter::once(Actor::one(account.principal())).chain(users)
        });
        let all = people.chain(self.roles().map(|role| Actor::role(role)));
        all.filter(move |actor| self.is_active(actor))
    }

    /// Whether [`Self::own_actors`] has an actor.
    pub(crate) fn is_own(self, actor: &Actor) -> bool {
        let is_visible = |id| !self.hides(id) && self.view.account(id).is_some();
        actor.kind != PrincipalKind::Session
            && actor.principal().is_some_and(|principal| is_visible(principal.account()))
    }

    fn is_active(self, actor: &Actor) -> bool {
        actor.principal().is_none_or(|principal| !self.is_suspended(principal.account()))
    }

    /// Returns the actors that policies or grants name, each once. A hidden account that a
    /// condition names gets an actor too, if a policy has the principal `*`.
    pub(crate) fn named_actors<'p>(
        self,
        policies: &[&'p Document],
        grantees: impl Iterator<Item = &'p NamedPrincipal>,
    ) -> Vec<Actor> {
        let named =
            Vec::from_iter(policies.iter().flat_map(|one| one.principals()).chain(grantees));
        let actors = named.iter().filter_map(|named| self.actor_of(named));
        let mut actors = Vec::from_iter(actors.filter(|actor| self.is_active(actor)));
        if let Some(own) = self.only_account {
            let has_wildcard = named.contains(&&NamedPrincipal::Wildcard);
            let mut exceptions = self.exceptions(policies, own);
            exceptions.arns.extend(actors.iter().map(|actor| actor.name.clone()));
            exceptions.accounts.retain(|_| has_wildcard);
            exceptions.accounts.extend(named.iter().filter_map(|named| match named {
                NamedPrincipal::Account(account) => Some(*account),
                _ => None,
            }));
            let exceptions = Rc::new(exceptions);
            actors.extend(exceptions.accounts.iter().filter(|id| **id != own).map(|id| {
                let members = Callers::Members(*id, exceptions.clone());
                Actor::new(Principal::Root(*id).to_string(), PrincipalKind::Foreign, members)
            }));
            actors.extend(has_wildcard.then(|| self.anyone(exceptions)));
        }
        let sorted = actors.into_iter().map(|actor| ((actor.kind, actor.name.clone()), actor));
        BTreeMap::from_iter(sorted).into_values().collect()
    }

    pub(crate) fn anyone(self, exceptions: Rc<Exceptions>) -> Actor {
        let example = self.unused_account(|id| exceptions.accounts.contains(&id));
        Actor::new("*".to_owned(), PrincipalKind::Anyone, Callers::Members(example, exceptions))
    }

    /// Returns the owner, and the accounts and unique ids that conditions name.
    pub(crate) fn exceptions(self, policies: &[&Document], owner: AccountId) -> Exceptions {
        let mut found = Exceptions { accounts: [owner].into(), ..Exceptions::default() };
        let values = policies.iter().flat_map(|policy| policy.condition_values());
        for (_, value) in values.filter(|(key, _)| ACCOUNT_KEYS.contains(key)) {
            for word in value.split([':', '*']) {
                match NamedPrincipal::parse_aws(word) {
                    Ok(NamedPrincipal::Account(account)) => found.accounts.extend([account]),
                    Ok(NamedPrincipal::UniqueId(id)) if id.len() >= UNIQUE_ID_LEN => {
                        let account = self.view.principal_arn(&id).map(|arn| arn.account);
                        found.accounts.extend(account);
                        found.ids.insert((id, account));
                    }
                    _ => {}
                }
            }
        }
        found
    }

    /// Returns the sessions of a role that have actors of their own, because `named` has them.
    pub(crate) fn named_sessions<'p>(
        self,
        role: &Actor,
        named: impl Iterator<Item = &'p NamedPrincipal>,
    ) -> Vec<Actor> {
        let role_id = |actor: &Actor| actor.visible_role(self).map(|role| role.id);
        if role.kind != PrincipalKind::Role {
            return Vec::new();
        }
        let arns = named.filter(|named| matches!(named, NamedPrincipal::Arn(_)));
        let sessions = arns.filter_map(|named| self.actor_of(named));
        let own =
            sessions.filter(|it| it.kind == PrincipalKind::Session && role_id(it) == role_id(role));
        BTreeMap::from_iter(own.map(|it| (it.name.clone(), it))).into_values().collect()
    }

    /// Returns `None` for a principal that is gone, and for one that stands for many.
    fn actor_of(self, named: &NamedPrincipal) -> Option<Actor> {
        match named {
            NamedPrincipal::Service(name) => Some(self.service(name.parse().ok()?)),
            NamedPrincipal::UniqueId(id) => self.actor(&self.view.principal_arn(id)?.to_string()),
            NamedPrincipal::Arn(arn) => self.actor(arn),
            _ => None,
        }
    }

    /// A service that is not registered yet counts too: policies already allow it.
    fn service(self, name: ServiceName) -> Actor {
        let account = self.view.service_account(&name).map(|account| account.id);
        let account = account.unwrap_or_else(|| self.unused_account(|_| false));
        Actor::one(Principal::Service { account, name })
    }

    /// Returns the actor for the ARN of a root, a user, a role, a session or a federated user.
    pub fn actor(self, arn: &str) -> Option<Actor> {
        let (view, parsed) = (self.view, Arn::parse(arn)?);
        let account = parsed.account.parse().ok()?;
        let actor = match parsed.resource.split_once('/') {
            None => Actor::one(Principal::Root(account)),
            Some(("federated-user", name)) => {
                let (name, user, id) = (name.into(), ANY_NAME.into(), ANY_NAME.into());
                // Any user of the account may be behind it.
                Actor {
                    is_hidden: true,
                    ..Actor::one(Principal::Federated { account, name, user, id })
                }
            }
            Some(("assumed-role", _)) => {
                let SessionArn { role, session, .. } = arn.parse().ok()?;
                Actor::one(session_of(view.role_named(account, &role)?, session.as_str()))
            }
            Some(_) => {
                let arn: IamArn = arn.parse().ok()?;
                match arn.role_name() {
                    Some(name) => Actor::role(view.role_named(account, name)?),
                    None => Actor::user(view.user_named(account, arn.user_name()?)?),
                }
            }
        };
        Some(match self.hides(account) {
            true => Actor { kind: PrincipalKind::Foreign, created: 0, is_hidden: true, ..actor },
            false => actor,
        })
    }
}
