//! Access keys of users and of the roots of accounts.

use keystead_api::iam;
use keystead_api::query::{Fault, messages};
use keystead_audit::Parameters;
use keystead_region::access_key;
use keystead_region::use_source::UsesOf;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{AccessKey, User};
use keystead_types::AccessKeyId;

use super::call::Call;
use super::listing::{Listing, paged};
use super::to_response::to_timestamp;
use super::{Change, Operation, Query, operation};

operation!(
    CreateAccessKey: CreateAccessKeyRequest => CreateAccessKeyResponse,
    ListAccessKeys: ListAccessKeysRequest => ListAccessKeysResponse,
    UpdateAccessKey: UpdateAccessKeyRequest => UpdateAccessKeyResponse,
    DeleteAccessKey: DeleteAccessKeyRequest => DeleteAccessKeyResponse,
    |this, call| call.user_or_self_resource(this.user_name.as_deref())
);

// Authorised on `*`, because the key's owner is part of the response, not of the request.
operation!(
    GetAccessKeyLastUsed: GetAccessKeyLastUsedRequest => GetAccessKeyLastUsedResponse,
    |_this, call| call.wildcard_resource()
);

impl Change for iam::CreateAccessKeyRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let (id, secret) = access_key::generate().map_err(|_| messages::internal())?;
        Ok(proto::CreateAccessKey {
            account: call.account().number(),
            user: call.access_key_owner_name(self.user_name.as_deref())?,
            sealed_secret: call.region.encrypt_access_key_secret(id.as_str(), &secret)?,
            access_key_id: id.to_string(),
        }
        .into())
    }

    /// Reads the access key from the state, so that a retry gets the key of the first attempt.
    fn respond(&self, call: Call<'_>, outcome: &outcome::Result) -> Result<Self::Output, Fault> {
        let outcome::Result::AccessKeyCreated(created) = outcome else {
            return Err(messages::internal());
        };
        let gone = || messages::access_key_not_found(&created.access_key_id);
        let id: AccessKeyId = created.access_key_id.parse().map_err(|_| messages::internal())?;
        let credential = call.view.access_key(&id).ok_or_else(gone)?;
        let secret = call.region.decrypt_access_key_secret(credential)?;
        let secret = std::str::from_utf8(&secret).map_err(|_| messages::internal())?;
        let access_key = iam::AccessKey {
            user_name: owner(call, credential).map(|user| user.name.to_string()),
            access_key_id: Some(credential.id.to_string()),
            status: Some(status(credential).into()),
            secret_access_key: Some(secret.to_owned()),
            create_date: to_timestamp(credential.created),
        };
        Ok(Self::Output { access_key: Some(access_key) })
    }

    fn audit_response(output: &Self::Output) -> Parameters {
        let key = output.access_key.as_ref().map(|key| iam::AccessKeyMetadata {
            user_name: key.user_name.clone(),
            access_key_id: key.access_key_id.clone(),
            status: key.status,
            create_date: key.create_date,
        });
        Parameters::new().message("accessKey", key.as_ref())
    }
}

impl Query for iam::ListAccessKeysRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let user = call.user_or_self(self.user_name.as_deref())?;
        let whose = user.map_or_else(|| call.account().to_string(), |user| user.id.to_string());
        let listing =
            Listing::new(call, Self::OPERATION, whose, self.marker.as_deref(), self.max_items);
        let keys = call.view.access_keys_of(call.account(), user.map(|user| &user.id));
        let show = |key: &std::sync::Arc<AccessKey>| iam::AccessKeyMetadata {
            user_name: user.map(|user| user.name.to_string()),
            access_key_id: Some(key.id.to_string()),
            status: Some(status(key).into()),
            create_date: to_timestamp(key.created),
        };
        Ok(paged!(listing.sorted_page(keys, |key| key.id.to_string(), show)?, access_key_metadata))
    }
}

impl Change for iam::UpdateAccessKeyRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let active = match self.status() {
            iam::StatusType::Active => true,
            iam::StatusType::Inactive => false,
            _ => return Err(messages::invalid_access_key_status(self.status().as_text())),
        };
        let (account, user, access_key_id) =
            access_key_ref(call, &self.user_name, self.access_key_id())?;
        Ok(proto::UpdateAccessKey { account, user, access_key_id, active }.into())
    }
}

impl Change for iam::DeleteAccessKeyRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let (account, user, access_key_id) =
            access_key_ref(call, &self.user_name, self.access_key_id())?;
        Ok(proto::DeleteAccessKey { account, user, access_key_id }.into())
    }
}

impl Query for iam::GetAccessKeyLastUsedRequest {
    fn shown_uses(&self, _: Call<'_>) -> Option<UsesOf> {
        Some(UsesOf::Identity(self.access_key_id().to_owned()))
    }

    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let id = self.access_key_id();
        let credential = id.parse().ok().and_then(|id| call.view.access_key(&id));
        let credential = credential
            .filter(|credential| credential.account == call.account())
            .ok_or_else(|| messages::access_key_not_found(id))?;
        let last = call.region.last_identity_use(credential.id.as_str());
        let never = || "N/A".to_owned();
        let region = last.as_ref().map_or_else(never, |_| call.region.name().to_string());
        Ok(Self::Output {
            user_name: owner(call, credential).map(|user| user.name.to_string()),
            access_key_last_used: Some(iam::AccessKeyLastUsed {
                last_used_date: last.as_ref().and_then(|last| to_timestamp(last.used_at)),
                service_name: Some(last.map_or_else(never, |last| last.service.to_string())),
                region: Some(region),
            }),
        })
    }
}

fn owner<'v>(call: Call<'v>, credential: &AccessKey) -> Option<&'v User> {
    call.view.user(credential.user.as_ref()?).map(|user| &**user)
}

fn status(credential: &AccessKey) -> iam::StatusType {
    if credential.active { iam::StatusType::Active } else { iam::StatusType::Inactive }
}

/// Returns the account, user name and key id that identify an access key in a command.
fn access_key_ref(
    call: Call<'_>,
    user: &Option<String>,
    id: &str,
) -> Result<(u64, String, String), Fault> {
    let id: AccessKeyId = id.parse().map_err(|_| messages::access_key_not_found(id))?;
    Ok((call.account().number(), call.access_key_owner_name(user.as_deref())?, id.to_string()))
}
