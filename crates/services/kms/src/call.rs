//! The context in which an operation is executed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use keystead_api::{Error, messages};
use keystead_audit::{Event, owner_event_id};
use keystead_auth::authorisation_query;
use keystead_auth::authorise::Authoriser;
use keystead_auth::caller::Caller;
use keystead_auth::conditions::{ConditionInputs, KeyProperties, RequestSource};
use keystead_auth::context::RequestContext;
use keystead_auth::resource::{ResolvedTarget, Resource};
use keystead_nitro::Attestation;
use keystead_region::change_record::ChangeRecord;
use keystead_region::last_use::LastKeyUse;
use keystead_region::paging::Paginator;
use keystead_region::region::RegionServer;
use keystead_region::use_source::{UseGaps, UsesOf};
use keystead_state_machine::{
    CONCURRENT_TAGS_VERSION, Grant, Key, KeyUse, UNKNOWN_CLAIMS_VERSION, View, proto,
};
use keystead_types::{
    AccountId, AliasArn, CryptographicOperation, GrantOperation, KeyArn, RequestId, UnixMillis,
};

use crate::service::Kms;
use crate::tang;

/// An authorised request, with its caller, View and resolved resources.
pub struct Call<'a> {
    pub kms: &'a Kms,
    pub region: &'a RegionServer,
    pub view: Arc<View>,
    pub caller: Caller,
    pub request: &'a RequestContext,
    pub operation: &'static str,
    pub resources: Vec<Resource<'a>>,
    /// The attested enclave, if any. Secrets in the response are then encrypted for it.
    pub recipient: Option<&'a Attestation>,
    /// The log index of the View that the request read, or of the change that it made.
    pub log_index: AtomicU64,
    /// The audit record that the request's command carries. `None` for a read-only operation.
    pub record: Option<Box<ChangeRecord>>,
    pub known_idempotency_key: OnceLock<[u8; 32]>,
    /// Set in a rehearsal. The command then goes to a copy of the View, which this receives.
    pub(crate) rehearsed: Option<&'a OnceLock<Arc<View>>>,
}

impl Call<'_> {
    pub fn account(&self) -> AccountId {
        self.caller.principal.account()
    }

    /// Returns the operation's IAM action. Use it only for operations that need a single action.
    pub fn action(&self) -> String {
        format!("kms:{}", self.operation)
    }

    /// Returns a View that has the change of this request.
    pub fn view_after_change(&self) -> Arc<View> {
        self.rehearsed.and_then(OnceLock::get).cloned().unwrap_or_else(|| self.region.view())
    }

    pub fn request_id(&self) -> RequestId {
        self.request.request_id
    }

    /// Returns a value that this request shares with its retries and with no other request.
    pub fn idempotency_key(&self) -> Result<[u8; 32], Error> {
        // Without an id from the client, each command needs a random key of its own.
        if let Some(key) =
            self.known_idempotency_key.get().filter(|_| self.request.invocation.is_some())
        {
            return Ok(*key);
        }
        let key = self.request.idempotency_key(&self.caller.principal, self.operation, &self.view);
        key.inspect(|key| _ = self.known_idempotency_key.set(*key))
    }

    /// Returns the key that target number `at` of the operation's `Plan` resolved to.
    pub fn key(&self, at: usize) -> Result<&Arc<Key>, Error> {
        match self.resources.get(at).map(|resource| &resource.resolved_target) {
            Some(ResolvedTarget::Key(key)) => Ok(key),
            _ => Err(messages::internal()),
        }
    }

    /// Returns the grant that authorised the target at index `at`, if no policy did.
    pub fn authorising_grant(&self, at: usize) -> Option<&Arc<Grant>> {
        self.view.grant(self.resources.get(at)?.authorising_grant.as_ref()?)
    }

    /// Returns the caller's grants for an operation on the target at index `at`.
    pub fn caller_grants(&self, at: usize, operation: GrantOperation) -> Vec<&Grant> {
        let Ok(key) = self.key(at) else { return Vec::new() };
        authorisation_query::grants_to_principal(
            &self.view,
            key,
            &self.caller.principal,
            operation.as_str(),
            None,
        )
    }

    /// Returns the grant, and its key, that the target at index `at` resolved to.
    pub fn grant(&self, at: usize) -> Result<(&Arc<Grant>, &Arc<Key>), Error> {
        match self.resources.get(at).map(|resource| &resource.resolved_target) {
            Some(ResolvedTarget::Grant { grant, key }) => Ok((grant, key)),
            _ => Err(messages::internal()),
        }
    }

    /// Returns whether other changes of the key's tags cannot affect this request's authorisation.
    pub fn ignores_tags(&self) -> bool {
        let authoriser = Authoriser::new(&self.caller.principal, self.condition_inputs());
        self.view.cluster_version() >= CONCURRENT_TAGS_VERSION
            && !self.resources.iter().any(|resource| authoriser.uses_condition_keys(resource))
    }

    pub(crate) fn condition_inputs(&self) -> ConditionInputs<'_> {
        ConditionInputs {
            view: &self.view,
            region: self.region.name(),
            principal: Some(&self.caller.principal),
            session: self.caller.session.as_deref(),
            source: RequestSource::Request(self.request),
        }
    }

    /// Builds the input of the policy lockout check, which tests whether the caller could still
    /// call PutKeyPolicy. The input is that call's condition keys and the caller's session policy.
    pub fn lockout_check(&self, key: &KeyProperties<'_>, owner: AccountId) -> proto::LockoutCheck {
        let context = self.condition_inputs().lockout_check_context(key, owner);
        let mut keys: Vec<_> = context
            .iter()
            .map(|(name, values, defaulted)| proto::ConditionKey {
                name: name.to_owned(),
                values: values.to_vec(),
                defaulted,
            })
            .collect();
        keys.sort_by(|a, b| a.name.cmp(&b.name));
        let session = self.caller.session.as_deref();
        let session_policy =
            session.map(|session| session.inline_policy.clone()).unwrap_or_default();
        proto::LockoutCheck { context: keys, session_policy, known_claims: self.known_claims() }
    }

    fn known_claims(&self) -> Option<proto::KnownClaims> {
        if self.view.cluster_version() < UNKNOWN_CLAIMS_VERSION {
            return None;
        }
        let session = self.caller.session.as_deref()?;
        let issuer = session.direct_oidc_provider()?.issuer.to_string();
        Some(proto::KnownClaims { issuer, names: session.known_claims() })
    }

    /// Returns the later of the node's clock and the replicated clock.
    pub fn now(&self) -> UnixMillis {
        self.request.now(&self.view)
    }

    /// Returns the last key among the targets. An operation that changes a key lists that key last.
    pub fn last_target_key(&self) -> Option<&Arc<Key>> {
        self.keys().last()
    }

    pub fn keys(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.resources.iter().filter_map(|resource| match &resource.resolved_target {
            ResolvedTarget::Key(key) | ResolvedTarget::Grant { key, .. } => Some(key),
            _ => None,
        })
    }

    /// Returns the current key of a Tang machine, if the request derives with an older one. The
    /// request depends on that key, so it counts as its use and is in its trail.
    pub(crate) fn governing_key(&self) -> Option<&Arc<Key>> {
        if self.operation != "DeriveSharedSecret" {
            return None;
        }
        let key = self.keys().next()?;
        tang::current_key(&self.view, key).filter(|current| current.id != key.id)
    }

    /// Returns the account number and name of the alias at index `at`, for use in a command.
    pub fn alias(&self, at: usize) -> Result<(u64, String), Error> {
        match self.resources.get(at).map(|resource| &resource.resolved_target) {
            Some(ResolvedTarget::Alias(name)) => Ok((self.account().number(), name.to_string())),
            _ => Err(messages::internal()),
        }
    }

    /// Returns the ARN of the first target that is an alias.
    pub fn alias_arn(&self) -> Option<AliasArn> {
        self.resources.iter().find_map(|resource| match &resource.resolved_target {
            ResolvedTarget::Alias(name) => Some(AliasArn {
                region: self.region.name().clone(),
                account: self.account(),
                name: name.clone(),
            }),
            _ => None,
        })
    }

    pub fn key_arn(&self, key: &Key) -> KeyArn {
        self.region.key_arn(key)
    }

    /// Returns the node's time when the request arrived.
    pub fn arrival_time(&self) -> UnixMillis {
        self.request.arrived_at
    }

    /// Asks all members. Returns the last known use of a key, and the gaps that may hide a later one.
    pub async fn gather_last_use(&self, key: &Key) -> (Option<LastKeyUse>, UseGaps) {
        let gaps = self.region.gather_uses(UsesOf::Keys(vec![key.id.to_string()])).await;
        let last = self.region.last_use(key);
        (last, gaps.after(last.map_or(key.created, |known| known.at)))
    }

    /// Records a use of each key, if this is a cryptographic operation.
    pub fn record_key_usage(&self) {
        let Ok(operation) = self.operation.parse::<CryptographicOperation>() else { return };
        let RequestContext { request_id, event_id, arrived_at, .. } = *self.request;
        // Use the replicated clock if the node's clock is behind it.
        let at = arrived_at.max(self.view.clock());
        for key in self.keys().chain(self.governing_key()) {
            let is_own = key.account == self.account();
            let event_id = if is_own { event_id } else { owner_event_id(event_id, key.account) };
            self.region.key_uses.record(KeyUse {
                key: key.id,
                at,
                operation,
                request_id,
                event_id,
            });
        }
    }

    /// Adds the expected response to the audit record, before the command that carries it is proposed.
    pub fn describe_change(&self, describe: impl FnOnce(&mut Event)) {
        if let Some(record) = &self.record {
            describe(&mut record.event());
        }
    }

    /// Records the log index at which the request's change took effect.
    pub fn record_log_index(&self, log_index: u64) {
        self.log_index.fetch_max(log_index, Ordering::Relaxed);
    }

    /// Returns a paginator whose markers are bound to the operation, account and arguments.
    pub fn paginator(&self, operation: &str, arguments: &[Option<&str>]) -> Paginator<'_> {
        Paginator::new(self.region.keyring(), operation, self.account(), arguments)
    }
}
