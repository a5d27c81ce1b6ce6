//! The IAM operations.
//!
//! Each operation is a trait implementation on its request type. A [`Query`] only reads a View. A
//! [`Change`] proposes a command, which the state machine accepts or rejects.

mod access_keys;
mod account;
mod attachments;
mod call;
mod credential_report;
pub mod documents;
mod groups;
mod inline_policies;
mod listing;
mod names;
mod oidc_providers;
mod operator_request;
mod policies;
mod policy_versions;
mod rejections;
mod roles;
mod run;
mod simulated_trust;
mod simulation;
mod simulation_exclusions;
mod tags;
mod to_response;
mod users;

use keystead_api::query::Fault;
use keystead_api::{Message, iam};
use keystead_audit::Parameters;
use keystead_auth::resource::Resource;
use keystead_policy::Action;
use keystead_region::use_source::UsesOf;
use keystead_state_machine::proto::outcome;

use self::call::Call;
use self::run::{run_change, run_query};
use crate::query_call::Handler;

pub use self::operator_request::OperatorRequest;
pub use self::run::authorise_on_named_entity;

trait Operation: Message {
    type Output: Message;

    /// The operation's name in the API.
    const OPERATION: &'static str;
    /// The policy action that the caller needs permission for.
    const ACTION: Action;

    /// Returns the resource on which the action must be allowed.
    fn target<'a>(&'a self, call: Call<'a>) -> Result<Resource<'a>, Fault>;

    /// Returns a second resource that must be authorised, possibly with a different action.
    fn second_target<'a>(&'a self, _call: Call<'a>) -> Option<Resource<'a>> {
        None
    }
}

/// A read-only operation.
trait Query: Operation {
    /// Returns whose last uses the response shows. They are fetched from all members first.
    fn shown_uses(&self, _call: Call<'_>) -> Option<UsesOf> {
        None
    }

    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault>;
}

/// An operation that changes the state.
trait Change: Operation {
    /// Builds the command to propose. Existence checks are left to the state machine, so that a
    /// retried request gets the outcome of its first attempt.
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault>;

    /// Builds the response from a View that includes the change.
    fn respond(&self, _call: Call<'_>, _outcome: &outcome::Result) -> Result<Self::Output, Fault> {
        Ok(Self::Output::default())
    }

    /// Returns the audit record's `responseElements`, which must never contain a secret.
    fn audit_response(_output: &Self::Output) -> Parameters {
        Parameters::new()
    }
}

/// Implements [`Operation`] for a request type. The closure returns the resource to authorise, and
/// `also` adds a second resource. Several operations can share one closure.
macro_rules! operation {
    ($name:ident: $input:ident => $output:ident, |$this:ident, $call:ident| $target:expr
        $(, also |$also_this:ident, $also_call:ident| $also:expr)?) => {
        impl $crate::iam::Operation for keystead_api::iam::$input {
            type Output = keystead_api::iam::$output;

            const OPERATION: &'static str = stringify!($name);
            const ACTION: keystead_policy::Action =
                keystead_policy::action!(concat!("iam:", stringify!($name)));

            fn target<'a>(
                &'a self,
                $call: $crate::iam::call::Call<'a>,
            ) -> Result<keystead_auth::resource::Resource<'a>, keystead_api::query::Fault> {
                let $this = self;
                Ok($target)
            }

            $(fn second_target<'a>(
                &'a self,
                $also_call: $crate::iam::call::Call<'a>,
            ) -> Option<keystead_auth::resource::Resource<'a>> {
                let $also_this = self;
                $also
            })?
        }
    };
    ($($name:ident: $input:ident => $output:ident,)+ |$this:ident, $call:ident| $target:expr) => {
        $(operation!($name: $input => $output, |$this, $call| $target);)+
    };
}

use operation;

macro_rules! operation_table {
    (queries: $($query:ident)+; changes: $($change:ident)+;) => {
        /// The handlers of all IAM operations, by name.
        pub const OPERATIONS: &[(&str, Handler)] = &[
            $((<iam::$query as Operation>::OPERATION, run_query::<iam::$query>),)+
            $((<iam::$change as Operation>::OPERATION, run_change::<iam::$change>),)+
        ];
    };
}

operation_table! {
    queries:
        GetUserRequest
        ListUsersRequest
        ListUserTagsRequest
        ListAccessKeysRequest
        GetAccessKeyLastUsedRequest
        GetUserPolicyRequest
        ListUserPoliciesRequest
        ListAttachedUserPoliciesRequest
        GetRoleRequest
        ListRolesRequest
        ListRoleTagsRequest
        GetRolePolicyRequest
        ListRolePoliciesRequest
        ListAttachedRolePoliciesRequest
        GetOpenIdConnectProviderRequest
        ListOpenIdConnectProvidersRequest
        ListOpenIdConnectProviderTagsRequest
        GetGroupRequest
        ListGroupsRequest
        ListGroupsForUserRequest
        GetGroupPolicyRequest
        ListGroupPoliciesRequest
        ListAttachedGroupPoliciesRequest
        GetPolicyRequest
        ListPoliciesRequest
        ListPolicyTagsRequest
        ListEntitiesForPolicyRequest
        GetPolicyVersionRequest
        ListPolicyVersionsRequest
        GetAccountSummaryRequest
        GenerateCredentialReportRequest
        GetCredentialReportRequest
        GetAccountAuthorizationDetailsRequest
        SimulatePrincipalPolicyRequest
        SimulateCustomPolicyRequest
        GetContextKeysForPrincipalPolicyRequest
        GetContextKeysForCustomPolicyRequest;
    changes:
        CreateUserRequest
        UpdateUserRequest
        DeleteUserRequest
        TagUserRequest
        UntagUserRequest
        PutUserPermissionsBoundaryRequest
        DeleteUserPermissionsBoundaryRequest
        CreateAccessKeyRequest
        UpdateAccessKeyRequest
        DeleteAccessKeyRequest
        PutUserPolicyRequest
        DeleteUserPolicyRequest
        AttachUserPolicyRequest
        DetachUserPolicyRequest
        CreateRoleRequest
        UpdateRoleRequest
        UpdateRoleDescriptionRequest
        UpdateAssumeRolePolicyRequest
        DeleteRoleRequest
        TagRoleRequest
        UntagRoleRequest
        PutRolePermissionsBoundaryRequest
        DeleteRolePermissionsBoundaryRequest
        PutRolePolicyRequest
        DeleteRolePolicyRequest
        AttachRolePolicyRequest
        DetachRolePolicyRequest
        CreateOpenIdConnectProviderRequest
        DeleteOpenIdConnectProviderRequest
        AddClientIdToOpenIdConnectProviderRequest
        RemoveClientIdFromOpenIdConnectProviderRequest
        UpdateOpenIdConnectProviderThumbprintRequest
        TagOpenIdConnectProviderRequest
        UntagOpenIdConnectProviderRequest
        CreateGroupRequest
        UpdateGroupRequest
        DeleteGroupRequest
        AddUserToGroupRequest
        RemoveUserFromGroupRequest
        PutGroupPolicyRequest
        DeleteGroupPolicyRequest
        AttachGroupPolicyRequest
        DetachGroupPolicyRequest
        CreatePolicyRequest
        DeletePolicyRequest
        TagPolicyRequest
        UntagPolicyRequest
        CreatePolicyVersionRequest
        SetDefaultPolicyVersionRequest
        DeletePolicyVersionRequest;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_iam_operation_has_a_handler() {
        let mut built: Vec<_> = OPERATIONS.iter().map(|(name, _)| *name).collect();
        built.sort_unstable();
        let known: Vec<_> = keystead_api::iam_operations().iter().map(|known| known.name).collect();
        assert_eq!(built, known);
    }
}
