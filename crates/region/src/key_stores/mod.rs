//! The connections of this node to the proxies and HSMs of custom key stores.
//!
//! The replicated state says which stores exist and whether they may be used. Each node opens its
//! own connection when it first needs a store.

mod backends;
mod fault;
mod link;
mod pin_tries;
mod proxy;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use keystead_api::{Error, messages};
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_hsm::LoginState;
use keystead_state::limits::KEY_STORES_PER_ACCOUNT;
use keystead_state::proto::{Connection, KeyStoreSettings};
use keystead_state::{Backend, KeyStore, View};
use keystead_types::AccountId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use backends::{Accounts, Backends, Hsm, Proxy};
pub use fault::Fault;
pub use keystead_xks::RequestMetadata;
pub use link::{Link, label};
pub use pin_tries::TrialReason;
use pin_tries::{PinAttempt, PinLimiter};

/// This node's clients for custom key stores, by store id.
#[derive(Default)]
pub struct Links {
    pub backends: Backends,
    /// Login state by store. It outlives clients, so a wrong PIN is retried only with new settings.
    logins: Mutex<HashMap<String, (KeyStoreSettings, LoginState)>>,
    pin_tries: PinLimiter,
    trials: Mutex<HashMap<AccountId, Arc<Semaphore>>>,
    open: Mutex<HashMap<String, Arc<Link>>>,
}

impl Links {
    pub fn new(backends: Backends) -> Self {
        Self { backends, ..Self::default() }
    }

    /// Returns the cached client for `store`, or creates one for the store's revision.
    pub fn to(&self, store: &KeyStore, keyring: &Keyring) -> Result<Arc<Link>, Fault> {
        let mut open = lock(&self.open);
        let known = open.get(&store.id);
        if let Some(link) = known.filter(|link| link.revision == store.revision) {
            return Ok(link.clone());
        }
        let link = Arc::new(self.new_link(store, keyring)?);
        if known.is_none_or(|known| known.revision < link.revision) {
            open.insert(store.id.clone(), link.clone());
        }
        Ok(link)
    }

    /// Limits an account's concurrent settings tests, as each needs its own connection or process.
    pub fn begin_trial(&self, account: AccountId) -> Result<OwnedSemaphorePermit, Fault> {
        let mut trials = lock(&self.trials);
        let new = || Arc::new(Semaphore::new(KEY_STORES_PER_ACCOUNT));
        trials.entry(account).or_insert_with(new).clone().try_acquire_owned().or(Err(Fault::Busy))
    }

    /// Creates an uncached client to test unverified settings. For an HSM, it also logs in, unless
    /// the account has reached its limit of wrong PINs.
    pub async fn trial(
        &self,
        view: &View,
        store: &KeyStore,
        keyring: &Keyring,
        reason: TrialReason,
    ) -> Result<Link, Fault> {
        let link = self.new_link(store, keyring).inspect_err(|fault| fault.log(&store.id))?;
        let Some(hsm) = self.hsm_of(store) else { return Ok(link) };
        let stores = view.key_stores();
        let on_token = |other: &&Arc<KeyStore>| {
            other.id != store.id
                && self.hsm_of(other).is_some_and(|its| its.token.label == hsm.token.label)
        };
        let is_connected = |other: &KeyStore| other.connection == Connection::Connected;
        let is_shared = stores.all().filter(on_token).any(|other| {
            other.account != store.account
                && (is_connected(other) || stores.any_key(&other.id).is_some())
        });
        let connected = stores
            .all()
            .filter(on_token)
            .filter(|other| is_connected(other))
            .filter_map(|other| self.new_link(other, keyring).ok())
            .find(|link| !link.has_wrong_pin());
        let (hsm, account) = (hsm.clone(), store.account);
        self.pin_tries.log_in(PinAttempt { hsm, account, reason, link, is_shared, connected }).await
    }

    fn hsm_of(&self, store: &KeyStore) -> Option<&Hsm> {
        let Backend::Hsm(backend) = &store.backend else { return None };
        self.backends.hsm(store.account, backend).ok()
    }

    fn new_link(&self, store: &KeyStore, keyring: &Keyring) -> Result<Link, Fault> {
        let secret =
            keyring.open_value(Purpose::Credential, &binding(&store.id), &store.sealed_secret);
        let secret = secret.ok().and_then(|secret| String::from_utf8(secret.to_vec()).ok());
        let secret = secret.ok_or(Fault::Internal)?;
        let mut all = lock(&self.logins);
        let (settings, logins) = all.entry(store.id.clone()).or_default();
        // Ignore the name, so that renaming a store does not cause a retry of a wrong PIN.
        let new = KeyStoreSettings { name: String::new(), ..store.settings() };
        if *settings != new {
            (*settings, *logins) = (new, LoginState::default());
        }
        Link::new(&self.backends, store, secret, logins.clone())
    }

    /// Closes the clients of stores that were changed or deleted.
    pub fn close_outdated(&self, view: &View) {
        lock(&self.logins).retain(|id, _| view.key_stores().get(id).is_some());
        lock(&self.open).retain(|id, link| {
            view.key_stores().get(id).is_some_and(|store| store.revision <= link.revision)
        });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Seals the PIN or the secret access key of a store.
pub fn seal_secret(keyring: &Keyring, store_id: &str, secret: &str) -> Result<Vec<u8>, Error> {
    let sealed = keyring.seal_value(Purpose::Credential, &binding(store_id), secret.as_bytes());
    sealed.map_err(|_| messages::internal())
}

/// Returns the associated data (AAD) of a store's secret. It never equals an access key id.
fn binding(store_id: &str) -> Vec<u8> {
    format!("key store {store_id}").into_bytes()
}
