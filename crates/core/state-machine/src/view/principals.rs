//! Queries for the policies, tags, ids and ARNs of principals.

use std::collections::BTreeMap;

use keystead_policy::NamedDocument;
use keystead_types::{AccessKeyId, IamArn, IamResource, Principal, RootOrUserArn, UserId};

use crate::model::{IdentityUse, Role, User};
use crate::view::{NamedPolicy, View};

impl NamedPolicy {
    pub fn as_document(&self) -> NamedDocument<'_> {
        NamedDocument { name: &self.name, document: &self.policy.document }
    }
}

#[derive(Debug, Clone, Default)]
pub struct PrincipalPolicies {
    /// The inline and attached policies of the principal and of its groups.
    pub identity: Vec<NamedPolicy>,
    pub boundary: Option<NamedPolicy>,
}

impl View {
    /// Returns the policies of the user or role with this unique id, or `None` if it does not
    /// exist. An empty id means the account root, which has no policies.
    pub fn principal_policies(&self, id: &str) -> Option<PrincipalPolicies> {
        if id.is_empty() {
            return Some(PrincipalPolicies::default());
        }
        if let Some(role) = self.role_by_id(id) {
            let (identity, boundary) =
                (self.role_policies(role), self.boundary_by_id(role.boundary));
            return Some(PrincipalPolicies { identity, boundary });
        }
        let user = self.user_by_id(id)?;
        Some(PrincipalPolicies {
            identity: self.user_policies(user),
            boundary: self.user_boundary(user),
        })
    }

    /// Returns the ARN of the user or role with this unique id.
    pub fn principal_arn(&self, id: &str) -> Option<IamArn> {
        let role = || self.role_by_id(id).map(Role::arn);
        self.user_by_id(id).map(User::arn).or_else(role)
    }

    /// Returns the unique id of the user or role with this ARN. The path must match as well.
    pub fn unique_id(&self, arn: &IamArn) -> Option<String> {
        match &arn.resource {
            IamResource::User(name) => {
                let user = self.user_named(arn.account, name)?;
                (user.arn() == *arn).then(|| user.id.to_string())
            }
            IamResource::Role(name) => {
                let role = self.role_named(arn.account, name)?;
                (role.arn() == *arn).then(|| role.id.to_string())
            }
            IamResource::Group(_) | IamResource::Policy(_) => None,
        }
    }

    /// Returns the tags of a user, of the user who made a federated user, or of a session's role.
    /// An account root has no tags.
    pub fn principal_tags(&self, principal: &Principal) -> impl Iterator<Item = (&str, &str)> {
        let user = principal
            .underlying_user_id()
            .and_then(|id| self.user_by_id(id))
            .map(|user| &user.tags);
        let role = principal.role_id().and_then(|id| self.role_by_id(id)).map(|role| &role.tags);
        let tags = user.or(role).unwrap_or(const { &BTreeMap::new() });
        tags.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    /// Returns the unique id of a user; `None` if no user has this ARN.
    pub fn user_id_by_arn(&self, arn: &RootOrUserArn) -> Option<UserId> {
        let RootOrUserArn::User(arn) = arn else { return None };
        let user = self.user_named(arn.account, arn.user_name()?)?;
        (user.arn() == *arn).then_some(user.id)
    }

    /// Returns the last reported use of the access key or role with this id.
    pub fn last_identity_use(&self, id: &str) -> Option<&IdentityUse> {
        self.last_identity_uses.get(id)
    }

    pub(crate) fn has_access_key_or_role(&self, id: &str) -> bool {
        let is_key = |id: AccessKeyId| self.access_key(&id).is_some();
        self.role_by_id(id).is_some() || id.parse().is_ok_and(is_key)
    }

    fn role_by_id(&self, id: &str) -> Option<&Role> {
        self.role(&id.parse().ok()?).map(|role| &**role)
    }

    fn user_by_id(&self, id: &str) -> Option<&User> {
        self.user(&id.parse().ok()?).map(|user| &**user)
    }
}
