//! Roles, their trust policies and their permissions boundaries.

use keystead_api::iam;
use keystead_api::query::{Fault, messages};
use keystead_audit::Parameters;
use keystead_crypto::random;
use keystead_policy::{action, condition};
use keystead_region::use_source::UsesOf;
use keystead_state_machine::limits::ROLE_SESSION_SECONDS;
use keystead_state_machine::proto::{self, outcome};
use keystead_types::{RoleId, RoleName};

use super::call::{Call, ResourceExt};
use super::listing::{Listing, paged};
use super::{Change, Operation, Query, documents, names, operation, tags, to_response};

operation!(CreateRole: CreateRoleRequest => CreateRoleResponse, |this, call| {
    let role = call.resource_at_path("role", names::parse_path(this.path.as_deref())?.as_str(), this.role_name());
    let boundary = call.canonical_policy_arn(this.permissions_boundary());
    role.with_request_tags(&this.tags).with_condition_key(condition!("iam:PermissionsBoundary"), boundary)
}, also |this, call| {
    let path = names::parse_path(this.path.as_deref()).ok()?;
    let role = call.resource_at_path("role", path.as_str(), this.role_name());
    (!this.tags.is_empty()).then(|| role.with_request_tags(&this.tags).with_action(action!("iam:TagRole")))
});

operation!(
    GetRole: GetRoleRequest => GetRoleResponse,
    UpdateRole: UpdateRoleRequest => UpdateRoleResponse,
    UpdateRoleDescription: UpdateRoleDescriptionRequest => UpdateRoleDescriptionResponse,
    UpdateAssumeRolePolicy: UpdateAssumeRolePolicyRequest => UpdateAssumeRolePolicyResponse,
    DeleteRole: DeleteRoleRequest => DeleteRoleResponse,
    |this, call| call.role_resource(this.role_name())
);

operation!(ListRoles: ListRolesRequest => ListRolesResponse, |this, call| {
    call.resource_at_path("role", this.path_prefix.as_deref().unwrap_or("/"), "")
});

operation!(
    PutRolePermissionsBoundary:
    PutRolePermissionsBoundaryRequest => PutRolePermissionsBoundaryResponse,
    |this, call| {
        let boundary = call.canonical_policy_arn(this.permissions_boundary());
        call.role_resource(this.role_name()).with_condition_key(condition!("iam:PermissionsBoundary"), boundary)
    }
);

operation!(
    DeleteRolePermissionsBoundary:
    DeleteRolePermissionsBoundaryRequest => DeleteRolePermissionsBoundaryResponse,
    |this, call| call.role_resource_with_boundary(this.role_name())
);

impl Change for iam::CreateRoleRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let boundary = self.permissions_boundary.as_deref();
        Ok(proto::CreateRole {
            role_id: RoleId::from_random(random::bytes().map_err(|_| messages::internal())?)
                .to_string(),
            account: call.account().number(),
            path: names::parse_path(self.path.as_deref())?.to_string(),
            name: names::validate_name::<RoleName>(self.role_name(), "roleName")?,
            description: self.description().to_owned(),
            max_session_seconds: max_session_seconds(self.max_session_duration)
                .unwrap_or(*ROLE_SESSION_SECONDS.start()),
            trust_policy: documents::validate_trust_policy(self.assume_role_policy_document())?,
            tags: tags::validated_tag_map(&self.tags, tags::CaseSensitivity::Insensitive)?,
            boundary: boundary
                .map(|arn| call.boundary_name_or_arn(arn))
                .transpose()?
                .unwrap_or_default(),
        }
        .into())
    }

    fn respond(&self, call: Call<'_>, _: &outcome::Result) -> Result<Self::Output, Fault> {
        let role = call.role(self.role_name())?;
        Ok(Self::Output { role: Some(to_response::detailed_role(call.view, role)) })
    }

    fn audit_response(output: &Self::Output) -> Parameters {
        Parameters::from_message(output)
    }
}

impl Query for iam::GetRoleRequest {
    fn shown_uses(&self, call: Call<'_>) -> Option<UsesOf> {
        Some(UsesOf::Identity(call.role(self.role_name()).ok()?.id.to_string()))
    }

    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let role = call.role(self.role_name())?;
        let role_last_used = Some(to_response::role_last_used(call, role));
        let role = iam::Role { role_last_used, ..to_response::detailed_role(call.view, role) };
        Ok(Self::Output { role: Some(role) })
    }
}

impl Query for iam::ListRolesRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let listing =
            Listing::new(call, Self::OPERATION, "", self.marker.as_deref(), self.max_items);
        let after: Option<RoleName> = listing.previous_last_id()?;
        let roles = call
            .view
            .roles_of(call.account(), after.as_ref())
            .filter(|role| role.path.as_str().starts_with(self.path_prefix()));
        Ok(paged!(
            listing.page(
                roles,
                |role| role.name.to_string(),
                |role| to_response::role_summary(call.view, role)
            )?,
            roles
        ))
    }
}

impl Change for iam::UpdateRoleRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let role = call.role_ref(self.role_name())?;
        Ok(proto::UpdateRole {
            account: role.account,
            role: role.name,
            description: self.description.clone(),
            max_session_seconds: max_session_seconds(self.max_session_duration),
        }
        .into())
    }
}

impl Change for iam::UpdateRoleDescriptionRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let role = call.role_ref(self.role_name())?;
        let (account, role) = (role.account, role.name);
        let description = Some(self.description().to_owned());
        Ok(proto::UpdateRole { account, role, description, max_session_seconds: None }.into())
    }

    fn respond(&self, call: Call<'_>, _: &outcome::Result) -> Result<Self::Output, Fault> {
        let role = call.role(self.role_name())?;
        Ok(Self::Output { role: Some(to_response::detailed_role(call.view, role)) })
    }
}

impl Change for iam::UpdateAssumeRolePolicyRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let role = call.role_ref(self.role_name())?;
        let (account, role) = (role.account, role.name);
        let trust_policy = documents::validate_trust_policy(self.policy_document())?;
        Ok(proto::UpdateAssumeRolePolicy { account, role, trust_policy }.into())
    }
}

impl Change for iam::DeleteRoleRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let entity = Some(call.role_ref(self.role_name())?);
        Ok(proto::DeleteEntity { entity }.into())
    }
}

impl Change for iam::PutRolePermissionsBoundaryRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let role = call.role_ref(self.role_name())?;
        let policy = call.boundary_name_or_arn(self.permissions_boundary())?;
        let (account, role) = (role.account, role.name);
        Ok(proto::PutRoleBoundary { account, role, policy }.into())
    }
}

impl Change for iam::DeleteRolePermissionsBoundaryRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let role = call.role_ref(self.role_name())?;
        let (account, role) = (role.account, role.name);
        Ok(proto::DeleteRoleBoundary { account, role }.into())
    }
}

/// Converts a session duration to `u32`. Request validation has already checked its range.
fn max_session_seconds(given: Option<i32>) -> Option<u32> {
    given.and_then(|seconds| u32::try_from(seconds).ok())
}
