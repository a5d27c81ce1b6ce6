//! Restores access after a lockout: no principal may change a key's policy, or the root access key
//! of an account is lost.
//!
//! Operator access is not enough. The call also needs the secret of a manual seal: a passphrase, or
//! enough shares. Under dual control, it needs an approval instead.

use keystead_admin_api::proto;
use keystead_admin_api::proto::break_glass_request::What;
use keystead_audit::Parameters;
use keystead_background::spawn_blocking;
use keystead_crypto::fips;
use keystead_crypto::seal::{SealKind, WrappedRootKey};
use keystead_lifecycle::seals::{FailedAttempts, SecretCollector};
use keystead_region::access_key;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command;
use keystead_state_machine::{View, proto as state};
use keystead_types::{AccountId, ClusterId, KeyArn, KeyId};
use parking_lot::Mutex;
use tonic::Status;
use zeroize::Zeroizing;

use crate::accounts::parse_account_id;
use crate::approval::Guard;
use crate::audited::{concerns_account, describe_result, describe_secrets};
use crate::errors::{change_failed, internal};
use crate::guarded::Guarded;

/// The maximum number of passphrases or shares in one call. A seal has at most this many shares.
const MAX_SECRETS: usize = 255;

/// Rejects the call unless `secrets` open a manual seal (passphrase or shares) in `roots`.
pub(crate) async fn authorise(
    cluster: Option<ClusterId>,
    roots: &[WrappedRootKey],
    secrets: Vec<String>,
    wrong: &Mutex<FailedAttempts>,
) -> Result<(), Status> {
    let wrong = || wrong.lock();
    {
        let mut wrong = wrong();
        if wrong.is_limit_reached() || secrets.len() > MAX_SECRETS {
            let text = "too many wrong passphrases or shares; try again in one minute";
            return Err(Status::resource_exhausted(text));
        }
        // Count the attempt as wrong until it succeeds, so that parallel calls obey the limit.
        wrong.record_failure();
    }
    let secrets: Vec<_> = secrets.into_iter().map(Zeroizing::new).collect();
    let people = |id: &str| SealKind::from_seal_id(id).is_some_and(SealKind::is_manual);
    let roots = roots.iter().filter(|root| people(&root.seal_id)).cloned().collect::<Vec<_>>();
    let cluster = cluster.ok_or_else(|| Status::unavailable("the region has no state yet"))?;
    let trying = move || {
        let mut given = SecretCollector::default();
        let mut tried = secrets.iter().map(|secret| given.submit(secret, &roots, cluster));
        tried.try_fold(None, |opened, tried| {
            tried.map(|(progress, seal)| opened.or(seal.map(|_| progress)))
        })
    };
    let tried = spawn_blocking(fips::carry(trying)).await;
    match tried.map_err(|_| Status::internal("The secrets were not tried."))? {
        Ok(Some(opened)) => {
            describe_secrets(&opened.seal_id, &opened.share_numbers, None);
            wrong().undo_last();
            Ok(())
        }
        Ok(None) => Err(Status::permission_denied(
            "requires a passphrase or enough shares of one seal; see `keystead seal status`",
        )),
        Err(error) => Err(Status::permission_denied(error.to_string())),
    }
}

/// Resets the key's policy to the default, or creates a root access key for the account.
pub(crate) async fn restore_access(
    region: &RegionServer,
    (view, guard): (&View, &Guard<'_>),
    what: &What,
    may_delete: Option<&str>,
) -> Result<proto::BreakGlassResponse, Status> {
    match what {
        What::KeyPolicy(key) => {
            let id = parse_key_id(key)?;
            let known = view.key(&id).ok_or_else(|| Status::not_found(format!("no key {key}")))?;
            guard.require(Guarded::ResetKeyPolicy(region.key_arn(known))).await?;
            concerns_account(known.account);
            let operation = command::Operation::PutKeyPolicy(state::PutKeyPolicy {
                key: Some(id.into()),
                policy: keystead_policy::default_key_policy(known.account),
                lockout_check: None,
            });
            region.propose_system_checked(operation).await.map_err(change_failed)?;
            Ok(proto::BreakGlassResponse::default())
        }
        What::AccountRoot(account) => {
            let account = parse_account_id(account)?;
            let unknown = || Status::not_found(format!("there is no account {account}"));
            view.account(account).ok_or_else(unknown)?;
            concerns_account(account);
            issue_root_access_key(region, (view, guard), account, may_delete).await
        }
    }
}

/// Creates a new root access key. If the account already has two, first deletes an inactive key or,
/// if both are active, the older one. If `may_delete` is not that key, only names it.
async fn issue_root_access_key(
    region: &RegionServer,
    (view, guard): (&View, &Guard<'_>),
    account: AccountId,
    may_delete: Option<&str>,
) -> Result<proto::BreakGlassResponse, Status> {
    let keys: Vec<_> = view.access_keys_of(account, None).collect();
    let oldest = keys.iter().min_by_key(|key| (key.active, key.created));
    let replaced =
        oldest.filter(|_| keys.len() >= keystead_state_machine::limits::ACCESS_KEYS_PER_OWNER);
    let replaced = replaced.map(|key| key.id.to_string());
    if let Some(must_delete) = replaced.clone().filter(|id| may_delete.is_some_and(|may| may != id))
    {
        describe_result(Parameters::new().text_if_any("mustDelete", &must_delete));
        return Ok(proto::BreakGlassResponse { must_delete, ..Default::default() });
    }
    guard.require(Guarded::RootAccessKey { account, replaced: replaced.as_deref() }).await?;
    let (account, user) = (account.number(), String::new());
    let (id, secret) = access_key::generate().map_err(internal)?;
    let sealed_secret = region.encrypt_access_key_secret(id.as_str(), &secret).map_err(internal)?;
    if let Some(access_key_id) = replaced.clone() {
        let delete = state::DeleteAccessKey { account, user: user.clone(), access_key_id };
        let delete = command::Operation::DeleteAccessKey(delete);
        region.propose_system_checked(delete).await.map_err(change_failed)?;
    }
    let access_key_id = id.to_string();
    let create = state::CreateAccessKey { account, user, access_key_id, sealed_secret };
    region.propose_system_checked(command::Operation::CreateAccessKey(create)).await.map_err(
        |error| match replaced {
            Some(deleted) => Status::unknown(format!(
                "the access key {deleted} is deleted, but its replacement is not confirmed. Repeat \
                 the command when the cluster accepts changes again"
            )),
            None => change_failed(error),
        },
    )?;
    let (access_key_id, secret_access_key) = (id.to_string(), secret.to_string());
    Ok(proto::BreakGlassResponse { access_key_id, secret_access_key, must_delete: String::new() })
}

/// Parses a key id or a key ARN.
pub(crate) fn parse_key_id(text: &str) -> Result<KeyId, Status> {
    let by_arn = text.parse::<KeyArn>().map(|arn| arn.id).ok();
    let found = by_arn.or_else(|| text.parse().ok());
    found.ok_or_else(|| Status::invalid_argument(format!("{text:?} is not a key id or ARN")))
}
