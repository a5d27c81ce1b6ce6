//! The keys of issuers, as this node has them. They are read and fetched in the background. A request waits
//! for that where its token is of a key that is not there yet: the issuer may just have taken it into use.
//! Keys stay until others come, also where the node starts again: what cannot be fetched goes on working.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::Uri;
use keystead_net::roots;
use keystead_state::View;
use keystead_types::{Issuer, Region};
use rustls::ClientConfig;
use tokio::sync::{Notify, watch};
use zeroize::Zeroizing;

use super::fetch::{self, MAX_DOCUMENT};
use super::jwks::KeySet;
use super::jwt::Token;
use super::kept::KeyStore;

/// How often keys are fetched anew.
const INTERVAL: Duration = Duration::from_secs(300);
/// How often they are tried for that were never had, unless somebody asks for them.
const RETRY: Duration = Duration::from_secs(60);
/// How soon after an attempt another one is made, because keys are missing.
const PAUSE: Duration = Duration::from_secs(3);
/// Keys of one issuer that requests may wait for until its keys are fetched in their turn.
const MAX_MISSED: usize = 100;
/// How long a request waits for them.
const PATIENCE: Duration = Duration::from_secs(8);
/// How often it is looked for what is to be done, and whether files have changed.
const TICK: Duration = Duration::from_secs(1);
/// Issuers whose keys are fetched at a time.
const AT_ONCE: usize = 64;

/// An issuer whose keys come from where the operator says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerConfig {
    /// Whose keys they are.
    pub issuer: Issuer,
    /// Where they come from.
    pub keys: KeySource,
    /// PEM file with the authorities of the issuer's certificate; those of the system where it is
    /// not given.
    pub ca_file: Option<PathBuf>,
    /// A file with a token that the issuer asks for, read each time.
    pub token_file: Option<PathBuf>,
}

/// Where the keys of an issuer come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
    /// From the URL that the issuer's discovery document names.
    Discovery,
    /// From a URL: `https`, or on the loopback `http`.
    Url(String),
    /// From a file, which is read again when it changes.
    File(PathBuf),
}

impl IssuerConfig {
    /// Checks that the file with the keys can be used, if they are in one.
    ///
    /// # Errors
    /// It cannot be read, or holds something else.
    pub fn check_file(&self) -> Result<(), IssuerConfigError> {
        let KeySource::File(path) = &self.keys else { return Ok(()) };
        let read = std::fs::read(path).map_err(|error| error.to_string());
        let keys = read.and_then(|text| KeySet::read(&text).ok_or_else(|| NO_KEYS.to_owned()));
        let failed = |why| IssuerConfigError::Keys(self.issuer.clone(), path.clone(), why);
        keys.map(drop).map_err(failed)
    }
}

/// What is wrong with a document that holds no keys.
const NO_KEYS: &str = "not a JSON Web Key Set, or one with too many keys";

/// Why a configured issuer cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IssuerConfigError {
    /// The URL of the keys.
    #[error("issuer {0}: {1} is neither https nor http on the loopback")]
    Url(Issuer, String),
    /// The authorities.
    #[error("issuer {0}: the certificates of {path} cannot be read", path = .1.display())]
    Authorities(Issuer, PathBuf),
    /// The file with the keys.
    #[error("issuer {0}: cannot use the key set {path}: {2}", path = .1.display())]
    Keys(Issuer, PathBuf, String),
    /// No authorities at all.
    #[error("TLS for the issuers of tokens cannot be set up")]
    Tls(#[from] rustls::Error),
}

/// All issuers whose tokens may be asked about.
pub struct Issuers {
    configured: BTreeMap<Issuer, Origin>,
    /// For the issuers that only the state knows. Reading the system's CAs takes some 10 ms.
    system: OnceLock<Option<Arc<ClientConfig>>>,
    known: Mutex<BTreeMap<Issuer, IssuerState>>,
    wanted: Notify,
    /// Changes whenever an attempt to get keys is over.
    over: watch::Sender<()>,
}

#[derive(Clone)]
struct Origin {
    place: Place,
    tls: Arc<ClientConfig>,
    token: Option<PathBuf>,
}

impl Origin {
    /// The token to send, if there is one.
    async fn token(&self) -> Result<Option<Zeroizing<String>>, String> {
        let Some(path) = &self.token else { return Ok(None) };
        let token = tokio::fs::read_to_string(path).await.map(Zeroizing::new);
        let token = token.map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(Some(Zeroizing::new(token.trim().to_owned())))
    }
}

#[derive(Clone)]
enum Place {
    Discovery,
    Url(Uri),
    File(PathBuf),
}

/// What is known of one issuer.
#[derive(Default)]
struct IssuerState {
    keys: Option<Arc<KeySet>>,
    /// When the last attempt to get them began.
    tried: Option<Instant>,
    /// A request waits for a missing key.
    wanted: bool,
    /// Ids of keys for which that was tried since the keys were last fetched in their turn.
    missed: BTreeSet<String>,
    under_way: bool,
    /// The last attempt failed.
    failing: bool,
    /// What a file was when it was read.
    stamp: Option<(SystemTime, u64)>,
}

/// No issuer but those that the state knows, and the authorities of the system.
impl Default for Issuers {
    fn default() -> Self {
        Self {
            configured: BTreeMap::new(),
            system: OnceLock::new(),
            known: Mutex::default(),
            wanted: Notify::new(),
            over: watch::Sender::new(()),
        }
    }
}

impl Issuers {
    /// These issuers, and those that the state knows.
    ///
    /// # Errors
    /// See [`IssuerConfigError`].
    pub fn new(configured: &[IssuerConfig]) -> Result<Self, IssuerConfigError> {
        let system = Arc::new(roots::trusting(roots::of_system())?);
        let origin = |config: &IssuerConfig| {
            let tls = match &config.ca_file {
                None => system.clone(),
                Some(path) => {
                    let roots = roots::of_file(path);
                    let failed =
                        || IssuerConfigError::Authorities(config.issuer.clone(), path.clone());
                    Arc::new(roots::trusting(roots.ok_or_else(failed)?)?)
                }
            };
            let place = match &config.keys {
                KeySource::Discovery => Place::Discovery,
                KeySource::File(path) => Place::File(path.clone()),
                KeySource::Url(url) => Place::Url(
                    fetch::key_url(url)
                        .map_err(|_| IssuerConfigError::Url(config.issuer.clone(), url.clone()))?,
                ),
            };
            let token = config.token_file.clone();
            Ok((config.issuer.clone(), Origin { place, tls, token }))
        };
        let configured = configured.iter().map(origin).collect::<Result<_, IssuerConfigError>>()?;
        Ok(Self { configured, system: Some(system).into(), ..Self::default() })
    }

    /// The keys of an issuer, as last fetched.
    pub fn keys(&self, issuer: &Issuer) -> Option<Arc<KeySet>> {
        self.lock().get(issuer)?.keys.clone()
    }

    /// Waits until the key of a token is there, if its issuer is known and may have taken it into use since
    /// its keys were fetched. Whether the token is good is another question.
    pub async fn expect(&self, token: &str) {
        let Ok(token) = Token::read(token) else { return };
        let (issuer, key, begun) = (token.issuer(), token.key_id(), Instant::now());
        let mut over = self.over.subscribe();
        let coming = async {
            while !self.has(issuer, key) && self.want(issuer, key, begun) {
                if over.changed().await.is_err() {
                    break;
                }
            }
        };
        // A request whose key does not arrive gets an error that names it.
        let _ = tokio::time::timeout(PATIENCE, coming).await;
    }

    fn has(&self, issuer: &Issuer, key: Option<&str>) -> bool {
        self.keys(issuer).is_some_and(|keys| key.is_none_or(|id| keys.has(id)))
    }

    /// Starts to fetch the keys of a known issuer for a request that lacks one, and returns whether the request
    /// should wait. It should not if an attempt was made since then, or if another request waits for the same key.
    fn want(&self, issuer: &Issuer, key: Option<&str>, since: Instant) -> bool {
        let mut known = self.lock();
        let Some(known) = known.get_mut(issuer) else { return false };
        let key = key.unwrap_or_default();
        if known.missed.contains(key) || known.missed.len() >= MAX_MISSED {
            return false;
        }
        if !known.under_way {
            if known.tried.is_some_and(|tried| tried >= since) {
                known.missed.insert(key.to_owned());
                return false;
            }
            known.wanted = true;
            self.wanted.notify_one();
        }
        true
    }

    /// Whether the newest keys of an issuer may be missing.
    pub fn is_behind(&self, issuer: &Issuer) -> bool {
        self.lock()
            .get(issuer)
            .is_some_and(|known| known.failing || known.under_way || known.wanted)
    }

    /// The issuers that are configured or registered and whose turn it is, at most so many, from now
    /// on under way. What is neither any more is forgotten.
    fn due(&self, view: &View, most: usize, store: &dyn KeyStore) -> Vec<(Issuer, Origin)> {
        let registered = view.oidc_providers().map(|provider| provider.issuer.clone());
        let all: BTreeSet<Issuer> = registered.chain(self.configured.keys().cloned()).collect();
        let mut known = self.lock();
        known.retain(|issuer, _| {
            let stays = all.contains(issuer);
            if !stays {
                store.forget(issuer);
            }
            stays
        });
        let mut due = Vec::new();
        for issuer in all {
            let entry = known.entry(issuer.clone()).or_default();
            let origin = self.configured.get(&issuer).cloned().or_else(|| {
                let system = || roots::trusting(roots::of_system()).ok().map(Arc::new);
                let tls = self.system.get_or_init(system).clone()?;
                Some(Origin { place: Place::Discovery, tls, token: None })
            });
            if let Some(origin) = origin.filter(|origin| entry.is_due(origin)) {
                due.push((entry.tried, issuer, origin));
            }
        }
        // Those that do not answer keep nobody else from their turn.
        due.sort_by_key(|(tried, ..)| *tried);
        due.truncate(most);
        for (_, issuer, _) in &due {
            let entry = known.entry(issuer.clone()).or_default();
            entry.tried = Some(Instant::now());
            if !entry.wanted {
                entry.missed.clear();
            }
            (entry.wanted, entry.under_way) = (false, true);
        }
        due.into_iter().map(|(_, issuer, origin)| (issuer, origin)).collect()
    }

    /// Takes what came of an attempt; keys that were there stay where it failed. Of attempts that
    /// fail one after the other the log has the first one.
    fn done(&self, issuer: &Issuer, region: &Region, came: Result<Option<FetchedKeys>, String>) {
        let mut known = self.lock();
        let Some(known) = known.get_mut(issuer) else { return };
        known.under_way = false;
        match came {
            Ok(None) => {}
            Ok(Some(FetchedKeys { keys, stamp })) => {
                if known.failing || known.keys.is_none() {
                    let keys = keys.len();
                    tracing::info!(%issuer, %region, keys, "fetched the issuer's keys");
                }
                (known.keys, known.stamp, known.failing) = (Some(Arc::new(keys)), stamp, false);
            }
            Err(error) => {
                if !known.failing {
                    tracing::warn!(%error, %issuer, %region, "cannot fetch the issuer's keys");
                }
                // A file that is put back as it was is read again.
                (known.stamp, known.failing) = (None, true);
            }
        }
    }

    fn stamp(&self, issuer: &Issuer) -> Option<(SystemTime, u64)> {
        self.lock().get(issuer)?.stamp
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Issuer, IssuerState>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl IssuerState {
    fn is_due(&self, origin: &Origin) -> bool {
        let since = self.tried.map(|tried| tried.elapsed());
        let pause = match (&origin.place, &self.keys) {
            // Whether it has changed costs nothing to see.
            (Place::File(_), _) => TICK / 2,
            _ if self.wanted => PAUSE,
            (_, None) => RETRY,
            (_, Some(_)) => INTERVAL,
        };
        !self.under_way && since.is_none_or(|since| since >= pause)
    }
}

/// Keys that were had.
struct FetchedKeys {
    keys: KeySet,
    stamp: Option<(SystemTime, u64)>,
}

impl Issuers {
    /// Has the keys of issuers at hand, for ever.
    pub async fn run(
        &self,
        region: &Region,
        view: impl Fn() -> Arc<View> + Send,
        store: &dyn KeyStore,
    ) {
        let mut interval = tokio::time::interval(TICK);
        interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut under_way = FuturesUnordered::new();
        loop {
            tokio::select! {
                _ = interval.tick() => {}
                () = self.wanted.notified() => {}
                Some(()) = under_way.next() => {}
            }
            let room = AT_ONCE.saturating_sub(under_way.len());
            for (issuer, origin) in self.due(&view(), room, store) {
                under_way.push(async move {
                    self.remember(&issuer, &origin, store);
                    let came = self.get(&issuer, &origin, store).await;
                    self.done(&issuer, region, came);
                    self.over.send_replace(());
                });
            }
        }
    }

    /// Takes the keys that were kept of an issuer, where none are known.
    fn remember(&self, issuer: &Issuer, origin: &Origin, store: &dyn KeyStore) {
        if matches!(origin.place, Place::File(_)) || self.keys(issuer).is_some() {
            return;
        }
        let kept = store.read(issuer).and_then(|document| KeySet::read(&document));
        if let (Some(keys), Some(known)) = (kept, self.lock().get_mut(issuer)) {
            known.keys = Some(Arc::new(keys));
        }
    }

    /// The keys of an issuer; none if they are in a file that has not changed.
    async fn get(
        &self,
        issuer: &Issuer,
        origin: &Origin,
        store: &dyn KeyStore,
    ) -> Result<Option<FetchedKeys>, String> {
        let (document, stamp) = match &origin.place {
            Place::File(path) => match self.read(issuer, path).await? {
                Some((document, stamp)) => (document, Some(stamp)),
                None => return Ok(None),
            },
            Place::Url(url) => {
                let token = origin.token().await?;
                (
                    fetch::get(url, &origin.tls, token.as_ref().map(|token| token.as_str()))
                        .await
                        .map_err(chain)?,
                    None,
                )
            }
            Place::Discovery => {
                let token = origin.token().await?;
                let (tls, token) = (&origin.tls, token.as_ref().map(|token| token.as_str()));
                let url = fetch::discover(issuer, tls, token).await.map_err(chain)?;
                // The token is the issuer's own, whomever its document names.
                let token = token.filter(|_| fetch::is_at(&url, issuer));
                (fetch::get(&url, tls, token).await.map_err(chain)?, None)
            }
        };
        let keys = KeySet::read(&document);
        let keys = keys.ok_or(NO_KEYS)?;
        if stamp.is_none() && store.read(issuer).as_deref() != Some(&document[..]) {
            store.write(issuer, &document);
        }
        Ok(Some(FetchedKeys { keys, stamp }))
    }

    /// What is in a file, and what it is known by, if it has changed.
    async fn read(
        &self,
        issuer: &Issuer,
        path: &Path,
    ) -> Result<Option<(Bytes, (SystemTime, u64))>, String> {
        let failed = |error: std::io::Error| format!("{}: {error}", path.display());
        let metadata = tokio::fs::metadata(path).await.map_err(failed)?;
        let stamp = (metadata.modified().map_err(failed)?, metadata.len());
        if Some(stamp) == self.stamp(issuer) {
            return Ok(None);
        }
        if metadata.len() > MAX_DOCUMENT as u64 {
            return Err(format!("{} is too large", path.display()));
        }
        let document = tokio::fs::read(path).await.map_err(failed)?;
        Ok(Some((document.into(), stamp)))
    }
}

/// An error with what is behind it.
fn chain(error: fetch::FetchError) -> String {
    match std::error::Error::source(&error) {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}
