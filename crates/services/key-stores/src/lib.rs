//! The connections of this node to the proxies and HSMs of custom key stores.
//!
//! The replicated state says which stores exist and whether they may be used. Each node opens its
//! own connection when it first needs a store.
#![forbid(unsafe_code)]

mod backends;
mod client;
mod fault;
mod pin_limiter;
mod proxy;

use std::collections::HashMap;
use std::sync::Arc;

use keystead_api::{Error, messages};
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_hsm::LastLoginFailure;
use keystead_state_machine::limits::KEY_STORES_PER_ACCOUNT;
use keystead_state_machine::proto::{Connection, KeyStoreSettings};
use keystead_state_machine::{Backend, KeyStore, View};
use keystead_types::AccountId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use backends::{AllowedAccounts, Backends, Hsm, Proxy};
pub use client::{KeyStoreClient, hsm_key_label};
pub use fault::Fault;
pub use keystead_xks::RequestMetadata;
pub use pin_limiter::LoginReason;
use pin_limiter::{PinAttempt, PinLimiter};

/// This node's clients for custom key stores, by store id.
#[derive(Default)]
pub struct KeyStoreClients {
    pub backends: Backends,
    /// Each store's settings and last failed login. This outlives the store's client, so that a
    /// wrong PIN is not tried again until the settings change.
    login_failures: Mutex<HashMap<String, (KeyStoreSettings, LastLoginFailure)>>,
    pin_limiter: PinLimiter,
    settings_test_permits: Mutex<HashMap<AccountId, Arc<Semaphore>>>,
    clients: Mutex<HashMap<String, Arc<KeyStoreClient>>>,
}

impl KeyStoreClients {
    pub fn new(backends: Backends) -> Self {
        Self { backends, ..Self::default() }
    }

    /// Returns the cached client for `store`, or a new one if the cache has another revision.
    pub fn client_for(
        &self,
        store: &KeyStore,
        keyring: &Keyring,
    ) -> Result<Arc<KeyStoreClient>, Fault> {
        let mut clients = lock(&self.clients);
        let known = clients.get(&store.id);
        if let Some(client) = known.filter(|client| client.revision == store.revision) {
            return Ok(client.clone());
        }
        let client = Arc::new(self.new_client(store, keyring)?);
        if known.is_none_or(|known| known.revision < client.revision) {
            clients.insert(store.id.clone(), client.clone());
        }
        Ok(client)
    }

    /// Limits how many settings an account tests at once: each test needs a connection or process.
    pub fn acquire_settings_test_permit(
        &self,
        account: AccountId,
    ) -> Result<OwnedSemaphorePermit, Fault> {
        let mut test_permits = lock(&self.settings_test_permits);
        let new = || Arc::new(Semaphore::new(KEY_STORES_PER_ACCOUNT));
        test_permits
            .entry(account)
            .or_insert_with(new)
            .clone()
            .try_acquire_owned()
            .or(Err(Fault::Busy))
    }

    /// Creates an uncached client, to test whether a store's settings work. For an HSM, this also
    /// logs in, unless the account has reached its limit of wrong PINs.
    pub async fn client_for_settings_test(
        &self,
        view: &View,
        store: &KeyStore,
        keyring: &Keyring,
        reason: LoginReason,
    ) -> Result<KeyStoreClient, Fault> {
        let client = self.new_client(store, keyring).inspect_err(|fault| fault.log(&store.id))?;
        let Some(hsm) = self.hsm_of(store) else { return Ok(client) };
        let stores = view.key_stores();
        let on_token = |other: &&Arc<KeyStore>| {
            other.id != store.id
                && self.hsm_of(other).is_some_and(|its| its.token.label == hsm.token.label)
        };
        let is_connected = |other: &KeyStore| other.connection == Connection::Connected;
        let is_token_shared = stores.all().filter(on_token).any(|other| {
            other.account != store.account
                && (is_connected(other) || stores.any_key_name(&other.id).is_some())
        });
        let counter_reset_client = stores
            .all()
            .filter(on_token)
            .filter(|other| is_connected(other))
            // A login resets only the counter of its own user.
            .filter(|other| self.hsm_of(other).is_some_and(|its| its.user == hsm.user))
            .filter_map(|other| self.new_client(other, keyring).ok())
            .find(|client| !client.has_wrong_pin());
        let (hsm, account) = (hsm.clone(), store.account);
        self.pin_limiter
            .log_in(PinAttempt {
                hsm,
                account,
                reason,
                client,
                is_token_shared,
                counter_reset_client,
            })
            .await
    }

    fn hsm_of(&self, store: &KeyStore) -> Option<&Hsm> {
        let Backend::Hsm(backend) = &store.backend else { return None };
        self.backends.hsm(store.account, backend).ok()
    }

    fn new_client(&self, store: &KeyStore, keyring: &Keyring) -> Result<KeyStoreClient, Fault> {
        let secret = keyring.decrypt_value(
            Purpose::Credential,
            &associated_data(&store.id),
            &store.sealed_secret,
        );
        let secret = secret.ok().and_then(|secret| String::from_utf8(secret.to_vec()).ok());
        let secret = secret.ok_or(Fault::Internal)?;
        let mut all = lock(&self.login_failures);
        let (settings, logins) = all.entry(store.id.clone()).or_default();
        // Ignore the name, so that renaming a store does not cause a retry of a wrong PIN.
        let new = KeyStoreSettings { name: String::new(), ..store.settings() };
        if *settings != new {
            (*settings, *logins) = (new, LastLoginFailure::default());
        }
        KeyStoreClient::new(&self.backends, store, secret, logins.clone())
    }

    /// Closes the clients of stores that were changed or deleted.
    pub fn close_outdated(&self, view: &View) {
        lock(&self.login_failures).retain(|id, _| view.key_stores().get(id).is_some());
        lock(&self.clients).retain(|id, client| {
            view.key_stores().get(id).is_some_and(|store| store.revision <= client.revision)
        });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

/// Encrypts the PIN or the secret access key of a store.
pub fn encrypt_secret(keyring: &Keyring, store_id: &str, secret: &str) -> Result<Vec<u8>, Error> {
    let sealed =
        keyring.encrypt_value(Purpose::Credential, &associated_data(store_id), secret.as_bytes());
    sealed.map_err(|_| messages::internal())
}

/// Returns the associated data (AAD) of a store's secret. IAM secrets are encrypted under the same
/// key with their access key id as AAD, so this text must never be a valid access key id.
fn associated_data(store_id: &str) -> Vec<u8> {
    format!("key store {store_id}").into_bytes()
}
