//! Computes the condition keys of a request for policy evaluation: `kms:` keys and global keys.

use std::collections::BTreeMap;

use keystead_policy::{Context, UnknownKeys, condition};
use keystead_state_machine::{GrantConstraints, Key, Pairs, UNKNOWN_CLAIMS_VERSION, View};
use keystead_types::{
    AccountId, KeyId, KeySpec, KeyUsage, KmsArn, Origin, Principal, Region, ServiceName, UnixMillis,
};

use crate::context::{ClientInfo, RequestContext};
use crate::pending_managed_key::PendingManagedKey;
use crate::resource::{RequestedName, ResolvedTarget, Resource};
use crate::sessions::{Session, SessionKind, SessionTag};

/// The properties of a key that conditions can test. The key need not exist yet.
pub struct KeyProperties<'a> {
    pub id: KeyId,
    pub spec: KeySpec,
    pub usage: KeyUsage,
    pub origin: Origin,
    /// The primary Region, if this is a multi-Region key.
    pub primary_region: Option<&'a Region>,
    pub tags: &'a Pairs,
}

impl<'a> From<&'a Key> for KeyProperties<'a> {
    fn from(key: &'a Key) -> Self {
        let Key { id, spec, usage, origin, tags, .. } = key;
        let primary = key.multi_region.as_deref().map(|related_keys| &related_keys.primary);
        Self { id: *id, spec: *spec, usage: *usage, origin: *origin, primary_region: primary, tags }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Simulation {
    pub time: UnixMillis,
    /// Condition keys whose values override the computed ones.
    pub overrides: Vec<(String, Vec<String>)>,
}

#[derive(Clone, Copy)]
pub enum RequestSource<'a> {
    Request(&'a RequestContext),
    Simulation(&'a Simulation),
}

/// The inputs from which condition keys are computed: caller, request and state.
#[derive(Clone, Copy)]
pub struct ConditionInputs<'a> {
    pub view: &'a View,
    pub region: &'a Region,
    /// `None` for principals that policies name but that cannot call Keystead, such as services.
    pub principal: Option<&'a Principal>,
    pub session: Option<&'a Session>,
    pub source: RequestSource<'a>,
}

impl ConditionInputs<'_> {
    /// Returns all condition keys for one resource of the request.
    pub fn context_for(&self, resource: &Resource<'_>) -> Context {
        self.fill_context(Context::new(), resource)
    }

    /// Like [`Self::context_for`], for an empty context that may need only some of the keys.
    pub(crate) fn fill_context(&self, mut context: Context, resource: &Resource<'_>) -> Context {
        if let Some(principal) = self.principal {
            self.add_principal_conditions(principal, &mut context);
            // AWS KMS sets this key even for requests that name no KMS key.
            if resource.action.name().starts_with("kms:") {
                context.add_declared(condition!("kms:CallerAccount"), principal.account());
                if let Some(via) = self.via_service() {
                    context.add_declared(
                        condition!("kms:ViaService"),
                        via.via_service_value(self.region),
                    );
                }
            }
        }
        self.add_request_conditions(&mut context);
        match &resource.resolved_target {
            ResolvedTarget::Key(key) | ResolvedTarget::ReviewedKey(key) => {
                self.add_key_properties(&KeyProperties::from(&**key), &mut context)
            }
            ResolvedTarget::PendingManagedKey(pending) => {
                self.add_pending_key_properties(pending, &mut context)
            }
            ResolvedTarget::Grant { grant, key } => {
                self.add_tags_and_aliases(key.id, &key.tags, &mut context);
                add_grant_constraints(&grant.constraints, &mut context);
            }
            ResolvedTarget::Role(role) => {
                for (key, value) in &role.tags {
                    for family in ["aws:ResourceTag", "iam:ResourceTag"] {
                        context.add(&format!("{family}/{key}"), value);
                    }
                }
            }
            ResolvedTarget::IamEntity(named) => {
                named.condition_values.iter().for_each(|(key, value)| context.add(key, value));
            }
            _ => {}
        }
        if let Some(owner) = resource.owner {
            context.add_declared(condition!("aws:ResourceAccount"), owner);
        }
        if let Some(days) = resource.days_without_key_usage {
            context.add_declared(condition!("kms:TrailingDaysWithoutKeyUsage"), days);
        }
        if let RequestedName::Arn(KmsArn::Alias(alias)) = &resource.requested_name
            && !matches!(resource.resolved_target, ResolvedTarget::Alias(_))
        {
            context.add_declared(condition!("kms:RequestAlias"), alias.name.as_str());
        }
        resource.condition_values.add_to(&mut context);
        if let RequestSource::Simulation(simulation) = self.source {
            simulation.apply_overrides(&mut context);
        }
        context
    }

    /// Returns the condition keys that depend only on the principal.
    pub fn caller_context(&self) -> Context {
        let mut context = Context::new();
        if let Some(principal) = self.principal {
            self.add_principal_conditions(principal, &mut context);
            context.add_declared(condition!("kms:CallerAccount"), principal.account());
        }
        context
    }

    /// Returns the service that acts for the principal, if any.
    fn via_service(&self) -> Option<&ServiceName> {
        Some(&self.session?.via_service.as_ref()?.service)
    }

    fn add_principal_conditions(&self, principal: &Principal, context: &mut Context) {
        match principal {
            Principal::Service { account, name } => {
                self.add_service_conditions(*account, name, context)
            }
            _ => self.add_iam_principal_conditions(principal, context),
        }
    }

    /// Adds the condition keys of a service principal, and the source ARN and account that it sent.
    fn add_service_conditions(
        &self,
        account: AccountId,
        name: &ServiceName,
        context: &mut Context,
    ) {
        context.add_declared(condition!("aws:PrincipalIsAWSService"), "true");
        context.add_declared(condition!("aws:ViaAWSService"), "false");
        context.add_declared(condition!("aws:PrincipalAccount"), account);
        context.add_declared(condition!("aws:PrincipalServiceName"), name.as_str());
        context.add_declared(condition!("aws:PrincipalServiceNamesList"), name.as_str());
        let RequestSource::Request(request) = self.source else { return };
        let ClientInfo { source_arn, source_account, .. } = &request.client;
        for (key, value) in [
            (condition!("aws:SourceArn"), source_arn),
            (condition!("aws:SourceAccount"), source_account),
        ] {
            if let Some(text) = value {
                context.add_declared(key, text);
            }
        }
    }

    /// Adds the condition keys of a root user, user or session, and of any service acting for it.
    fn add_iam_principal_conditions(&self, principal: &Principal, context: &mut Context) {
        let arn = principal.role_arn().unwrap_or_else(|| principal.to_string());
        context.add_declared(condition!("aws:PrincipalArn"), arn);
        context.add_declared(condition!("aws:PrincipalAccount"), principal.account());
        context.add_declared(condition!("aws:userid"), principal.unique_id());
        context.add_declared(condition!("aws:PrincipalIsAWSService"), "false");
        let via = self.via_service();
        context.add_declared(
            condition!("aws:ViaAWSService"),
            if via.is_some() { "true" } else { "false" },
        );
        if let Some(via) = via {
            for key in [
                condition!("aws:CalledVia"),
                condition!("aws:CalledViaFirst"),
                condition!("aws:CalledViaLast"),
            ] {
                context.add_declared(key, via.as_str());
            }
        }
        match principal {
            Principal::Root(_) => context.add_declared(condition!("aws:PrincipalType"), "Account"),
            Principal::User { .. } => context.add_declared(condition!("aws:PrincipalType"), "User"),
            Principal::Session { .. } => {
                context.add_declared(condition!("aws:PrincipalType"), "AssumedRole")
            }
            Principal::Federated { .. } => {
                context.add_declared(condition!("aws:PrincipalType"), "FederatedUser")
            }
            Principal::Service { .. } => {}
        }
        if let Some(name) = principal.user_name() {
            context.add_declared(condition!("aws:username"), name);
        }
        self.add_principal_tags(principal, context);
        if let Some(issued_at) = self.token_issue_time(principal) {
            context.add_declared(condition!("aws:TokenIssueTime"), issued_at);
            // Keystead has no MFA devices.
            context.add_declared(condition!("aws:MultiFactorAuthPresent"), "false");
        }
        if let Some(session) = self.session {
            if !session.source_identity.is_empty() {
                context.add_declared(condition!("aws:SourceIdentity"), &session.source_identity);
            }
            if let Some(provider) = session.direct_oidc_provider() {
                context.add_declared(condition!("aws:FederatedProvider"), provider);
                let key = |claim| format!("{}:{claim}", provider.issuer);
                context.add(&key("sub"), &session.subject);
                if let Some(claims) = &session.claims {
                    context.add(&key("aud"), &claims.audience);
                    for method in claims.methods.iter().flatten() {
                        context.add(&key("amr"), method);
                    }
                }
                // During an upgrade, `report` can list the policies before they deny anybody.
                if self.view.cluster_version() >= UNKNOWN_CLAIMS_VERSION {
                    context.add_unknown(UnknownKeys::ClaimsExcept {
                        issuer: provider.issuer.clone(),
                        known: session.known_claims(),
                    });
                }
            }
        }
    }

    /// A simulated session begins at the time of its request.
    fn token_issue_time(&self, principal: &Principal) -> Option<UnixMillis> {
        match (self.session, self.source, principal) {
            (Some(session), ..) => {
                (session.kind != SessionKind::StoredForAccessKey).then_some(session.issued_at)
            }
            (
                None,
                RequestSource::Simulation(simulation),
                Principal::Session { .. } | Principal::Federated { .. },
            ) => Some(simulation.time),
            _ => None,
        }
    }

    /// Adds the principal's tags. A session tag overrides the user's or role's tag of that name.
    fn add_principal_tags(&self, principal: &Principal, context: &mut Context) {
        const NO_TAGS: &BTreeMap<String, SessionTag> = &BTreeMap::new();
        let own = self.session.map_or(NO_TAGS, |session| &session.tags);
        let hidden = |key: &str| own.keys().any(|tag| is_same_tag_key(tag, key));
        let inherited = self.view.principal_tags(principal).filter(|(key, _)| !hidden(key));
        let own = own.iter().map(|(key, tag)| (key.as_str(), tag.value.as_str()));
        for (key, value) in inherited.chain(own) {
            context.add(&format!("aws:PrincipalTag/{key}"), value);
        }
    }

    fn add_request_conditions(&self, context: &mut Context) {
        let time = match self.source {
            RequestSource::Request(request) => request.arrived_at,
            RequestSource::Simulation(simulation) => simulation.time,
        };
        // Use the later of the node's clock and the replicated clock, so that a node with a slow
        // clock does not evaluate conditions at a time that has already passed.
        let now = UnixMillis(time.0.max(self.view.clock().0));
        context.add_declared(condition!("aws:CurrentTime"), now);
        context.add_declared(condition!("aws:EpochTime"), now.seconds());
        context.add_declared(condition!("aws:RequestedRegion"), self.region.as_str());
        let RequestSource::Request(request) = self.source else { return };
        let ClientInfo { address, is_secure, user_agent, referer, .. } = &request.client;
        context.add_declared(condition!("aws:SourceIp"), address);
        context.add_declared(
            condition!("aws:SecureTransport"),
            if *is_secure { "true" } else { "false" },
        );
        for (key, value) in [
            (condition!("aws:UserAgent"), user_agent.as_deref()),
            (condition!("aws:referer"), referer.as_deref()),
            (condition!("keystead:StoredKeyUse"), request.stored_key_use),
        ] {
            if let Some(text) = value {
                context.add_declared(key, text);
            }
        }
    }

    /// Returns the condition keys for the lockout check: those of a later PutKeyPolicy on `key`
    /// that comes from the same caller and client and has only the required parameters.
    pub fn lockout_check_context(&self, key: &KeyProperties<'_>, owner: AccountId) -> Context {
        let mut context = self.caller_context();
        self.add_request_conditions(&mut context);
        self.add_key_properties(key, &mut context);
        context.add_declared(condition!("aws:ResourceAccount"), owner);
        context.add_default(condition!("kms:PolicyName").name(), "default");
        context.add_default(condition!("kms:BypassPolicyLockoutSafetyCheck").name(), "false");
        context
    }

    /// Adds the condition keys that the AWS managed key will have once it is created.
    fn add_pending_key_properties(&self, pending: &PendingManagedKey, context: &mut Context) {
        self.add_key_properties(&KeyProperties::from(&*pending.key), context);
        context.add_declared(condition!("kms:ResourceAliases"), pending.alias.as_str());
    }

    fn add_key_properties(&self, key: &KeyProperties<'_>, context: &mut Context) {
        context.add_declared(condition!("kms:KeyOrigin"), key.origin.as_str());
        for name in [condition!("kms:KeySpec"), condition!("kms:CustomerMasterKeySpec")] {
            context.add_declared(name, key.spec.as_str());
        }
        for name in [condition!("kms:KeyUsage"), condition!("kms:CustomerMasterKeyUsage")] {
            context.add_declared(name, key.usage.as_str());
        }
        context.add_declared(
            condition!("kms:MultiRegion"),
            if key.id.is_multi_region() { "true" } else { "false" },
        );
        if let Some(primary) = key.primary_region {
            let primary = *primary == *self.region;
            context.add_declared(
                condition!("kms:MultiRegionKeyType"),
                if primary { "PRIMARY" } else { "REPLICA" },
            );
        }
        self.add_tags_and_aliases(key.id, key.tags, context);
    }

    fn add_tags_and_aliases(&self, id: KeyId, tags: &Pairs, context: &mut Context) {
        for (name, value) in tags.iter() {
            context.add(&format!("aws:ResourceTag/{name}"), value);
        }
        for alias in self.view.aliases_of_key(id) {
            context.add_declared(condition!("kms:ResourceAliases"), alias.as_str());
        }
    }
}

/// Compares without regard to case, as a [`Context`] does.
fn is_same_tag_key(one: &str, other: &str) -> bool {
    if one.is_ascii() && other.is_ascii() {
        return one.eq_ignore_ascii_case(other);
    }
    one.to_lowercase() == other.to_lowercase()
}

/// Adds the condition keys for the constraints of a grant that is being retired.
fn add_grant_constraints(constraints: &GrantConstraints, context: &mut Context) {
    let GrantConstraints { context_equals, context_subset, source_arn } = constraints;
    for (name, given) in [
        ("EncryptionContextEquals", context_equals.is_some()),
        ("EncryptionContextSubset", context_subset.is_some()),
        ("SourceArn", source_arn.is_some()),
    ] {
        if given {
            context.add_declared(condition!("kms:GrantConstraintType"), name);
        }
    }
    for (key, value) in context_equals.iter().chain(context_subset).flat_map(Pairs::iter) {
        context.add(&format!("kms:EncryptionContext:{key}"), value);
        context.add_declared(condition!("kms:EncryptionContextKeys"), key);
    }
}

impl Simulation {
    fn apply_overrides(&self, context: &mut Context) {
        for (key, values) in &self.overrides {
            context.remove(key);
            for value in values {
                context.add(key, value);
            }
        }
    }
}
