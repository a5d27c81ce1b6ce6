//! Resolves the key ids, aliases, ciphertexts and grants that a request names.
//!
//! Resolution does not fail for a missing resource. It returns `ResolvedTarget::NotFound`, and
//! authorisation decides whether the caller may learn that the resource is missing.

use std::sync::Arc;

use keystead_api::{Error, ErrorCode, messages};
use keystead_policy::{Action, action};
use keystead_region::region::RegionServer;
use keystead_state_machine::{Key, View};
use keystead_types::{
    AccountId, AliasArn, AliasName, Arn, KeyArn, KeyId, KmsArn, PARTITION, Region, UnixMillis,
};

use crate::grant_token;
use crate::pending_managed_key::PendingManagedKey;
use crate::resource::{IamEntity, RequestedName, ResolvedTarget, Resource, key_arn};
use crate::target::TargetName;

pub use crate::target::Target;

/// The actions that make a key unusable. `kms:TrailingDaysWithoutKeyUsage` is set only for these.
const DISABLING_ACTIONS: [Action; 2] =
    [action!("kms:DisableKey"), action!("kms:ScheduleKeyDeletion")];

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Resolves the resource names in one request against one View. `account` is the caller's account.
#[derive(Clone, Copy)]
pub struct Resolver<'a> {
    pub view: &'a View,
    pub region: &'a RegionServer,
    pub account: AccountId,
    /// Whether a service makes the request on behalf of a principal.
    pub via_service: bool,
    /// Key material that has expired by this time is treated as deleted.
    pub now: UnixMillis,
}

impl Resolver<'_> {
    pub fn resolve<'t>(&self, target: Target<'t>) -> Result<Resource<'t>, Error> {
        let (requested, owner, resolved) = match target.name {
            TargetName::Account => {
                (RequestedName::Wildcard, Some(self.account), ResolvedTarget::Account)
            }
            // A service's first use of its AWS managed key creates that key.
            TargetName::Key { reference, allow_alias: true } if self.via_service => {
                self.key_or_pending_managed_key(reference)?
            }
            TargetName::Key { reference, allow_alias } => {
                self.resolve_key(reference, allow_alias)?
            }
            TargetName::KeyOrPendingManagedKey(reference) => {
                self.key_or_pending_managed_key(reference)?
            }
            TargetName::Ciphertext(id) => {
                let key = self.lookup_key(&id);
                let owner = key.as_ref().map(|key| key.account);
                // Callers never see this error: a missing key has no owner, so access is denied.
                let absent = || {
                    ResolvedTarget::NotFound(Error::without_message(
                        ErrorCode::AccessDeniedException,
                    ))
                };
                let arn = KeyArn { region: self.region.name().clone(), account: self.account, id };
                (
                    RequestedName::Ciphertext(arn),
                    owner,
                    key.map_or_else(absent, ResolvedTarget::Key),
                )
            }
            TargetName::Alias(name) => self.resolve_alias(parse_alias_name(name)?, true)?,
            TargetName::NewAlias(name) => {
                let name = parse_alias_name(name).map_err(|error| match error.code() {
                    ErrorCode::NotFoundException => messages::invalid_alias_name(name),
                    _ => error,
                })?;
                self.resolve_alias(name, false)?
            }
            TargetName::Grant { key, id } => self.resolve_grant(key, id)?,
            TargetName::GrantToken(token) => self.grant_by_token(token)?,
            TargetName::RetiringPrincipal(name) => self.resolve_retiring_principal(name)?,
            TargetName::AliasTarget(name) => {
                let name = parse_alias_name(name)?;
                let alias = self.view.alias(self.account, &name);
                let key = alias.and_then(|alias| self.lookup_key(&alias.target));
                let arn = self.alias_arn(self.account, name);
                let absent = || ResolvedTarget::NotFound(messages::alias_not_found(&arn));
                let resolved = key.map_or_else(absent, ResolvedTarget::Key);
                (RequestedName::Arn(arn.into()), Some(self.account), resolved)
            }
        };
        let Target { action, condition_values, .. } = target;
        let days_without_key_usage = match &resolved {
            ResolvedTarget::Key(key) if DISABLING_ACTIONS.contains(&action) => {
                days_since_last_use(self.region, key, self.now)
            }
            _ => None,
        };
        Ok(Resource {
            action,
            condition_values,
            authorising_grant: None,
            requested_name: requested,
            owner,
            resolved_target: resolved,
            days_without_key_usage,
        })
    }

    fn resolve_key(
        &self,
        reference: &str,
        allow_alias: bool,
    ) -> Result<(RequestedName, Option<AccountId>, ResolvedTarget), Error> {
        let invalid = || messages::invalid_key_id(reference);
        if reference.starts_with("arn:") {
            return self.key_by_arn(reference, allow_alias);
        }
        if allow_alias && reference.starts_with(AliasName::PREFIX) {
            let name: AliasName = reference.parse().map_err(|_| invalid())?;
            return Ok(self.key_by_alias(self.account, name));
        }
        let id: KeyId = reference.parse().map_err(|_| invalid())?;
        Ok(self.key_by_id(self.account, id))
    }

    /// Like `resolve_key`, but also accepts the alias of an AWS managed key that has yet to be
    /// created in the caller's account.
    fn key_or_pending_managed_key(
        &self,
        reference: &str,
    ) -> Result<(RequestedName, Option<AccountId>, ResolvedTarget), Error> {
        let (requested, owner, resolved) = self.resolve_key(reference, true)?;
        if let (ResolvedTarget::NotFound(_), RequestedName::Arn(KmsArn::Alias(alias))) =
            (&resolved, &requested)
            && alias.account == self.account
            && let Some(pending) = PendingManagedKey::for_alias(self.region, alias)?
        {
            return Ok((requested, owner, ResolvedTarget::PendingManagedKey(Box::new(pending))));
        }
        Ok((requested, owner, resolved))
    }

    /// Resolves a grant by key and grant id. Authorisation hides whether the grant exists, except
    /// from callers who may retire the grant or manage the key.
    fn resolve_grant(
        &self,
        key: &str,
        id: &str,
    ) -> Result<(RequestedName, Option<AccountId>, ResolvedTarget), Error> {
        let (requested, owner, resolved) = self.resolve_key(key, false)?;
        let ResolvedTarget::Key(key) = resolved else { return Ok((requested, owner, resolved)) };
        let grant = id.parse().ok().and_then(|id| self.view.grant(&id)).cloned();
        let grant = grant.filter(|grant| grant.key == key.id);
        let absent = || ResolvedTarget::NotFound(messages::grant_not_found(id));
        let resolved = grant.map_or_else(absent, |grant| ResolvedTarget::Grant { grant, key });
        Ok((requested, owner, resolved))
    }

    /// Resolves a grant token. Any holder of the token may learn that the grant no longer exists.
    fn grant_by_token(
        &self,
        token: &str,
    ) -> Result<(RequestedName, Option<AccountId>, ResolvedTarget), Error> {
        let named = grant_token::decode(self.region, token)?;
        let gone = || messages::grant_not_found(named.grant);
        let grant = self.view.grant(&named.grant).ok_or_else(gone)?.clone();
        let key = self.lookup_key(&named.key).ok_or_else(gone)?;
        let arn = key_arn(self.region.name(), &key);
        Ok((
            RequestedName::Arn(arn.into()),
            Some(key.account),
            ResolvedTarget::Grant { grant, key },
        ))
    }

    /// Resolves a retiring principal, given as an ARN or a service name. The resource's owner is
    /// the account in the ARN. For a service name, it is the caller's account.
    fn resolve_retiring_principal(
        &self,
        name: &str,
    ) -> Result<(RequestedName, Option<AccountId>, ResolvedTarget), Error> {
        let resolved = |arn: &str| {
            ResolvedTarget::IamEntity(IamEntity {
                arn: arn.to_owned(),
                condition_values: Vec::new(),
            })
        };
        if !name.contains(':') {
            return Ok((RequestedName::Wildcard, Some(self.account), resolved("*")));
        }
        let arn = Arn::parse(name).ok_or_else(|| messages::invalid_arn(name))?;
        let account = arn.account.parse().map_err(|_| messages::invalid_arn(name))?;
        Ok((RequestedName::IamEntity(name.to_owned()), Some(account), resolved(name)))
    }

    fn key_by_arn(
        &self,
        text: &str,
        allow_alias: bool,
    ) -> Result<(RequestedName, Option<AccountId>, ResolvedTarget), Error> {
        let malformed = || messages::invalid_key_arn(text);
        let arn = Arn::parse(text).ok_or_else(malformed)?;
        let account: AccountId = arn.account.parse().map_err(|_| malformed())?;
        if arn.partition != PARTITION || arn.service != "kms" {
            return Err(malformed());
        }
        if arn.region != self.region.name().as_str() {
            let region: Region = arn.region.parse().map_err(|_| malformed())?;
            return Err(messages::wrong_region(&region));
        }
        if let Some(id) = arn.resource.strip_prefix("key/") {
            let id = id.parse().map_err(|_| messages::invalid_key_id(text))?;
            Ok(self.key_by_id(account, id))
        } else if arn.resource.starts_with(AliasName::PREFIX) {
            if !allow_alias {
                return Err(messages::alias_not_supported());
            }
            let name = arn.resource.parse().map_err(|_| malformed())?;
            Ok(self.key_by_alias(account, name))
        } else {
            Err(messages::invalid_key_id(text))
        }
    }

    /// Looks up a key, treating key material that has expired by `self.now` as deleted.
    fn lookup_key(&self, id: &KeyId) -> Option<Arc<Key>> {
        self.view.key_as_of(id, self.now)
    }

    fn key_by_id(
        &self,
        account: AccountId,
        id: KeyId,
    ) -> (RequestedName, Option<AccountId>, ResolvedTarget) {
        let arn = KeyArn { region: self.region.name().clone(), account, id };
        let key = self.lookup_key(&id).filter(|key| key.account == account);
        let absent = || ResolvedTarget::NotFound(messages::key_not_found(&arn));
        let resolved = key.map_or_else(absent, ResolvedTarget::Key);
        (RequestedName::Arn(arn.into()), Some(account), resolved)
    }

    fn key_by_alias(
        &self,
        account: AccountId,
        name: AliasName,
    ) -> (RequestedName, Option<AccountId>, ResolvedTarget) {
        let alias = self.view.alias(account, &name);
        let key = alias.and_then(|alias| self.lookup_key(&alias.target));
        let arn = self.alias_arn(account, name);
        let absent = || ResolvedTarget::NotFound(messages::alias_not_found(&arn));
        let resolved = key.map_or_else(absent, ResolvedTarget::Key);
        (RequestedName::Arn(arn.into()), Some(account), resolved)
    }

    fn resolve_alias(
        &self,
        name: AliasName,
        must_exist: bool,
    ) -> Result<(RequestedName, Option<AccountId>, ResolvedTarget), Error> {
        if name.is_reserved() {
            return Err(messages::alias_reserved());
        }
        let exists = self.view.alias(self.account, &name).is_some();
        let arn = self.alias_arn(self.account, name.clone());
        let resolved = if must_exist && !exists {
            ResolvedTarget::NotFound(messages::alias_not_found(&arn))
        } else {
            ResolvedTarget::Alias(name)
        };
        Ok((RequestedName::Arn(arn.into()), Some(self.account), resolved))
    }

    fn alias_arn(&self, account: AccountId, name: AliasName) -> AliasArn {
        AliasArn { region: self.region.name().clone(), account, name }
    }
}

fn parse_alias_name(name: &str) -> Result<AliasName, Error> {
    if !name.starts_with(AliasName::PREFIX) {
        return Err(messages::alias_prefix_missing());
    }
    name.parse().map_err(|_| messages::invalid_key_id(name))
}

/// Returns the whole days since the key was last used, or `None` if this node knows of no use.
pub fn days_since_last_use(region: &RegionServer, key: &Key, now: UnixMillis) -> Option<u64> {
    Some(whole_days_between(region.last_use(key)?.at, now))
}

pub fn whole_days_between(earlier: UnixMillis, later: UnixMillis) -> u64 {
    later.0.saturating_sub(earlier.0) / DAY_MS
}
