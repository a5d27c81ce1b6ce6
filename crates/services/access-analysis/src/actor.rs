//! An actor is a set of callers that the `Principal` elements of policies cannot tell apart.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use keystead_policy::{Action, Caller};
use keystead_review_api::PrincipalKind;
use keystead_state_machine::{Role, User};
use keystead_types::{AccountId, Principal};

use crate::world::World;

/// Stands for every name that policies do not name. No policy can name this one.
pub(crate) const ANY_NAME: &str = "*";

#[derive(Clone)]
pub struct Actor {
    pub name: String,
    pub kind: PrincipalKind,
    /// When a visible user or role was created; otherwise 0.
    pub created: u64,
    pub(crate) callers: Callers,
    /// Whether the actor's own policies and tags are unknown.
    pub(crate) is_hidden: bool,
}

#[derive(Clone)]
pub(crate) enum Callers {
    One(Principal),
    /// The sessions of a role, or the federated users of a user, whatever they are called.
    AnySession(Principal),
    /// The principals of an account. For the kind `Anyone`, the account is only an example.
    Members(AccountId, Rc<Exceptions>),
    /// Those who show a token of an identity provider, or a certificate.
    External(Caller),
}

/// The callers that have actors of their own, and so are not among the members of another.
#[derive(Default)]
pub(crate) struct Exceptions {
    pub accounts: BTreeSet<AccountId>,
    pub arns: BTreeSet<String>,
    /// The unique ids in conditions, with the account of each principal that still exists.
    pub ids: BTreeSet<(String, Option<AccountId>)>,
}

impl Actor {
    pub(crate) fn new(name: String, kind: PrincipalKind, callers: Callers) -> Self {
        let is_hidden = matches!(callers, Callers::Members(..));
        Self { name, kind, created: 0, callers, is_hidden }
    }

    pub(crate) fn one(principal: Principal) -> Self {
        let kind = match principal {
            Principal::Root(_) => PrincipalKind::Root,
            Principal::User { .. } => PrincipalKind::User,
            Principal::Session { .. } | Principal::Federated { .. } => PrincipalKind::Session,
            Principal::Service { .. } => PrincipalKind::Service,
        };
        let name = principal.service().map_or_else(|| principal.to_string(), ToString::to_string);
        Self::new(name, kind, Callers::One(principal))
    }

    pub fn user(user: &User) -> Self {
        let (name, id) = (user.arn().path_and_name().into(), user.id.to_string().into());
        let principal = Principal::User { account: user.account, name, id };
        Self { created: user.created.0, ..Self::one(principal) }
    }

    pub fn role(role: &Role) -> Self {
        let sessions = Callers::AnySession(session_of(role, ANY_NAME));
        let actor = Self::new(role.arn().to_string(), PrincipalKind::Role, sessions);
        Self { created: role.created.0, ..actor }
    }

    /// Returns the sessions that a user gets from GetFederationToken.
    pub(crate) fn federated_users(&self) -> Option<Self> {
        let Principal::User { account, name: user, id } = self.principal()?.clone() else {
            return None;
        };
        let principal = Principal::Federated { account, name: ANY_NAME.into(), user, id };
        let (name, sessions) = (principal.to_string(), Callers::AnySession(principal));
        (!self.is_hidden).then(|| Self::new(name, PrincipalKind::Session, sessions))
    }

    /// Returns a caller that stands for all callers of the actor.
    pub fn principal(&self) -> Option<&Principal> {
        match &self.callers {
            Callers::One(principal) | Callers::AnySession(principal) => Some(principal),
            Callers::Members(..) | Callers::External(_) => None,
        }
    }

    /// Returns the role of which the actor is sessions, unless it is hidden.
    pub(crate) fn visible_role<'a>(&self, world: World<'a>) -> Option<&'a Arc<Role>> {
        let id = self.principal().filter(|_| !self.is_hidden)?.role_id()?;
        world.view.role(&id.parse().ok()?)
    }

    pub(crate) fn is_session(&self) -> bool {
        matches!(self.principal(), Some(Principal::Session { .. } | Principal::Federated { .. }))
    }

    pub(crate) fn is_account(&self) -> bool {
        matches!(self.callers, Callers::Members(..))
    }

    /// Whether the actor's sessions can begin with an action, such as `sts:TagSession`.
    pub(crate) fn may_begin_with(&self, action: Action, world: World<'_>) -> bool {
        match (self.visible_role(world), self.principal()) {
            (Some(role), _) => role.trust_policy.document.may_allow_action(action.name()),
            (None, Some(Principal::Session { .. })) => true,
            _ => self.is_account(),
        }
    }

    /// Whether an identity policy of a visible actor allows an action on any resource.
    pub(crate) fn has_statement_for(&self, action: Action, world: World<'_>) -> bool {
        let id = self.principal().and_then(Principal::entity_id).filter(|_| !self.is_hidden);
        let policies = id.and_then(|id| world.view.principal_policies(id)).unwrap_or_default();
        policies.identity.iter().any(|one| one.policy.document.may_allow_action(action.name()))
    }
}

pub(crate) fn session_of(role: &Role, name: &str) -> Principal {
    Principal::Session {
        account: role.account,
        role: role.arn().path_and_name().into(),
        id: role.id.to_string().into(),
        session: name.into(),
    }
}
