//! The admin calls for accounts.

use keystead_admin_api::proto;
use keystead_admin_api::proto::revoke_sessions_request::Of;
use keystead_audit::Parameters;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::region::RegionServer;
use keystead_server::review::explain::Explainer;
use keystead_state_machine::View;
use keystead_types::{AccountId, lower_hex};
use tonic::Status;

use crate::approval::Guard;
use crate::audited::{concerns_account, describe_result};
use crate::errors::{change_failed, key_creation_failed};
use crate::guarded::Guarded;

pub(crate) async fn create(
    region: &RegionServer,
    guard: &Guard<'_>,
    account: &str,
) -> Result<proto::CreateAccountResponse, Status> {
    let account = parse_account_id(account)?;
    if region.view().account(account).is_some() {
        return Err(Status::already_exists(format!("account {account} exists already")));
    }
    // A key policy may name an account before it exists.
    guard.require(Guarded::CreateAccount(&account.to_string())).await?;
    concerns_account(account);
    let new = NewAccount::generate(account).map_err(change_failed)?;
    let created = accounts::ensure_account(region, &new).await;
    created
        .map_err(|error| key_creation_failed(error, &accounts::lost_root_key_advice(account)))?;
    Ok(proto::CreateAccountResponse {
        access_key_id: new.access_key_id.to_string(),
        secret_access_key: new.secret.to_string(),
    })
}

pub(crate) fn list(view: &View) -> proto::ListAccountsResponse {
    let accounts = view.accounts().filter(|account| account.service.is_none());
    let accounts = accounts.map(|account| proto::Account {
        id: account.id.to_string(),
        created_ms: account.created.0,
        suspended: account.suspended,
    });
    proto::ListAccountsResponse { accounts: accounts.collect() }
}

pub(crate) async fn set_suspended(
    region: &RegionServer,
    account: &str,
    suspended: bool,
) -> Result<(), Status> {
    let account = parse_account_id(account)?;
    concerns_account(account);
    accounts::set_suspended(region, account, suspended).await.map_err(change_failed)
}

pub(crate) async fn revoke_sessions(
    region: &RegionServer,
    request: proto::RevokeSessionsRequest,
) -> Result<proto::RevokeSessionsResponse, Status> {
    let proto::RevokeSessionsRequest { account, of, reached_too, .. } = request;
    let (view, account) = (region.view(), parse_account_id(&account)?);
    let owner = match of {
        None => accounts::SessionOwner::Root,
        Some(Of::User(name)) => accounts::SessionOwner::User { name, chained: reached_too },
        Some(Of::Role(name)) => accounts::SessionOwner::Role(name),
    };
    let reached =
        Explainer { region, view: &view }.reachable_roles(account, &owner).unwrap_or_default();
    let still_working = lasting_credentials(&view, account, &owner).unwrap_or_default();
    concerns_account(account);
    accounts::revoke_sessions(region, account, owner).await.map_err(change_failed)?;
    for role in reached.iter().filter(|_| reached_too) {
        concerns_account(role.account);
        describe_result(Parameters::new().text_if_any("reachedRole", &role.arn().to_string()));
        let owner = accounts::SessionOwner::Role(role.name.to_string());
        accounts::revoke_sessions(region, role.account, owner).await.map_err(change_failed)?;
    }
    let reached = reached.iter().map(|role| role.arn().to_string()).collect();
    Ok(proto::RevokeSessionsResponse { reached, still_working })
}

/// Returns the ids of the stored credentials with which a user or a role works without a session.
fn lasting_credentials(
    view: &View,
    account: AccountId,
    owner: &accounts::SessionOwner,
) -> Option<Vec<String>> {
    match owner {
        accounts::SessionOwner::Root => None,
        accounts::SessionOwner::User { name, .. } => {
            let user = view.user_named(account, &name.parse().ok()?)?;
            let keys = view.access_keys_of(account, Some(&user.id)).filter(|key| key.active);
            Some(keys.map(|key| key.id.to_string()).collect())
        }
        accounts::SessionOwner::Role(name) => {
            let role_id = view.role_named(account, &name.parse().ok()?)?.id.to_string();
            let clients = view.kmip_clients_of(account).filter(|client| client.role_id == role_id);
            Some(clients.map(|client| lower_hex(&client.fingerprint)).collect())
        }
    }
}

pub(crate) fn parse_account_id(text: &str) -> Result<AccountId, Status> {
    text.parse().map_err(|_| Status::invalid_argument(format!("{text:?} is not an account id")))
}
