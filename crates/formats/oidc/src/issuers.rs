//! This node's cache of the public keys of OIDC issuers, which a background task fetches. A request
//! whose token names an unknown key waits for a fetch, because the issuer may have rotated its
//! keys. Only a successful fetch replaces keys, and they survive restarts, so tokens work
//! while an issuer is unreachable.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use http::Uri;
use keystead_background::{Next, Periodic, repeat};
use keystead_net::trusted_cas;
use keystead_state_machine::View;
use keystead_types::{Issuer, Region};
use parking_lot::{Mutex, MutexGuard};
use rustls::ClientConfig;
use tokio::sync::{Notify, watch};
use zeroize::Zeroizing;

use super::fetch::{self, MAX_DOCUMENT_BYTES};
use super::jwks::KeySet;
use super::jwks_store::JwksStore;
use super::jwt::UnverifiedToken;

/// How often keys are refreshed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// The pause between attempts while an issuer has no cached keys. A request can shorten the pause.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// The minimum time between fetches that a missing key triggers.
const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(3);
/// After this many unknown key ids, an issuer's tokens trigger no fetch until the next refresh.
const MAX_UNKNOWN_KEY_IDS: usize = 100;
/// How long a request waits for a missing key.
const KEY_WAIT_TIMEOUT: Duration = Duration::from_secs(8);
/// How often to check for due fetches and changed files.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_CONCURRENT_FETCHES: usize = 64;

/// An issuer whose key source the operator has configured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerConfig {
    pub issuer: Issuer,
    pub key_source: KeySource,
    /// A PEM file with the CAs that verify the issuer's certificate. Defaults to the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// A file with a bearer token that the issuer requires. It is read for each fetch.
    pub token_file: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
    /// From the URL that the issuer's discovery document names.
    Discovery,
    /// From a URL, which must use `https`, or `http` on the loopback address.
    Url(String),
    /// From a file, which is read again when it changes.
    File(PathBuf),
}

impl IssuerConfig {
    /// Checks that the key file is usable, if the keys come from a file.
    pub fn check_key_file(&self) -> Result<(), IssuerConfigError> {
        let KeySource::File(path) = &self.key_source else { return Ok(()) };
        let read = keystead_files::text::read_bytes(path).map_err(|error| error.to_string());
        let keys = read.and_then(|text| {
            KeySet::parse(&text).ok_or_else(|| INVALID_KEY_SET_MESSAGE.to_owned())
        });
        let failed = |why| IssuerConfigError::KeyFile(self.issuer.clone(), path.clone(), why);
        keys.map(drop).map_err(failed)
    }
}

const INVALID_KEY_SET_MESSAGE: &str = "not a JSON Web Key Set, or one with too many keys";

#[derive(Debug, thiserror::Error)]
pub enum IssuerConfigError {
    #[error("issuer {0}: {1} is neither https nor http on the loopback")]
    Url(Issuer, String),
    #[error("issuer {0}: the certificates of {path} cannot be read", path = .1.display())]
    CaFile(Issuer, PathBuf),
    #[error("issuer {0}: cannot use the key set {path}: {2}", path = .1.display())]
    KeyFile(Issuer, PathBuf, String),
    #[error("TLS for the issuers of tokens cannot be set up")]
    Tls(#[from] rustls::Error),
}

/// The key sets of all issuers that are in the configuration or registered as IAM OIDC providers.
/// `Issuers::default()` has no configured issuers, and trusts the system's CAs.
#[derive(Default)]
pub struct Issuers {
    configured: BTreeMap<Issuer, FetchConfig>,
    /// The TLS settings for issuers that are not configured. Lazy: loading system CAs takes 10 ms.
    system_tls: OnceLock<Option<Arc<ClientConfig>>>,
    states: Mutex<BTreeMap<Issuer, IssuerState>>,
    fetch_requested: Notify,
    /// Wakes the waiting requests whenever a fetch ends.
    fetch_finished: watch::Sender<()>,
}

#[derive(Clone)]
struct FetchConfig {
    location: KeyLocation,
    tls: Arc<ClientConfig>,
    token_file: Option<PathBuf>,
}

impl FetchConfig {
    /// Reads the bearer token to send, if one is configured.
    async fn read_token(&self) -> Result<Option<Zeroizing<String>>, String> {
        let Some(path) = &self.token_file else { return Ok(None) };
        let file = path.clone();
        let token = keystead_background::spawn_blocking(move || keystead_files::text::read(file));
        let token = token.await.map_err(|error| error.to_string())?.map(Zeroizing::new);
        let token = token.map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(Some(Zeroizing::new(token.trim().to_owned())))
    }
}

#[derive(Clone)]
enum KeyLocation {
    Discovery,
    Url(Uri),
    File(PathBuf),
}

/// The cached keys and the fetch status of one issuer.
#[derive(Default)]
struct IssuerState {
    keys: Option<Arc<KeySet>>,
    /// When the last fetch began.
    last_attempt: Option<Instant>,
    /// Whether a request needs a missing key, and the fetch for that request has not begun yet.
    fetch_requested: bool,
    /// Key ids that a fetch failed to find since the last periodic refresh.
    unknown_key_ids: BTreeSet<String>,
    in_flight: bool,
    /// Whether the last fetch failed.
    failing: bool,
    /// The modification time and size of the key file when it was read.
    file_version: Option<(SystemTime, u64)>,
}

impl Issuers {
    pub fn new(configured: &[IssuerConfig]) -> Result<Self, IssuerConfigError> {
        let system_tls = Arc::new(trusted_cas::client_config(trusted_cas::from_system())?);
        let fetch_config = |config: &IssuerConfig| {
            let tls = match &config.ca_file {
                None => system_tls.clone(),
                Some(path) => {
                    let roots = trusted_cas::from_file(path);
                    let failed = || IssuerConfigError::CaFile(config.issuer.clone(), path.clone());
                    Arc::new(trusted_cas::client_config(roots.ok_or_else(failed)?)?)
                }
            };
            let location = match &config.key_source {
                KeySource::Discovery => KeyLocation::Discovery,
                KeySource::File(path) => KeyLocation::File(path.clone()),
                KeySource::Url(url) => KeyLocation::Url(
                    fetch::parse_jwks_url(url)
                        .map_err(|_| IssuerConfigError::Url(config.issuer.clone(), url.clone()))?,
                ),
            };
            let token = config.token_file.clone();
            Ok((config.issuer.clone(), FetchConfig { location, tls, token_file: token }))
        };
        let configured =
            configured.iter().map(fetch_config).collect::<Result<_, IssuerConfigError>>()?;
        Ok(Self { configured, system_tls: Some(system_tls).into(), ..Self::default() })
    }

    /// Returns an issuer's keys, as last fetched.
    pub fn keys(&self, issuer: &Issuer) -> Option<Arc<KeySet>> {
        self.lock().get(issuer)?.keys.clone()
    }

    /// Waits for a fetch if the key that signed `token` is not cached, because the issuer may have
    /// added that key since. Returns at once for an unknown issuer. Does not verify the token.
    pub async fn wait_for_key(&self, token: &str) {
        let Ok(token) = UnverifiedToken::parse(token) else { return };
        let (issuer, key, begun) = (token.issuer(), token.key_id(), Instant::now());
        let mut fetch_finished = self.fetch_finished.subscribe();
        let coming = async {
            while !self.has_key(issuer, key) && self.request_fetch(issuer, key, begun) {
                if fetch_finished.changed().await.is_err() {
                    break;
                }
            }
        };
        // Ignore a timeout: verification then reports the missing key.
        let _ = tokio::time::timeout(KEY_WAIT_TIMEOUT, coming).await;
    }

    fn has_key(&self, issuer: &Issuer, key: Option<&str>) -> bool {
        self.keys(issuer).is_some_and(|keys| key.is_none_or(|id| keys.has_key_id(id)))
    }

    /// Schedules a fetch for a request that began at `since` and needs a missing key. Returns
    /// `true` if the request should wait. It should not if the issuer is unknown, if a fetch has
    /// already failed to find this key, or if the issuer has reached `MAX_UNKNOWN_KEY_IDS`.
    fn request_fetch(&self, issuer: &Issuer, key: Option<&str>, since: Instant) -> bool {
        let mut known = self.lock();
        let Some(known) = known.get_mut(issuer) else { return false };
        let key = key.unwrap_or_default();
        if known.unknown_key_ids.contains(key) || known.unknown_key_ids.len() >= MAX_UNKNOWN_KEY_IDS
        {
            return false;
        }
        if !known.in_flight {
            if known.last_attempt.is_some_and(|last_attempt| last_attempt >= since) {
                known.unknown_key_ids.insert(key.to_owned());
                return false;
            }
            known.fetch_requested = true;
            self.fetch_requested.notify_one();
        }
        true
    }

    /// Whether the issuer's newest keys may be missing from the cache.
    pub fn may_be_outdated(&self, issuer: &Issuer) -> bool {
        self.lock()
            .get(issuer)
            .is_some_and(|known| known.failing || known.in_flight || known.fetch_requested)
    }

    /// Returns up to `most` issuers that are due for a fetch, and marks them as in flight. Forgets
    /// issuers that are neither configured nor registered any more.
    fn start_due_fetches(
        &self,
        view: &View,
        most: usize,
        store: &dyn JwksStore,
    ) -> Vec<(Issuer, FetchConfig)> {
        let registered = view.oidc_providers().map(|provider| provider.issuer.clone());
        let all: BTreeSet<Issuer> = registered.chain(self.configured.keys().cloned()).collect();
        let mut known = self.lock();
        known.retain(|issuer, _| {
            let stays = all.contains(issuer);
            if !stays {
                store.remove(issuer);
            }
            stays
        });
        let mut due = Vec::new();
        for issuer in all {
            let entry = known.entry(issuer.clone()).or_default();
            let fetch_config = self.configured.get(&issuer).cloned().or_else(|| {
                let system_tls =
                    || trusted_cas::client_config(trusted_cas::from_system()).ok().map(Arc::new);
                let tls = self.system_tls.get_or_init(system_tls).clone()?;
                Some(FetchConfig { location: KeyLocation::Discovery, tls, token_file: None })
            });
            if let Some(fetch_config) =
                fetch_config.filter(|fetch_config| entry.is_due(fetch_config))
            {
                due.push((entry.last_attempt, issuer, fetch_config));
            }
        }
        // The longest-waiting issuer goes first, so unresponsive issuers cannot starve the rest.
        due.sort_by_key(|(last_attempt, ..)| *last_attempt);
        due.truncate(most);
        for (_, issuer, _) in &due {
            let entry = known.entry(issuer.clone()).or_default();
            entry.last_attempt = Some(Instant::now());
            if !entry.fetch_requested {
                entry.unknown_key_ids.clear();
            }
            (entry.fetch_requested, entry.in_flight) = (false, true);
        }
        due.into_iter().map(|(_, issuer, fetch_config)| (issuer, fetch_config)).collect()
    }

    /// Records the result of a fetch. A failure keeps the previous keys. Only the first of
    /// consecutive failures is logged.
    fn record_fetch_result(
        &self,
        issuer: &Issuer,
        region: &Region,
        result: Result<Option<FetchedKeys>, String>,
    ) {
        let mut known = self.lock();
        let Some(known) = known.get_mut(issuer) else { return };
        known.in_flight = false;
        match result {
            Ok(None) => {}
            Ok(Some(FetchedKeys { keys, file_version: stamp })) => {
                if known.failing || known.keys.is_none() {
                    let keys = keys.len();
                    tracing::info!(%issuer, %region, keys, "fetched the issuer's keys");
                }
                (known.keys, known.file_version, known.failing) =
                    (Some(Arc::new(keys)), stamp, false);
            }
            Err(error) => {
                if !known.failing {
                    tracing::warn!(%error, %issuer, %region, "cannot fetch the issuer's keys");
                }
                // Clear `file_version`, so that a file that is restored unchanged is read again.
                (known.file_version, known.failing) = (None, true);
            }
        }
    }

    fn file_version(&self, issuer: &Issuer) -> Option<(SystemTime, u64)> {
        self.lock().get(issuer)?.file_version
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Issuer, IssuerState>> {
        self.states.lock()
    }
}

impl IssuerState {
    fn is_due(&self, fetch_config: &FetchConfig) -> bool {
        let since = self.last_attempt.map(|last_attempt| last_attempt.elapsed());
        let pause = match (&fetch_config.location, &self.keys) {
            // Checking whether a file has changed is cheap.
            (KeyLocation::File(_), _) => POLL_INTERVAL / 2,
            _ if self.fetch_requested => MIN_FETCH_INTERVAL,
            (_, None) => RETRY_DELAY,
            (_, Some(_)) => REFRESH_INTERVAL,
        };
        !self.in_flight && since.is_none_or(|since| since >= pause)
    }
}

struct FetchedKeys {
    keys: KeySet,
    file_version: Option<(SystemTime, u64)>,
}

struct Fetcher<'a, V> {
    issuers: &'a Issuers,
    region: &'a Region,
    view: V,
    store: &'a dyn JwksStore,
    in_flight: FuturesUnordered<BoxFuture<'a, ()>>,
}

impl<V: Fn() -> Arc<View> + Send> Periodic for Fetcher<'_, V> {
    /// The run has its own pause, because the fetches make progress only while it waits for them.
    async fn run_once(&mut self) -> Next {
        let Self { issuers, region, store, .. } = *self;
        let room = MAX_CONCURRENT_FETCHES.saturating_sub(self.in_flight.len());
        for (issuer, fetch_config) in issuers.start_due_fetches(&(self.view)(), room, store) {
            self.in_flight.push(Box::pin(async move {
                issuers.load_stored_keys(&issuer, &fetch_config, store);
                let result = issuers.fetch_keys(&issuer, &fetch_config, store).await;
                issuers.record_fetch_result(&issuer, region, result);
                issuers.fetch_finished.send_replace(());
            }));
        }
        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            () = issuers.fetch_requested.notified() => {}
            Some(()) = self.in_flight.next() => {}
        }
        Next::Now
    }
}

impl Issuers {
    /// Keeps the keys of all issuers up to date, forever.
    pub async fn run(
        &self,
        region: &Region,
        view: impl Fn() -> Arc<View> + Send,
        store: &dyn JwksStore,
    ) {
        // The fetches of an earlier run have ended with it, without a result.
        for state in self.lock().values_mut() {
            state.fetch_requested |= std::mem::take(&mut state.in_flight);
        }
        let in_flight = FuturesUnordered::new();
        repeat(Fetcher { issuers: self, region, view, store, in_flight }).await;
    }

    /// Loads an issuer's keys from the store, if none are cached.
    fn load_stored_keys(&self, issuer: &Issuer, fetch_config: &FetchConfig, store: &dyn JwksStore) {
        if matches!(fetch_config.location, KeyLocation::File(_)) || self.keys(issuer).is_some() {
            return;
        }
        let kept = store.read(issuer).and_then(|document| KeySet::parse(&document));
        if let (Some(keys), Some(known)) = (kept, self.lock().get_mut(issuer)) {
            known.keys = Some(Arc::new(keys));
        }
    }

    /// Fetches an issuer's keys. Returns `None` if they are in a file that has not changed.
    async fn fetch_keys(
        &self,
        issuer: &Issuer,
        fetch_config: &FetchConfig,
        store: &dyn JwksStore,
    ) -> Result<Option<FetchedKeys>, String> {
        let (tls, failed) = (&fetch_config.tls, |error: fetch::FetchError| error.to_string());
        let (document, stamp) = match &fetch_config.location {
            KeyLocation::File(path) => match self.read_key_file(issuer, path).await? {
                Some((document, stamp)) => (document, Some(stamp)),
                None => return Ok(None),
            },
            KeyLocation::Url(url) => {
                let token = fetch_config.read_token().await?;
                let token = token.as_ref().map(|token| token.as_str());
                (fetch::get(url, tls, token).await.map_err(failed)?, None)
            }
            KeyLocation::Discovery => {
                let token = fetch_config.read_token().await?;
                let token = token.as_ref().map(|token| token.as_str());
                let url = fetch::discover_jwks_uri(issuer, tls, token).await.map_err(failed)?;
                // Send the bearer token only to the issuer's origin, not to any other key server.
                let token = token.filter(|_| fetch::is_same_origin(&url, issuer));
                (fetch::get(&url, tls, token).await.map_err(failed)?, None)
            }
        };
        let keys = KeySet::parse(&document);
        let keys = keys.ok_or(INVALID_KEY_SET_MESSAGE)?;
        if stamp.is_none() && store.read(issuer).as_deref() != Some(&document[..]) {
            store.write(issuer, &document);
        }
        Ok(Some(FetchedKeys { keys, file_version: stamp }))
    }

    /// Reads a key file, with its modification time and size. Returns `None` if it is unchanged.
    async fn read_key_file(
        &self,
        issuer: &Issuer,
        path: &Path,
    ) -> Result<Option<(Bytes, (SystemTime, u64))>, String> {
        let failed = |error: std::io::Error| format!("{}: {error}", path.display());
        let metadata = tokio::fs::metadata(path).await.map_err(failed)?;
        let stamp = (metadata.modified().map_err(failed)?, metadata.len());
        if Some(stamp) == self.file_version(issuer) {
            return Ok(None);
        }
        if metadata.len() > MAX_DOCUMENT_BYTES as u64 {
            return Err(format!("{} is too large", path.display()));
        }
        let document =
            tokio::fs::read(path).await.and_then(keystead_files::text::decode).map_err(failed)?;
        Ok(Some((document.into(), stamp)))
    }
}
