//! A bucket in memory, with versions and with the faults of real stores. A seed decides which requests
//! fail, so a test with paused time is repeatable.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use fastrand::Rng;
use futures::{StreamExt, stream};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use crate::driver::{
    Contents, Cursor, Download, Driver, ListRequest, Operation, Page, ReadRequest, Version,
};
use crate::error::{ErrorKind, Result, StorageError};
use crate::storage::Storage;

const KEYS_PER_PAGE: usize = 1000;

#[derive(Debug, Clone)]
pub struct Faults {
    pub latency_ms: RangeInclusive<u64>,
    /// The share of downloads that stop early, with or without an error.
    pub broken_downloads: f64,
    /// The share of writes and removals that take effect, but whose reply is lost.
    pub lost_replies: f64,
    /// The share of requests that get `SlowDown`.
    pub throttling: f64,
    /// Requests wait while this is set.
    pub hangs: bool,
    pub refuses_overwrites: bool,
    pub refuses_versions: bool,
    /// A page silently leaves out the versions beyond this number.
    pub max_listed_versions: usize,
    /// What a listing takes for each hidden file that it skips.
    pub delay_per_marker: Duration,
    pub refusals: Vec<Refusal>,
}

impl Default for Faults {
    fn default() -> Self {
        Self {
            latency_ms: 0..=0,
            broken_downloads: 0.0,
            lost_replies: 0.0,
            throttling: 0.0,
            hangs: false,
            refuses_overwrites: false,
            refuses_versions: false,
            max_listed_versions: usize::MAX,
            delay_per_marker: Duration::ZERO,
            refusals: Vec::new(),
        }
    }
}

/// Fails each request whose path starts with `prefix`.
#[derive(Debug, Clone)]
pub struct Refusal {
    /// `None` refuses all operations.
    pub operation: Option<Operation>,
    pub prefix: String,
    pub kind: ErrorKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub at: Instant,
    /// The name that was given to [`MemoryStore::storage`].
    pub client: String,
    pub operation: Operation,
    pub path: String,
}

#[derive(Clone)]
pub struct MemoryStore {
    bucket: Arc<Mutex<Bucket>>,
    client: String,
    /// The generation of the credentials that this client has read.
    credentials: Arc<AtomicU64>,
}

struct Bucket {
    objects: BTreeMap<String, Object>,
    faults: Faults,
    rng: Rng,
    valid_credentials: u64,
    requests: Vec<Request>,
}

#[derive(Clone, Default)]
struct Object {
    /// Oldest first. The index of a version is its id.
    versions: Vec<Bytes>,
    metadata: BTreeMap<String, String>,
    is_hidden: bool,
    is_cold: bool,
}

impl MemoryStore {
    pub fn new(seed: u64) -> Self {
        let bucket = Bucket {
            objects: BTreeMap::new(),
            faults: Faults::default(),
            rng: Rng::with_seed(seed),
            valid_credentials: 0,
            requests: Vec::new(),
        };
        Self { bucket: Arc::new(bucket.into()), client: String::new(), credentials: Arc::default() }
    }

    /// Returns a new client, with its own pace and its own copy of the credentials.
    pub fn storage(&self, name: impl Into<String>) -> Storage {
        let credentials = Arc::new(self.lock().valid_credentials.into());
        let driver = Self { bucket: Arc::clone(&self.bucket), client: name.into(), credentials };
        Storage::with_driver(driver.client.clone(), Arc::new(driver))
    }

    /// Returns another store with the same objects and no faults.
    pub fn snapshot(&self) -> Self {
        let copy = Self::new(0);
        copy.lock().objects.clone_from(&self.lock().objects);
        copy
    }

    pub fn set_faults(&self, faults: Faults) {
        self.lock().faults = faults;
    }

    pub fn change_faults(&self, change: impl FnOnce(&mut Faults)) {
        change(&mut self.lock().faults);
    }

    /// Refuses each client until it has read its credentials again.
    pub fn expire_credentials(&self) {
        self.lock().valid_credentials += 1;
    }

    pub fn put(&self, path: &str, bytes: impl Into<Vec<u8>>) {
        let mut bucket = self.lock();
        let object = bucket.objects.entry(path.to_owned()).or_default();
        object.versions.push(Bytes::from(bytes.into()));
        object.is_hidden = false;
    }

    pub fn get(&self, path: &str) -> Option<Vec<u8>> {
        let bucket = self.lock();
        let object = bucket.objects.get(path).filter(|object| !object.is_hidden)?;
        object.versions.last().map(|bytes| bytes.to_vec())
    }

    pub fn metadata(&self, path: &str, name: &str) -> Option<String> {
        self.lock().objects.get(path)?.metadata.get(name).cloned()
    }

    /// Returns the paths of the visible files.
    pub fn paths(&self) -> Vec<String> {
        self.paths_where(|object| !object.is_hidden)
    }

    /// Returns the paths that were written more than once.
    pub fn overwritten(&self) -> Vec<String> {
        self.paths_where(|object| object.versions.len() > 1)
    }

    /// Puts a delete marker on a file.
    pub fn hide(&self, path: &str) {
        self.change_object(path, |object| object.is_hidden = true);
    }

    /// Removes all versions of a file.
    pub fn erase(&self, path: &str) {
        self.lock().objects.remove(path);
    }

    pub fn make_cold(&self, path: &str) {
        self.change_object(path, |object| object.is_cold = true);
    }

    pub fn requests(&self) -> Vec<Request> {
        self.lock().requests.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.lock()
    }

    fn paths_where(&self, is_wanted: impl Fn(&Object) -> bool) -> Vec<String> {
        let bucket = self.lock();
        let wanted = bucket.objects.iter().filter(|(_, object)| is_wanted(object));
        wanted.map(|(path, _)| path.clone()).collect()
    }

    fn change_object(&self, path: &str, change: impl FnOnce(&mut Object)) {
        if let Some(object) = self.lock().objects.get_mut(path) {
            change(object);
        }
    }

    /// Logs a request, delays it, and applies the faults that all operations share.
    async fn receive(&self, operation: Operation, path: &str) -> Result<()> {
        let latency = {
            let bucket = &mut *self.lock();
            let client = self.client.clone();
            bucket.requests.push(Request {
                at: Instant::now(),
                client,
                operation,
                path: path.into(),
            });
            bucket.rng.u64(bucket.faults.latency_ms.clone())
        };
        delay(Duration::from_millis(latency)).await;
        while self.lock().faults.hangs {
            sleep(Duration::from_millis(100)).await;
        }
        let mut bucket = self.lock();
        if self.credentials.load(Ordering::Relaxed) != bucket.valid_credentials {
            return Err(StorageError::new(ErrorKind::Refused, "ExpiredToken"));
        }
        for refusal in &bucket.faults.refusals {
            let has_operation = refusal.operation.is_none_or(|refused| refused == operation);
            if has_operation && path.starts_with(&refusal.prefix) {
                return Err(StorageError::new(refusal.kind, format!("{:?}", refusal.kind)));
            }
        }
        if bucket.rng.f64() < bucket.faults.throttling {
            return Err(StorageError::new(ErrorKind::Throttled, "SlowDown"));
        }
        Ok(())
    }

    fn reply(&self) -> Result<()> {
        let mut bucket = self.lock();
        if bucket.rng.f64() < bucket.faults.lost_replies { Err(connection_reset()) } else { Ok(()) }
    }

    /// Returns a page of a listing, and the time that it takes.
    fn page(&self, request: &ListRequest<'_>, with_versions: bool) -> (Page, Duration) {
        let bucket = self.lock();
        let after = request.cursor.as_ref().map_or(request.after, |cursor| &cursor.token);
        let range = (Bound::Excluded(after.max(request.folder)), Bound::Unbounded);
        let mut page = Page::default();
        let mut time = Duration::ZERO;
        for (path, object) in bucket.objects.range::<str, _>(range) {
            let Some(name) = path.strip_prefix(request.folder) else { break };
            if object.is_hidden && !with_versions {
                time += bucket.faults.delay_per_marker;
            } else if let Some((folder, _)) = name.split_once('/').filter(|_| !request.is_recursive)
            {
                page.folders.push(format!("{}{folder}/", request.folder));
                page.folders.dedup();
            } else if with_versions {
                for id in (0..object.versions.len()).rev() {
                    let is_current = !object.is_hidden && id + 1 == object.versions.len();
                    page.versions.push(Version {
                        path: path.clone(),
                        id: id.to_string(),
                        is_current,
                    });
                }
            } else {
                page.files.push(path.clone());
            }
            if page.files.len() + page.versions.len() >= KEYS_PER_PAGE.min(request.limit) {
                page.next = Some(Cursor { token: path.clone(), version: None });
                break;
            }
        }
        page.versions.truncate(bucket.faults.max_listed_versions);
        (page, time)
    }
}

#[async_trait]
impl Driver for MemoryStore {
    async fn list(&self, request: &ListRequest<'_>) -> Result<Page> {
        self.receive(Operation::List, request.folder).await?;
        let (page, time) = self.page(request, false);
        delay(time).await;
        Ok(page)
    }

    async fn list_versions(&self, request: &ListRequest<'_>) -> Result<Page> {
        self.receive(Operation::ListVersions, request.folder).await?;
        if self.lock().faults.refuses_versions {
            return Err(StorageError::new(ErrorKind::Refused, "AccessDenied"));
        }
        Ok(self.page(request, true).0)
    }

    async fn read(&self, request: &ReadRequest<'_>) -> Result<Download> {
        self.receive(Operation::Read, request.path).await?;
        let missing = || StorageError::new(ErrorKind::Missing, "NoSuchKey");
        let Bucket { objects, faults, rng, .. } = &mut *self.lock();
        let object = objects.get(request.path).ok_or_else(missing)?;
        let id = match request.version {
            Some(id) => id.parse().map_err(|_| missing())?,
            None if object.is_hidden => return Err(missing()),
            None => object.versions.len() - 1,
        };
        if object.is_cold {
            return Err(StorageError::new(ErrorKind::Unreadable, "InvalidObjectState"));
        }
        let bytes: &Bytes = object.versions.get(id).ok_or_else(missing)?;
        let length = bytes.len() as u64;
        let start = request.start.min(length);
        let mut end = request.end.unwrap_or(length).min(length);
        let mut failure = None;
        if start < end && rng.f64() < faults.broken_downloads {
            end = rng.u64(start..end);
            failure = rng.bool().then(|| Err(connection_reset()));
        }
        let chunks = [Ok(bytes.slice(start as usize..end as usize))].into_iter().chain(failure);
        let body = stream::iter(chunks).boxed();
        Ok(Download { start, file_length: Some(length), tag: Some(id.to_string()), body })
    }

    async fn write(
        &self,
        path: &str,
        contents: &Contents,
        metadata: &[(&str, &str)],
    ) -> Result<()> {
        self.receive(Operation::Write, path).await?;
        let exists = self.get(path).is_some();
        if exists && self.lock().faults.refuses_overwrites {
            return Err(StorageError::new(ErrorKind::Exists, "ObjectLockedByBucketPolicy"));
        }
        let bytes = match contents {
            Contents::Bytes(bytes) => bytes.to_vec(),
            Contents::File { path, .. } => std::fs::read(path).map_err(StorageError::other)?,
        };
        self.put(path, bytes);
        let metadata = metadata.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        self.change_object(path, |object| object.metadata = metadata.collect());
        self.reply()
    }

    async fn remove(&self, path: &str) -> Result<()> {
        self.receive(Operation::Remove, path).await?;
        self.hide(path);
        self.reply()
    }

    fn forget_credentials(&self) {
        self.credentials.store(self.lock().valid_credentials, Ordering::Relaxed);
    }
}

/// Tokio rounds even a sleep of no time up to its next tick.
async fn delay(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}

fn connection_reset() -> StorageError {
    StorageError::new(ErrorKind::NoAnswer, "connection reset")
}
