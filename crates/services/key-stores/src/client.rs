//! The client for one custom key store, backed by an XKS proxy or an HSM.

use std::time::{Duration, Instant};

use keystead_crypto::double_encryption::OuterLayer;
use keystead_crypto::gcm::TAG_LEN;
use keystead_hsm::{LastLoginFailure, Pool, Request};
use keystead_region::metrics;
use keystead_state_machine::{Backend, KeyStore, View};
use keystead_types::KeyId;
use keystead_xks::RequestMetadata;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::backends::Backends;
use crate::fault::Fault;
use crate::proxy::ProxyClient;

/// The maximum number of concurrent calls to one store. It is low enough that ten hanging stores
/// (the most that an account can have) do not block the account's requests for its other keys.
const MAX_IN_FLIGHT: usize = 128;
/// The failures of one store are logged at most once in this interval.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the HSM label for a new key. The label includes the cluster's incarnation, so that a
/// restored cluster never destroys a key that the original cluster may still use.
pub fn hsm_key_label(view: &View, store_id: &str, key: KeyId) -> String {
    format!("keystead/{store_id}/{key}/{}", view.incarnation().0)
}

pub struct KeyStoreClient {
    /// The `KeyStore::revision` that this client was built from. A changed store gets a new client.
    pub(crate) revision: u64,
    store_id: String,
    kind: BackendClient,
    permits: Semaphore,
    last_logged: Mutex<Option<Instant>>,
}

enum BackendClient {
    Proxy(Box<ProxyClient>),
    Hsm(Box<Pool>),
}

impl KeyStoreClient {
    pub(crate) fn new(
        backends: &Backends,
        store: &KeyStore,
        secret: String,
        logins: LastLoginFailure,
    ) -> Result<Self, Fault> {
        let kind = match &store.backend {
            Backend::Proxy(backend) => {
                let proxy = backends.proxy(store.account, backend)?.clone();
                BackendClient::Proxy(Box::new(ProxyClient::new(proxy, backend.clone(), secret)))
            }
            Backend::Hsm(backend) => {
                let hsm = backends.hsm(store.account, backend)?;
                BackendClient::Hsm(Box::new(Pool::new(
                    hsm.token.clone(),
                    Some(hsm.pin(secret)),
                    logins,
                    hsm.timeout,
                )))
            }
        };
        let (revision, store_id) = (store.revision, store.id.clone());
        Ok(Self {
            revision,
            store_id,
            kind,
            permits: Semaphore::new(MAX_IN_FLIGHT),
            last_logged: Mutex::default(),
        })
    }

    /// Checks that the store accepts the credential, and is healthy.
    pub async fn check_health(&self, request_metadata: RequestMetadata) -> Result<(), Fault> {
        match &self.kind {
            BackendClient::Proxy(proxy) => {
                self.call("proxy", proxy.check_health(request_metadata)).await
            }
            BackendClient::Hsm(_) => self.log_in().await,
        }
    }

    pub(crate) fn store_id(&self) -> &str {
        &self.store_id
    }

    /// Logs in to the HSM, unless this client already has a session.
    pub(crate) async fn log_in(&self) -> Result<(), Fault> {
        self.call_hsm(Request::Check).await.map(drop)
    }

    pub(crate) fn has_wrong_pin(&self) -> bool {
        matches!(&self.kind, BackendClient::Hsm(pool) if pool.has_wrong_pin())
    }

    /// XKS proxy: checks that the existing external key is usable. HSM: creates the key.
    pub async fn check_or_create_key(
        &self,
        key: &str,
        request_metadata: RequestMetadata,
    ) -> Result<(), Fault> {
        match &self.kind {
            BackendClient::Proxy(proxy) => {
                self.call("proxy", proxy.check_key(key, request_metadata)).await
            }
            BackendClient::Hsm(_) => {
                self.call_hsm(Request::Generate { key: key.into() }).await.map(drop)
            }
        }
    }

    /// Destroys a key in the HSM. Does nothing for XKS, where the external key manager owns keys.
    pub async fn destroy_hsm_key(&self, key: &str) -> Result<(), Fault> {
        match &self.kind {
            BackendClient::Proxy(_) => Ok(()),
            BackendClient::Hsm(_) => {
                self.call_hsm(Request::Destroy { key: key.into() }).await.map(drop)
            }
        }
    }

    pub async fn encrypt(
        &self,
        key: &str,
        plaintext: Vec<u8>,
        aad: &[u8],
        request_metadata: RequestMetadata,
    ) -> Result<OuterLayer, Fault> {
        if let BackendClient::Proxy(proxy) = &self.kind {
            return self.call("proxy", proxy.encrypt(key, plaintext, aad, request_metadata)).await;
        }
        let length = plaintext.len();
        let encrypted =
            self.call_hsm(Request::Encrypt { key: key.into(), plaintext, aad: aad.into() }).await?;
        let outer = encrypted.len().checked_sub(length + TAG_LEN).and_then(|iv_length| {
            let (iv, rest) = encrypted.split_at_checked(iv_length)?;
            let (ciphertext, tag) = rest.split_at_checked(length)?;
            let (ciphertext, tag) = (ciphertext.into(), tag.try_into().ok()?);
            Some(OuterLayer { iv: iv.into(), metadata: Vec::new(), ciphertext, tag })
        });
        outer.ok_or(Fault::InvalidResponse("the ciphertext has the wrong length"))
    }

    pub async fn decrypt(
        &self,
        key: &str,
        outer: OuterLayer,
        aad: &[u8],
        request_metadata: RequestMetadata,
    ) -> Result<Vec<u8>, Fault> {
        if let BackendClient::Proxy(proxy) = &self.kind {
            return self.call("proxy", proxy.decrypt(key, outer, aad, request_metadata)).await;
        }
        let ciphertext_and_tag = [&outer.ciphertext[..], &outer.tag].concat();
        self.call_hsm(Request::Decrypt {
            key: key.into(),
            iv: outer.iv,
            ciphertext_and_tag,
            aad: aad.into(),
        })
        .await
    }

    pub async fn check_hsm_has_key(&self, key: &str) -> Result<(), Fault> {
        self.call_hsm(Request::Find { key: key.into() }).await.map(drop)
    }

    /// Returns random bytes from the HSM.
    pub async fn random_bytes(&self, count: u32) -> Result<Vec<u8>, Fault> {
        self.call_hsm(Request::Random { count }).await
    }

    async fn call_hsm(&self, request: Request) -> Result<Vec<u8>, Fault> {
        let BackendClient::Hsm(pool) = &self.kind else { return Err(Fault::UnknownHsm) };
        self.call("hsm", async { Ok(pool.call(&request).await?) }).await
    }

    async fn call<T>(
        &self,
        kind: &'static str,
        call: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, Fault> {
        let Ok(_permit) = self.permits.try_acquire() else {
            metrics::count_throttled("key_store", "none");
            return Err(Fault::Busy);
        };
        let result = call.await;
        metrics::count_key_store_call(kind, result.is_ok());
        result.inspect_err(|fault| {
            let mut last_logged = self.last_logged.lock();
            if last_logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
                *last_logged = Some(Instant::now());
                fault.log(&self.store_id);
            }
        })
    }
}
