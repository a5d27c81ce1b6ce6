//! Users and their permissions boundaries.

use keystead_api::iam;
use keystead_api::query::{Fault, messages};
use keystead_audit::Parameters;
use keystead_crypto::random;
use keystead_policy::{action, condition};
use keystead_state_machine::proto::{self, outcome};
use keystead_types::{UserId, UserName};

use super::call::{Call, ResourceExt};
use super::listing::{Listing, paged};
use super::to_response::{self, to_timestamp};
use super::{Change, Operation, Query, names, operation, tags};

operation!(CreateUser: CreateUserRequest => CreateUserResponse, |this, call| {
    let user = call.resource_at_path("user", names::parse_path(this.path.as_deref())?.as_str(), this.user_name());
    let boundary = call.canonical_policy_arn(this.permissions_boundary());
    user.with_request_tags(&this.tags).with_condition_key(condition!("iam:PermissionsBoundary"), boundary)
}, also |this, call| {
    let path = names::parse_path(this.path.as_deref()).ok()?;
    let user = call.resource_at_path("user", path.as_str(), this.user_name());
    (!this.tags.is_empty()).then(|| user.with_request_tags(&this.tags).with_action(action!("iam:TagUser")))
});

operation!(GetUser: GetUserRequest => GetUserResponse, |this, call| {
    call.user_or_self_resource(this.user_name.as_deref())
});

operation!(ListUsers: ListUsersRequest => ListUsersResponse, |this, call| {
    call.resource_at_path("user", this.path_prefix.as_deref().unwrap_or("/"), "")
});

operation!(UpdateUser: UpdateUserRequest => UpdateUserResponse, |this, call| {
    call.user_resource(this.user_name())
}, also |this, call| {
    // The action must also be allowed on the user's new name and path.
    let user = call.find_user(this.user_name());
    let old_name = user.map_or(this.user_name(), |user| user.name.as_str());
    let name = this.new_user_name.as_deref().unwrap_or(old_name);
    let old = user.map(|user| user.arn());
    Some(call.renamed_resource("user", old, name, this.new_path.as_deref()))
});

operation!(DeleteUser: DeleteUserRequest => DeleteUserResponse, |this, call| {
    call.user_resource(this.user_name())
});

operation!(
    PutUserPermissionsBoundary:
    PutUserPermissionsBoundaryRequest => PutUserPermissionsBoundaryResponse,
    |this, call| {
        let boundary = call.canonical_policy_arn(this.permissions_boundary());
        call.user_resource(this.user_name()).with_condition_key(condition!("iam:PermissionsBoundary"), boundary)
    }
);

operation!(
    DeleteUserPermissionsBoundary:
    DeleteUserPermissionsBoundaryRequest => DeleteUserPermissionsBoundaryResponse,
    |this, call| call.user_resource_with_boundary(this.user_name())
);

impl Change for iam::CreateUserRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let boundary = self.permissions_boundary.as_deref();
        Ok(proto::CreateUser {
            user_id: UserId::from_random(random::bytes().map_err(|_| messages::internal())?)
                .to_string(),
            account: call.account().number(),
            path: names::parse_path(self.path.as_deref())?.to_string(),
            name: names::validate_name::<UserName>(self.user_name(), "userName")?,
            tags: tags::validated_tag_map(&self.tags, tags::CaseSensitivity::Insensitive)?,
            boundary: boundary
                .map(|arn| call.boundary_name_or_arn(arn))
                .transpose()?
                .unwrap_or_default(),
        }
        .into())
    }

    fn respond(&self, call: Call<'_>, _: &outcome::Result) -> Result<Self::Output, Fault> {
        let user = call.user(self.user_name())?;
        Ok(Self::Output { user: Some(to_response::detailed_user(call.view, user)) })
    }

    fn audit_response(output: &Self::Output) -> Parameters {
        Parameters::from_message(output)
    }
}

impl Query for iam::GetUserRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let user = match call.user_or_self(self.user_name.as_deref())? {
            Some(user) => to_response::detailed_user(call.view, user),
            None => root_as_user(call),
        };
        Ok(Self::Output { user: Some(user) })
    }
}

/// Returns the account root in the form of an IAM user, as GetUser does in AWS.
fn root_as_user(call: Call<'_>) -> iam::User {
    let account = call.view.account(call.account());
    iam::User {
        user_id: Some(call.account().to_string()),
        arn: Some(call.principal.to_string()),
        create_date: account.and_then(|account| to_timestamp(account.created)),
        ..Default::default()
    }
}

impl Query for iam::ListUsersRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let listing =
            Listing::new(call, Self::OPERATION, "", self.marker.as_deref(), self.max_items);
        let after: Option<UserName> = listing.previous_last_id()?;
        let users = call
            .view
            .users_of(call.account(), after.as_ref())
            .filter(|user| user.path.as_str().starts_with(self.path_prefix()));
        Ok(paged!(
            listing.page(
                users,
                |user| user.name.to_string(),
                |user| to_response::user_summary(user)
            )?,
            users
        ))
    }
}

impl Change for iam::UpdateUserRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let entity = call.user_ref(self.user_name())?;
        let name = self.new_user_name.as_deref();
        names::rename_command::<UserName>(entity, name, "newUserName", self.new_path.as_deref())
    }
}

impl Change for iam::DeleteUserRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let entity = Some(call.user_ref(self.user_name())?);
        Ok(proto::DeleteEntity { entity }.into())
    }
}

impl Change for iam::PutUserPermissionsBoundaryRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let user = call.user_ref(self.user_name())?;
        let policy = call.boundary_name_or_arn(self.permissions_boundary())?;
        let (account, user) = (user.account, user.name);
        Ok(proto::PutPermissionsBoundary { account, user, policy }.into())
    }
}

impl Change for iam::DeleteUserPermissionsBoundaryRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let user = call.user_ref(self.user_name())?;
        let (account, user) = (user.account, user.name);
        Ok(proto::DeletePermissionsBoundary { account, user }.into())
    }
}
