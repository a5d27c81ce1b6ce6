//! Lets operators create accounts, suspend accounts and revoke sessions.

use futures::future::BoxFuture;
use keystead_crypto::{constant_time_eq, random};
use keystead_state_machine::TRAILS_VERSION;
use keystead_state_machine::proto::{self, command};
use keystead_types::{AccessKeyId, AccountId, ServiceName};

use crate::access_key;
use crate::error::RegionError;
use crate::region::RegionServer;

/// The number of possible account ids, which have twelve digits.
const ACCOUNT_ID_COUNT: u64 = 1_000_000_000_000;

/// An account to create, with the access key of its root user.
pub struct NewAccount {
    pub account: AccountId,
    pub access_key_id: AccessKeyId,
    pub secret: zeroize::Zeroizing<String>,
    /// The service that owns the account; `None` for an ordinary account.
    pub service: Option<ServiceName>,
}

impl NewAccount {
    pub fn generate(account: AccountId) -> Result<Self, RegionError> {
        let (access_key_id, secret) = access_key::generate()?;
        Ok(Self { account, access_key_id, secret, service: None })
    }

    /// Generates a random account id and an access key for a service.
    pub fn for_service(name: ServiceName) -> Result<Self, RegionError> {
        let number = u64::from_be_bytes(random::bytes()?) % ACCOUNT_ID_COUNT;
        let account = AccountId::from_number(number).expect("twelve digits are an account");
        Ok(Self { service: Some(name), ..Self::generate(account)? })
    }
}

/// Creates an account with its root access key, unless the account exists.
///
/// # Errors
/// The account exists with another access key, or the cluster did not acknowledge the command.
pub fn ensure_account<'a>(
    server: &'a RegionServer,
    new: &'a NewAccount,
) -> BoxFuture<'a, Result<(), RegionError>> {
    Box::pin(async move {
        let view = server.view();
        if view.account(new.account).is_some() {
            let known = view.access_key(&new.access_key_id).is_some_and(|credential| {
                let secret = server.decrypt_access_key_secret(credential);
                credential.account == new.account
                    && secret.is_ok_and(|s| constant_time_eq(&s, new.secret.as_bytes()))
            });
            return if known { Ok(()) } else { Err(RegionError::AccountExists(new.account)) };
        }
        let sealed_secret =
            server.encrypt_access_key_secret(new.access_key_id.as_str(), &new.secret)?;
        server
            .propose_system_checked(command::Operation::CreateAccount(proto::CreateAccount {
                account: new.account.number(),
                access_key_id: new.access_key_id.to_string(),
                sealed_secret,
                service: new.service.as_ref().map(ToString::to_string).unwrap_or_default(),
            }))
            .await
    })
}

/// Tells an operator what to do if the outcome of creating `account` is unknown.
pub fn lost_root_key_advice(account: AccountId) -> String {
    format!(
        "If `keystead account list` shows account {account}, nobody has seen its root access key: \
        `keystead break-glass account-root {account}` creates another"
    )
}

/// Suspends or resumes an account. Requests from a suspended account are rejected.
pub async fn set_suspended(
    server: &RegionServer,
    account: AccountId,
    suspended: bool,
) -> Result<(), RegionError> {
    if server.view().account(account).is_none() {
        return Err(RegionError::AccountNotFound(account));
    }
    let account = account.number();
    let command = proto::SetAccountSuspended { account, suspended };
    server.propose_system_checked(command::Operation::SetAccountSuspended(command)).await
}

/// The identity whose sessions are revoked.
pub enum SessionOwner {
    Root,
    /// With `chained`, also the role sessions that the user's access keys began.
    User {
        name: String,
        chained: bool,
    },
    /// A role, by name.
    Role(String),
}

/// Revokes all sessions that have been issued to `owner` so far.
pub async fn revoke_sessions(
    server: &RegionServer,
    account: AccountId,
    owner: SessionOwner,
) -> Result<(), RegionError> {
    let view = server.view();
    if view.account(account).is_none() {
        return Err(RegionError::AccountNotFound(account));
    }
    let mut command = proto::RevokeSessions { account: account.number(), ..Default::default() };
    match owner {
        SessionOwner::Root => {}
        SessionOwner::User { name, chained } => {
            if name.parse().ok().and_then(|name| view.user_named(account, &name)).is_none() {
                return Err(RegionError::UserNotFound(name, account));
            }
            command.user = name;
            command.chained = chained && view.cluster_version() >= TRAILS_VERSION;
        }
        SessionOwner::Role(name) => {
            if name.parse().ok().and_then(|name| view.role_named(account, &name)).is_none() {
                return Err(RegionError::RoleNotFound(name, account));
            }
            command.role = name;
        }
    }
    server.propose_system_checked(command::Operation::RevokeSessions(command)).await
}
