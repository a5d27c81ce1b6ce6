//! [`Analysis`]: the entry to all questions about one [`World`].

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeSet, HashMap};

use keystead_auth::certificate_session::SERVICE_PRINCIPAL;
use keystead_policy::symbolic::{Formula, RESOURCE};
use keystead_policy::{Action, Caller, Context, action};
use keystead_review_api::RolePath;
use keystead_state_machine::Key;
use keystead_types::RoleId;

use crate::actor::Actor;
use crate::call::Target;
use crate::requests::Requests;
use crate::roles::{Reached, RoleGraph};
use crate::world::{OutOfTime, World};

pub(crate) const FEDERATION_ACTION: Action = action!("sts:GetFederationToken");

pub struct Analysis<'a> {
    pub world: World<'a>,
    pub(crate) roles: RoleGraph<'a>,
    /// The values that the sessions of a role can have for a condition key, as far as they were needed.
    pub(crate) session_values: RefCell<HashMap<(RoleId, String), Option<Formula>>>,
    keys_in_iam: OnceCell<BTreeSet<String>>,
    roles_for_certificates: OnceCell<Vec<Actor>>,
}

impl<'a> Analysis<'a> {
    pub fn new(world: World<'a>) -> Self {
        Self {
            world,
            roles: RoleGraph::new(world),
            session_values: RefCell::default(),
            keys_in_iam: OnceCell::new(),
            roles_for_certificates: OnceCell::new(),
        }
    }

    /// Returns all who might use a key, of which there may be several versions.
    pub fn actors_for(&self, versions: &[&Key]) -> impl Iterator<Item = Actor> + use<'a> {
        let world = self.world;
        let policies = Vec::from_iter(versions.iter().map(|key| &key.policy.document));
        let grants = versions.iter().take(1).flat_map(|key| world.view.grants_on(key.id, None));
        let named = world.named_actors(&policies, grants.map(|grant| &grant.grantee.resolved));
        world.own_actors().chain(named.into_iter().filter(move |actor| !world.is_own(actor)))
    }

    /// Returns the sessions of a role that the policy or a grant of a key names.
    pub(crate) fn named_sessions(&self, role: &Actor, key: &Key) -> Vec<Actor> {
        let grantees = self.world.view.grants_on(key.id, None).map(|grant| &grant.grantee.resolved);
        self.world.named_sessions(role, key.policy.document.principals().chain(grantees))
    }

    /// Returns who can become an actor that is a role or a session.
    pub fn paths_to(&self, actor: &Actor) -> Result<Vec<RolePath>, OutOfTime> {
        actor.visible_role(self.world).map_or(Ok(Vec::new()), |role| self.roles.paths_to(role))
    }

    pub fn roles_reached_by(&self, actor: &Actor) -> Result<Vec<Reached>, OutOfTime> {
        self.roles.reached_by(actor)
    }

    /// Returns the condition keys that the policies of all visible users and roles test.
    pub(crate) fn keys_in_iam(&self) -> &BTreeSet<String> {
        self.keys_in_iam.get_or_init(|| {
            let of_actor =
                |it: Actor| self.world.view.principal_policies(it.principal()?.entity_id()?);
            let own = self.world.own_actors().filter_map(of_actor);
            let own = own.flat_map(|all| all.identity.into_iter().chain(all.boundary));
            let trust = self.world.roles().map(|role| role.trust_policy.clone());
            let policies: HashMap<_, _> =
                own.map(|it| it.policy).chain(trust).map(|it| (it.id, it)).collect();
            policies.values().flat_map(|policy| policy.document.context_keys()).collect()
        })
    }

    /// Returns the visible roles whose trust policies may admit a certificate.
    pub(crate) fn roles_for_certificates(&self) -> &[Actor] {
        self.roles_for_certificates.get_or_init(|| {
            let (caller, known) = (Caller::service(SERVICE_PRINCIPAL), Context::new());
            let roles = self
                .world
                .roles()
                .filter(|role| role.trust_policy.document.may_allow_caller(&caller, &known));
            roles.map(|role| Actor::role(role)).collect()
        })
    }

    /// Returns the federated users of a user who may call GetFederationToken. They have the user's
    /// policies and tags, but not the user's name. So a Deny for the user may miss them.
    pub(crate) fn federated_users_of(&self, user: &Actor) -> Option<Actor> {
        let sessions = user.federated_users()?;
        let requests = Requests::new(self.world, user, Target::Iam(user.principal()?.account()));
        let formula =
            || requests.formula(FEDERATION_ACTION) & Formula::like(RESOURCE, &sessions.name);
        let may = user.has_statement_for(FEDERATION_ACTION, self.world)
            && requests.may_satisfy(FEDERATION_ACTION, &formula());
        may.then_some(sessions)
    }
}

/// Puts the actions together that have equal values.
pub(crate) fn group<T: PartialEq>(
    actions: &[Action],
    values: impl IntoIterator<Item = T>,
) -> Vec<(T, Vec<Action>)> {
    let mut groups: Vec<(T, Vec<_>)> = Vec::new();
    for (action, value) in actions.iter().zip(values) {
        match groups.iter_mut().find(|(other, _)| *other == value) {
            Some((_, actions)) => actions.push(*action),
            None => groups.push((value, vec![*action])),
        }
    }
    groups
}
