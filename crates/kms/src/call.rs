//! What an operation is executed with: a request that may be, and all that was found out on its way.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use keystead_access::caller::Caller;
use keystead_access::conditions::{Circumstances, KeyFacts, Sent};
use keystead_access::question;
use keystead_access::request::WireRequest;
use keystead_access::resource::{ResolvedTarget, Resource};
use keystead_api::{Error, messages};
use keystead_nitro::Attested;
use keystead_region::paging::List;
use keystead_region::region::RegionServer;
use keystead_state::{Grant, Key, KeyUse, View, proto};
use keystead_types::{
    AccountId, AliasArn, CryptographicOperation, GrantOperation, KeyArn, RequestId, UnixMillis,
};

/// A request that may be executed, with all that was found out on the way.
pub struct Call<'a> {
    pub region: &'a RegionServer,
    pub view: Arc<View>,
    pub caller: Caller,
    pub request: &'a WireRequest,
    pub operation: &'static str,
    pub resources: Vec<Resource<'a>>,
    /// Who gets the secret of the response instead of the caller.
    pub recipient: Option<&'a Attested>,
    /// The log index at which it was evaluated or took effect.
    pub index: AtomicU64,
}

impl Call<'_> {
    /// The caller's account.
    pub fn account(&self) -> AccountId {
        self.caller.principal.account()
    }

    /// The action of an operation that has one.
    pub fn action(&self) -> String {
        format!("kms:{}", self.operation)
    }

    /// The id by which the audit trail knows the request.
    pub fn request_id(&self) -> RequestId {
        self.request.request_id
    }

    /// What is the same for the same request sent again, and for no other.
    pub fn idempotency(&self) -> Result<[u8; 32], Error> {
        self.request.idempotency(&self.caller.principal, self.operation)
    }

    /// The key that target number `at` turned out to be.
    pub fn key(&self, at: usize) -> Result<&Arc<Key>, Error> {
        match self.resources.get(at).map(|resource| &resource.found) {
            Some(ResolvedTarget::Key(key)) => Ok(key),
            _ => Err(messages::internal()),
        }
    }

    /// The grant that alone allows target number `at`, if one does.
    pub fn by_grant(&self, at: usize) -> Option<&Arc<Grant>> {
        self.view.grant(self.resources.get(at)?.by_grant.as_ref()?)
    }

    /// The caller's grants on target number `at` for an operation.
    pub fn own_grants(&self, at: usize, operation: GrantOperation) -> Vec<&Grant> {
        let Ok(key) = self.key(at) else { return Vec::new() };
        question::grants_to(&self.view, key, &self.caller.principal, operation.as_str())
    }

    /// The grant that target number `at` turned out to be.
    pub fn grant(&self, at: usize) -> Result<(&Arc<Grant>, &Arc<Key>), Error> {
        match self.resources.get(at).map(|resource| &resource.found) {
            Some(ResolvedTarget::Grant { grant, key }) => Ok((grant, key)),
            _ => Err(messages::internal()),
        }
    }

    /// What conditions may ask about the next PutKeyPolicy on a key, and what narrows the session
    /// that it would come in, as a command has it.
    pub fn next_policy(&self, key: &KeyFacts<'_>, owner: AccountId) -> proto::LockoutCheck {
        let circumstances = Circumstances {
            view: &self.view,
            region: self.region.name(),
            principal: Some(&self.caller.principal),
            session: self.caller.session.as_ref(),
            sent: Sent::Request(self.request),
        };
        let context = circumstances.next_policy(key, owner);
        let mut keys: Vec<_> = context
            .iter()
            .map(|(name, values, defaulted)| proto::ConditionKey {
                name: name.to_owned(),
                values: values.to_vec(),
                defaulted,
            })
            .collect();
        keys.sort_by(|a, b| a.name.cmp(&b.name));
        let session = self.caller.session.as_ref();
        let session_policy = session.map(|session| session.policy.clone()).unwrap_or_default();
        proto::LockoutCheck { context: keys, session_policy }
    }

    /// What time it is for the request.
    pub fn now(&self) -> UnixMillis {
        self.request.now(&self.view)
    }

    /// The last of the keys: the one that a mutation is about.
    pub fn last_key(&self) -> Option<&Arc<Key>> {
        self.keys().last()
    }

    /// All its keys.
    pub fn keys(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.resources.iter().filter_map(|resource| match &resource.found {
            ResolvedTarget::Key(key) | ResolvedTarget::Grant { key, .. } => Some(key),
            _ => None,
        })
    }

    /// The alias that target number `at` names: its account and name, as a command has them.
    pub fn alias(&self, at: usize) -> Result<(u64, String), Error> {
        match self.resources.get(at).map(|resource| &resource.found) {
            Some(ResolvedTarget::Alias(name)) => Ok((self.account().number(), name.to_string())),
            _ => Err(messages::internal()),
        }
    }

    /// The ARN of the alias among the targets.
    pub fn alias_arn(&self) -> Option<AliasArn> {
        self.resources.iter().find_map(|resource| match &resource.found {
            ResolvedTarget::Alias(name) => Some(AliasArn {
                region: self.region.name().clone(),
                account: self.account(),
                name: name.clone(),
            }),
            _ => None,
        })
    }

    /// A key's ARN.
    pub fn key_arn(&self, key: &Key) -> KeyArn {
        KeyArn { region: self.region.name().clone(), account: key.account, id: key.id }
    }

    /// The node's time when the request came.
    pub fn time(&self) -> UnixMillis {
        self.request.time
    }

    /// The last known use of a key.
    pub fn last_use(&self, key: &Key) -> Option<KeyUse> {
        self.region.last_use(&self.view, &key.id)
    }

    /// Notes that the keys were used, if this is a use of keys.
    pub fn note_uses(&self) {
        let Ok(operation) = self.operation.parse::<CryptographicOperation>() else { return };
        let WireRequest { request_id, event_id, time, .. } = *self.request;
        // A node whose clock lags is not that late.
        let at = time.max(self.view.clock());
        for key in self.keys().map(|key| key.id) {
            self.region.uses.note(KeyUse { key, at, operation, request_id, event_id });
        }
    }

    /// Notes the log index at which a mutation took effect.
    pub fn note_index(&self, index: u64) {
        self.index.fetch_max(index, Ordering::Relaxed);
    }

    /// A list of an operation, for the caller's account.
    pub fn list(&self, operation: &str, arguments: &[Option<&str>]) -> List<'_> {
        List::new(self.region.keyring(), operation, self.account(), arguments)
    }
}
