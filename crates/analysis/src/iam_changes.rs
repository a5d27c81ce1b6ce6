//! The actions of IAM that can add to the rights of their caller, and on which resources.

use keystead_policy::symbolic::{Formula, RESOURCE};
use keystead_state::{Permissions, PrincipalPolicies};
use keystead_types::{AccountId, IamArn};

use crate::actor::Actor;
use crate::world::World;

/// What an action of IAM can do for its caller.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Effect {
    /// Adds any statement to the policies of the entity.
    Allows,
    /// Takes a policy away from the entity, and with it a Deny.
    RemovesDenial,
    LiftsBoundary,
    /// Changes the tags or the name of the entity.
    Relabels,
    /// Gives the rights of another entity.
    Borrows,
}

/// The actions of IAM by the type of their resource.
const IAM_CHANGES: [(Effect, &str, &[&str]); 16] = [
    (Effect::Allows, "user", &["iam:PutUserPolicy", "iam:AttachUserPolicy"]),
    (Effect::Allows, "role", &["iam:PutRolePolicy", "iam:AttachRolePolicy"]),
    (Effect::Allows, "group", &["iam:PutGroupPolicy", "iam:AttachGroupPolicy"]),
    (Effect::Allows, "policy", &["iam:CreatePolicyVersion"]),
    (Effect::RemovesDenial, "user", &["iam:DeleteUserPolicy", "iam:DetachUserPolicy"]),
    (Effect::RemovesDenial, "role", &["iam:DeleteRolePolicy", "iam:DetachRolePolicy"]),
    (
        Effect::RemovesDenial,
        "group",
        &["iam:DeleteGroupPolicy", "iam:DetachGroupPolicy", "iam:RemoveUserFromGroup"],
    ),
    (
        Effect::LiftsBoundary,
        "user",
        &["iam:PutUserPermissionsBoundary", "iam:DeleteUserPermissionsBoundary"],
    ),
    (
        Effect::LiftsBoundary,
        "role",
        &["iam:PutRolePermissionsBoundary", "iam:DeleteRolePermissionsBoundary"],
    ),
    (Effect::Relabels, "user", &["iam:TagUser", "iam:UntagUser", "iam:UpdateUser"]),
    (Effect::Relabels, "role", &["iam:TagRole", "iam:UntagRole"]),
    (Effect::Borrows, "user", &["iam:CreateAccessKey", "iam:UpdateAccessKey"]),
    (Effect::Borrows, "role", &["iam:UpdateAssumeRolePolicy", "iam:CreateRole"]),
    (Effect::Borrows, "group", &["iam:AddUserToGroup"]),
    (Effect::Borrows, "policy", &["iam:SetDefaultPolicyVersion"]),
    (
        Effect::Borrows,
        "oidc-provider",
        &["iam:CreateOpenIDConnectProvider", "iam:AddClientIDToOpenIDConnectProvider"],
    ),
];

pub(crate) fn iam_changes() -> impl Iterator<Item = (Effect, &'static str, &'static str)> {
    let each = |(effect, kind, actions): (_, _, &'static [_])| {
        actions.iter().map(move |it| (effect, kind, *it))
    };
    IAM_CHANGES.into_iter().flat_map(each)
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

    pub fn has_statement_for(&self, action: &str) -> bool {
        self.policies.identity.iter().any(|one| one.policy.document.may_allow_action(action))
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
    pub fn others(&self, effect: Effect, kind: &str) -> Formula {
        let any = Formula::like(RESOURCE, &format!("{}?*", self.prefix(kind)));
        match (effect, kind) {
            (Effect::Borrows, "user" | "group") => {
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
