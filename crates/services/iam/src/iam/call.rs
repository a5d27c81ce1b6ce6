//! Turns a request's names into stored entities, `EntityRef`s and resources to authorise.

use std::borrow::Cow;
use std::sync::Arc;

use keystead_api::iam::Tag;
use keystead_api::query::{Fault, messages};
use keystead_auth::condition_values::ConditionValues;
use keystead_auth::resource::{IamEntity, RequestedName, ResolvedTarget, Resource};
use keystead_policy::{Action, ConditionName};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{EntityKind, EntityRef};
use keystead_state_machine::{Group, ManagedPolicy, OidcProvider, Role, User, View};
use keystead_types::{
    AccountId, GroupName, IamArn, IamResource, OidcProviderArn, PARTITION, PolicyId, Principal,
    RoleName, UserName,
};

use crate::query_call::QueryCall;

/// An authenticated request.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) region: &'a RegionServer,
    pub(super) view: &'a View,
    pub(super) principal: &'a Principal,
    /// The action of the operation.
    pub(super) action: Action,
    /// `None` for an operator.
    pub(super) request: Option<&'a QueryCall<'a>>,
}

/// Looks up entities, and builds the `EntityRef`s by which commands name them.
impl<'a> Call<'a> {
    pub(super) fn account(&self) -> AccountId {
        self.principal.account()
    }

    /// Whether the caller has a permission that the request does not require. Adds the work of
    /// this decision to `steps`.
    pub(super) fn may(&self, action: Action, resource: Resource<'_>, steps: &mut u64) -> bool {
        let Some(request) = self.request else { return true };
        let (authoriser, resource) = (request.authoriser(), resource.with_action(action));
        *steps += authoriser.step_bound(&resource);
        authoriser.allows(&resource)
    }

    pub(super) fn calling_user(&self) -> Option<&'a Arc<User>> {
        self.view.user(&self.principal.user_id()?.parse().ok()?)
    }

    pub(super) fn find_user(&self, name: &str) -> Option<&'a Arc<User>> {
        self.view.user_named(self.account(), &name.parse().ok()?)
    }

    pub(super) fn user(&self, name: &str) -> Result<&'a Arc<User>, Fault> {
        self.find_user(name).ok_or_else(|| messages::user_not_found(name))
    }

    /// Returns the named user, or the caller if there is no name. Returns `None` for the root.
    pub(super) fn user_or_self(&self, name: Option<&str>) -> Result<Option<&'a Arc<User>>, Fault> {
        match name {
            Some(name) => self.user(name).map(Some),
            None => self.reject_role_session().map(|()| self.calling_user()),
        }
    }

    /// Returns whose access keys a request means: the named user, else the caller. Root gives "".
    pub(super) fn access_key_owner_name(&self, name: Option<&str>) -> Result<String, Fault> {
        match name {
            Some(name) => validate_user_name(name),
            None => {
                self.reject_role_session()?;
                Ok(self.calling_user().map(|user| user.name.to_string()).unwrap_or_default())
            }
        }
    }

    /// Rejects a role session, which is neither a user nor the root.
    fn reject_role_session(&self) -> Result<(), Fault> {
        match self.principal.role_id() {
            Some(_) => Err(messages::user_name_required()),
            None => Ok(()),
        }
    }

    pub(super) fn find_group(&self, name: &str) -> Option<&'a Arc<Group>> {
        self.view.group_named(self.account(), &name.parse().ok()?)
    }

    pub(super) fn group(&self, name: &str) -> Result<&'a Arc<Group>, Fault> {
        self.find_group(name).ok_or_else(|| messages::group_not_found(name))
    }

    pub(super) fn find_role(&self, name: &str) -> Option<&'a Arc<Role>> {
        self.view.role_named(self.account(), &name.parse().ok()?)
    }

    pub(super) fn role(&self, name: &str) -> Result<&'a Arc<Role>, Fault> {
        self.find_role(name).ok_or_else(|| messages::role_not_found(name))
    }

    fn find_oidc_provider(&self, arn: &str) -> Option<&'a Arc<OidcProvider>> {
        self.view.oidc_provider_by_arn(&arn.parse().ok()?)
    }

    pub(super) fn oidc_provider(&self, arn: &str) -> Result<&'a Arc<OidcProvider>, Fault> {
        self.find_oidc_provider(arn).ok_or_else(|| messages::oidc_provider_not_found(arn))
    }

    fn find_policy(&self, arn: &str) -> Option<&'a Arc<ManagedPolicy>> {
        self.view.managed_policy_by_arn(&arn.parse().ok()?)
    }

    pub(super) fn policy(&self, arn: &str) -> Result<&'a Arc<ManagedPolicy>, Fault> {
        self.find_policy(arn).ok_or_else(|| messages::policy_not_found(arn))
    }

    /// Returns the name by which commands identify the policy `arn`. Returns `None` unless `arn` is
    /// a policy ARN of the caller's account.
    pub(super) fn policy_name(&self, arn: &str) -> Option<String> {
        let parsed: IamArn = arn.parse().ok()?;
        let IamResource::Policy(name) = &parsed.resource else { return None };
        if parsed.account != self.account() {
            return None;
        }
        // Commands have no path, so compare it here. A missing policy passes: `apply` rejects it.
        let named = self.view.managed_policy_named(parsed.account, name);
        named.is_none_or(|policy| policy.path == parsed.path).then(|| name.to_string())
    }

    /// Like `policy_name`, but also accepts AWS managed policies, which commands name by ARN.
    pub(super) fn attachable_policy_name_or_arn(&self, arn: &str) -> Option<String> {
        match self.find_policy(arn).filter(|policy| policy.account == AccountId::AWS) {
            Some(policy) => Some(policy.arn().to_string()),
            None => self.policy_name(arn),
        }
    }

    /// Returns the `EntityRef` of a policy that is to be changed. Rejects AWS managed policies.
    pub(super) fn policy_ref(&self, arn: &str) -> Result<EntityRef, Fault> {
        if self.find_policy(arn).is_some_and(|policy| policy.account == AccountId::AWS) {
            return Err(messages::aws_policy_unmodifiable(arn));
        }
        let name = self.policy_name(arn).ok_or_else(|| messages::policy_not_found(arn))?;
        Ok(self.entity_ref(EntityKind::ManagedPolicy, name))
    }

    pub(super) fn user_ref(&self, name: &str) -> Result<EntityRef, Fault> {
        Ok(self.entity_ref(EntityKind::User, validate_user_name(name)?))
    }

    pub(super) fn group_ref(&self, name: &str) -> Result<EntityRef, Fault> {
        let parsed: GroupName = name.parse().map_err(|_| messages::group_not_found(name))?;
        Ok(self.entity_ref(EntityKind::Group, parsed.to_string()))
    }

    pub(super) fn role_ref(&self, name: &str) -> Result<EntityRef, Fault> {
        let parsed: RoleName = name.parse().map_err(|_| messages::role_not_found(name))?;
        Ok(self.entity_ref(EntityKind::Role, parsed.to_string()))
    }

    pub(super) fn oidc_provider_ref(&self, arn: &str) -> Result<EntityRef, Fault> {
        let parsed: OidcProviderArn = arn.parse().map_err(|_| messages::invalid_arn(arn))?;
        if parsed.account != self.account() {
            return Err(messages::oidc_provider_not_found(arn));
        }
        Ok(self.entity_ref(EntityKind::OidcProvider, parsed.issuer.to_string()))
    }

    /// Returns the name or ARN by which a command sets the policy `arn` as a permissions boundary.
    pub(super) fn boundary_name_or_arn(&self, arn: &str) -> Result<String, Fault> {
        self.policy_resource(arn)?;
        self.attachable_policy_name_or_arn(arn).ok_or_else(|| messages::policy_not_attachable(arn))
    }

    fn entity_ref(&self, kind: EntityKind, name: String) -> EntityRef {
        EntityRef { kind: kind.into(), account: self.account().number(), name }
    }
}

/// Builds the resources on which actions are authorised. The entities need not exist.
impl<'a> Call<'a> {
    pub(super) fn user_resource(&self, name: &str) -> Resource<'a> {
        let user = self.find_user(name);
        let tags = user.map(|user| tag_condition_keys(&user.tags)).unwrap_or_default();
        let arn = user.map(|user| user.arn());
        self.resource(self.arn("user", "/", name), arn, tags)
    }

    /// Returns a user as a resource, with its permissions boundary as a condition key.
    pub(super) fn user_resource_with_boundary(&self, name: &str) -> Resource<'a> {
        self.with_boundary_condition(
            self.user_resource(name),
            self.find_user(name).and_then(|user| user.boundary),
        )
    }

    pub(super) fn role_resource(&self, name: &str) -> Resource<'a> {
        let role = self.find_role(name);
        let tags = role.map(|role| tag_condition_keys(&role.tags)).unwrap_or_default();
        let arn = role.map(|role| role.arn());
        self.resource(self.arn("role", "/", name), arn, tags)
    }

    /// Returns a role as a resource, with its permissions boundary as a condition key.
    pub(super) fn role_resource_with_boundary(&self, name: &str) -> Resource<'a> {
        self.with_boundary_condition(
            self.role_resource(name),
            self.find_role(name).and_then(|role| role.boundary),
        )
    }

    fn with_boundary_condition(
        &self,
        mut resource: Resource<'a>,
        boundary: Option<PolicyId>,
    ) -> Resource<'a> {
        if let Some(policy) = boundary.and_then(|id| self.view.managed_policy(&id))
            && let ResolvedTarget::IamEntity(named) = &mut resource.resolved_target
        {
            named
                .condition_values
                .push(("iam:PermissionsBoundary".into(), policy.arn().to_string()));
        }
        resource
    }

    /// Returns the named user as a resource, or the caller if there is no name.
    pub(super) fn user_or_self_resource(&self, name: Option<&str>) -> Resource<'a> {
        match (name, self.calling_user()) {
            (Some(name), _) => self.user_resource(name),
            (None, Some(user)) => {
                let shown = user.arn().to_string();
                self.resource(shown, Some(user.arn()), tag_condition_keys(&user.tags))
            }
            (None, None) => self.resource(self.principal.to_string(), None, Vec::new()),
        }
    }

    pub(super) fn group_resource(&self, name: &str) -> Resource<'a> {
        let arn = self.find_group(name).map(|group| group.arn());
        self.resource(self.arn("group", "/", name), arn, Vec::new())
    }

    /// Returns a managed policy, possibly of another account, as a resource.
    ///
    /// # Errors
    /// `InvalidInput` if `arn` is not a policy ARN.
    pub(super) fn policy_resource(&self, arn: &str) -> Result<Resource<'a>, Fault> {
        let owner = policy_owner(arn).ok_or_else(|| messages::invalid_arn(arn))?;
        let policy = self.find_policy(arn);
        let tags = policy.map(|policy| tag_condition_keys(&policy.tags)).unwrap_or_default();
        let found = policy.map(|policy| policy.arn());
        let resource = self.resource(arn.to_owned(), found, tags);
        // AWS managed policies count as owned by the caller's account.
        Ok(Resource { owner: Some(owner.unwrap_or(self.account())), ..resource })
    }

    /// Returns an OIDC provider, possibly of another account, as a resource.
    ///
    /// # Errors
    /// `InvalidInput` if `arn` is not an OIDC provider ARN.
    pub(super) fn oidc_provider_resource(&self, arn: &str) -> Result<Resource<'a>, Fault> {
        let parsed: OidcProviderArn = arn.parse().map_err(|_| messages::invalid_arn(arn))?;
        let provider = self.view.oidc_provider_by_arn(&parsed);
        let tags = provider.map(|provider| tag_condition_keys(&provider.tags)).unwrap_or_default();
        let resource = self.resource(arn.to_owned(), None, tags);
        Ok(Resource { owner: Some(parsed.account), ..resource })
    }

    /// Returns the user, group or role whose policies are simulated, as a resource.
    ///
    /// # Errors
    /// `InvalidInput` if `arn` is not the ARN of a user, a group or a role.
    pub(super) fn policy_source_resource(&self, arn: &str) -> Result<Resource<'a>, Fault> {
        let parsed: IamArn = arn.parse().map_err(|_| messages::invalid_arn(arn))?;
        let resource = match &parsed.resource {
            IamResource::User(name) => self.user_resource(name.as_str()),
            IamResource::Role(name) => self.role_resource(name.as_str()),
            IamResource::Group(name) => self.group_resource(name.as_str()),
            IamResource::Policy(_) => return Err(messages::invalid_arn(arn)),
        };
        Ok(Resource { owner: Some(parsed.account), ..resource })
    }

    /// Returns the resource for an entity that is to be created. With an empty `name`, the resource
    /// is the path prefix.
    pub(super) fn resource_at_path(&self, kind: &str, path: &str, name: &str) -> Resource<'a> {
        self.resource(self.arn(kind, path, name), None, Vec::new())
    }

    /// Returns a renamed entity as a resource, under its new name and path.
    pub(super) fn renamed_resource(
        &self,
        kind: &str,
        old: Option<IamArn>,
        name: &str,
        path: Option<&str>,
    ) -> Resource<'a> {
        let old_path = old.as_ref().map_or("/", |old| old.path.as_str());
        self.resource_at_path(kind, path.unwrap_or(old_path), name)
    }

    pub(super) fn wildcard_resource(&self) -> Resource<'a> {
        Resource::whole_account(self.action, self.account())
    }

    /// Returns a policy's ARN as stored, for condition keys. The request's ARN may differ in case.
    pub(super) fn canonical_policy_arn(&self, arn: &str) -> String {
        self.find_policy(arn).map_or_else(|| arn.to_owned(), |policy| policy.arn().to_string())
    }

    fn arn(&self, kind: &str, path: &str, name: &str) -> String {
        format!("arn:{PARTITION}:iam::{}:{kind}{path}{name}", self.account())
    }

    /// Builds a resource. Policies match the stored `arn`, or `shown` if there is none. Denials
    /// quote only `shown`, so they leak no stored data.
    fn resource(
        &self,
        shown: String,
        arn: Option<IamArn>,
        condition_values: Vec<(String, String)>,
    ) -> Resource<'a> {
        let arn = arn.map_or_else(|| shown.clone(), |arn| arn.to_string());
        Resource {
            action: self.action,
            condition_values: ConditionValues::default(),
            authorising_grant: None,
            days_without_key_usage: None,
            requested_name: RequestedName::IamEntity(shown),
            owner: Some(self.account()),
            resolved_target: ResolvedTarget::IamEntity(IamEntity { arn, condition_values }),
        }
    }
}

/// Adds a request's condition keys to a resource before the resource is authorised.
pub(super) trait ResourceExt<'a>: Sized {
    /// Adds a value for a condition key. An empty value is ignored.
    fn with_condition_key(self, key: ConditionName, value: impl Into<Cow<'a, str>>) -> Self;
    fn with_request_tags(self, tags: &'a [Tag]) -> Self;
    /// Adds the tag keys that the request removes.
    fn with_removed_tag_keys(self, keys: &'a [String]) -> Self;
    /// Authorises this resource with `action` instead of the operation's action.
    fn with_action(self, action: Action) -> Self;
}

impl<'a> ResourceExt<'a> for Resource<'a> {
    fn with_condition_key(mut self, key: ConditionName, value: impl Into<Cow<'a, str>>) -> Self {
        self.condition_values.add(key, value);
        self
    }

    fn with_request_tags(mut self, tags: &'a [Tag]) -> Self {
        self.condition_values.set_tags(tags.iter().map(|tag| (tag.key(), tag.value())));
        self
    }

    fn with_removed_tag_keys(mut self, keys: &'a [String]) -> Self {
        self.condition_values.set_removed_tag_keys(keys);
        self
    }

    fn with_action(self, action: Action) -> Self {
        Self { action, ..self }
    }
}

/// Validates a user name. An invalid name is reported as not found.
fn validate_user_name(name: &str) -> Result<String, Fault> {
    let parsed: UserName = name.parse().map_err(|_| messages::user_not_found(name))?;
    Ok(parsed.to_string())
}

/// Returns a policy ARN's account, or `Some(None)` for AWS. `None` means it is not a policy ARN.
fn policy_owner(arn: &str) -> Option<Option<AccountId>> {
    if let Some(name) = arn.strip_prefix("arn:aws:iam::aws:policy/") {
        return (!name.is_empty()).then_some(None);
    }
    let arn: IamArn = arn.parse().ok()?;
    matches!(arn.resource, IamResource::Policy(_)).then_some(Some(arn.account))
}

fn tag_condition_keys(tags: &std::collections::BTreeMap<String, String>) -> Vec<(String, String)> {
    let keys = ["aws:ResourceTag", "iam:ResourceTag"];
    let condition_values = |(name, value): (&String, &String)| {
        keys.map(|key| (format!("{key}/{name}"), value.clone()))
    };
    tags.iter().flat_map(condition_values).collect()
}
