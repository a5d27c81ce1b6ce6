//! The actions of IAM that can add to the rights of their caller, and on which resources.

use std::sync::LazyLock;

use keystead_policy::Action;
use keystead_policy::actions::FurtherAccess;
use keystead_policy::symbolic::{Formula, RESOURCE};
use keystead_state_machine::{Permissions, PrincipalPolicies};
use keystead_types::{AccountId, IamArn};

use crate::actor::Actor;
use crate::world::World;

/// Returns each such action, after its effect and the type of its resource.
pub(crate) fn iam_changes() -> impl Iterator<Item = (FurtherAccess, &'static str, Action)> {
    static CHANGES: LazyLock<Vec<(FurtherAccess, &'static str, Action)>> = LazyLock::new(|| {
        let changes = Action::all().filter_map(|action| {
            let declared = action.declaration();
            // An enrolment needs two actions together, so it has a search of its own.
            let effect =
                declared.further_access.filter(|effect| *effect != FurtherAccess::Enrols)?;
            Some((effect, declared.resources.first()?.name_in_iam()?, action))
        });
        changes.collect()
    });
    CHANGES.iter().copied()
}

/// A visible user or role.
pub(crate) struct Entity {
    pub account: AccountId,
    pub policies: PrincipalPolicies,
    /// The entity itself, its groups, and the managed policies of both.
    parts: Vec<IamArn>,
}

impl Entity {
    pub fn of(actor: &Actor, world: World<'_>) -> Option<Self> {
        let (view, principal) = (world.view, actor.principal().filter(|_| !actor.is_hidden)?);
        let holders: Vec<(IamArn, &Permissions)> = match actor.visible_role(world) {
            Some(role) => vec![(role.arn(), &role.permissions)],
            None => {
                let user = view.user(&principal.user_id()?.parse().ok()?)?;
                let groups = user.groups.iter().filter_map(|id| view.group(id));
                groups
                    .map(|it| (it.arn(), &it.permissions))
                    .chain([(user.arn(), &user.permissions)])
                    .collect()
            }
        };
        let attached = holders.iter().flat_map(|(_, permissions)| &permissions.attached);
        let attached = attached.filter_map(|id| Some(view.managed_policy(id)?.arn()));
        let parts = holders.iter().map(|(arn, _)| arn.clone()).chain(attached).collect();
        let policies = view.principal_policies(principal.entity_id()?)?;
        Some(Self { account: principal.account(), policies, parts })
    }

    pub fn has_statement_for(&self, action: Action) -> bool {
        self.policies.identity.iter().any(|one| one.policy.document.may_allow_action(action.name()))
    }

    pub fn has_denial(&self) -> bool {
        self.policies.identity.iter().any(|one| one.policy.document.has_denial())
    }

    fn prefix(&self, kind: &str) -> String {
        format!("arn:aws:iam::{}:{kind}/", self.account)
    }

    pub fn arns(&self, kind: &str) -> impl Iterator<Item = String> {
        let prefix = self.prefix(kind);
        self.parts.iter().map(ToString::to_string).filter(move |arn| arn.starts_with(&prefix))
    }

    /// Returns the other resources on which an action may help. The entity may be able to assume
    /// any role, and any managed policy may be that of a role, or a boundary.
    pub fn others(&self, effect: FurtherAccess, kind: &str) -> Formula {
        let any = Formula::like(RESOURCE, &format!("{}?*", self.prefix(kind)));
        match (effect, kind) {
            (FurtherAccess::Borrows, "user" | "group") => {
                // No other user or group has the same name, whatever its path.
                let own = self
                    .arns(kind)
                    .filter_map(|arn| Some(format!("*/{}", arn.rsplit_once('/')?.1)));
                any & !Formula::any(own.map(|pattern| Formula::like(RESOURCE, &pattern)))
            }
            (_, "user" | "group") => Formula::NEVER,
            _ => any,
        }
    }
}
