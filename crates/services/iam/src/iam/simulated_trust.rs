//! Gives a simulated request for a role the trust policy and the condition keys of a real request.

use keystead_auth::condition_values::ConditionValues;
use keystead_auth::conditions::{ConditionInputs, RequestSource, Simulation};
use keystead_auth::resource::{IamEntity, RequestedName, ResolvedTarget, Resource};
use keystead_policy::{Context, Document, action};
use keystead_region::clock;
use keystead_types::{AccountId, IamArn, IamResource, Principal};

use super::call::Call;

/// What a simulation knows about a request to assume a role.
pub(super) struct TrustInputs<'a> {
    pub(super) call: Call<'a>,
    pub(super) caller_arn: &'a str,
    /// The parameter `ResourcePolicy`. It replaces the role's own trust policy.
    pub(super) given_policy: Option<&'a Document>,
    pub(super) given_context: &'a Context,
    /// The owner of a resource whose name has no account.
    pub(super) default_owner: AccountId,
    /// Whether the simulation may read the entities of the calling account.
    pub(super) reads_entities: bool,
}

pub(super) struct Trust<'a> {
    pub(super) policy: &'a Document,
    pub(super) owner: AccountId,
    /// The simulated caller, if it is a user or a role of the calling account.
    pub(super) principal: Option<Principal>,
    pub(super) context: Context,
}

impl<'a> TrustInputs<'a> {
    /// Returns `None` if no trust policy is known for the resource. Adds the work of checking the
    /// real caller to `steps`.
    pub(super) fn resolve(&self, resource: &str, steps: &mut u64) -> Option<Trust<'a>> {
        let arn = resource.parse::<IamArn>().ok();
        let owner = arn.as_ref().map_or(self.default_owner, |arn| arn.account);
        if !self.reads_entities {
            let context = self.given_context.clone();
            return Some(Trust { policy: self.given_policy?, owner, principal: None, context });
        }
        let role = arn.and_then(|arn| {
            let name = arn.role_name()?.as_str();
            let role = self.call.find_role(name).filter(|role| role.arn() == arn)?;
            // The results would reveal the role's tags and its trust policy.
            self.call
                .may(action!("iam:GetRole"), self.call.role_resource(name), steps)
                .then_some(role)
        });
        let policy = self.given_policy.or(role.map(|role| &role.trust_policy.document))?;
        let resolved_target = match role {
            Some(role) => ResolvedTarget::Role(role.clone()),
            None => ResolvedTarget::IamEntity(IamEntity {
                arn: resource.to_owned(),
                condition_values: Vec::new(),
            }),
        };
        let resource = Resource {
            action: action!("sts:AssumeRole"),
            condition_values: ConditionValues::default(),
            authorising_grant: None,
            days_without_key_usage: None,
            requested_name: RequestedName::Role(resource.to_owned()),
            owner: Some(owner),
            resolved_target,
        };
        let principal = self.principal(steps);
        let context = self.context(principal.as_ref(), &resource);
        Some(Trust { policy, owner, principal, context })
    }

    fn principal(&self, steps: &mut u64) -> Option<Principal> {
        let arn: IamArn = self.caller_arn.parse().ok()?;
        // The results would reveal the tags of anybody whom `CallerArn` names.
        let resource = self.call.policy_source_resource(self.caller_arn).ok()?;
        if !self.call.may(action!("iam:SimulatePrincipalPolicy"), resource, steps) {
            return None;
        }
        let account = arn.account;
        let path_and_name = arn.path_and_name().into();
        match &arn.resource {
            IamResource::User(name) => {
                let user = self.call.find_user(name.as_str()).filter(|user| user.arn() == arn)?;
                Some(Principal::User {
                    account,
                    name: path_and_name,
                    id: user.id.to_string().into(),
                })
            }
            IamResource::Role(name) => {
                let role = self.call.find_role(name.as_str()).filter(|role| role.arn() == arn)?;
                let id = role.id.to_string().into();
                Some(Principal::Session {
                    account,
                    role: path_and_name,
                    id,
                    session: "simulated".into(),
                })
            }
            _ => None,
        }
    }

    fn context(&self, principal: Option<&Principal>, resource: &Resource<'_>) -> Context {
        let given = self.given_context.iter();
        let overrides = given.map(|(key, values, _)| (key.to_owned(), values.to_vec())).collect();
        let inputs = ConditionInputs {
            view: self.call.view,
            region: self.call.region.name(),
            principal,
            session: None,
            source: RequestSource::Simulation(&Simulation { time: clock::now(), overrides }),
        };
        inputs.context_for(resource)
    }
}
