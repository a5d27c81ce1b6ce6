//! An object store with delays and outages. A write whose caller is gone may still arrive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use fastrand::Rng;
use keystead_object_store::driver::{self, Download, ListRequest, Page, ReadRequest};
use keystead_object_store::{Driver, ErrorKind, Storage, StorageError};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outage {
    Refuses,
    Hangs,
    RefusesWrites,
    /// Writes take effect, but fail.
    LosesAnswers,
}

#[derive(Clone)]
pub(super) struct Store(Arc<Mutex<Contents>>);

#[derive(Clone)]
pub(super) struct Contents {
    objects: BTreeMap<String, Arc<[u8]>>,
    /// `None` answers without delay.
    rng: Option<Rng>,
    pub outage: Option<Outage>,
    pub writes: u64,
    pub removals: u64,
    pub overwritten: Option<String>,
}

impl Store {
    pub(super) fn new(rng: Rng) -> Self {
        let (objects, outage, writes, removals, overwritten) = Default::default();
        let contents = Contents { objects, rng: Some(rng), outage, writes, removals, overwritten };
        Self(Arc::new(Mutex::new(contents)))
    }

    pub(super) fn storage(&self) -> Storage {
        Storage::with_driver("store", Arc::new(self.clone()))
    }

    /// Returns what would be left if the site were lost now.
    pub(super) fn frozen(&self) -> Self {
        Self(Arc::new(Mutex::new(Contents { rng: None, outage: None, ..self.lock().clone() })))
    }

    pub(super) fn newest_base(&self) -> Option<String> {
        self.lock().objects.keys().rfind(|path| path.contains("/bases/")).cloned()
    }

    /// Damages an object, if it is there. A second call mends it.
    pub(super) fn invert(&self, path: &str) {
        if let Some(bytes) = self.lock().objects.get_mut(path) {
            *bytes = bytes.iter().map(|byte| !byte).collect();
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock()
    }

    async fn arrive(&self) -> Result<(), StorageError> {
        let Some(delay) = self.lock().rng.as_mut().map(|rng| rng.u64(2..80)) else { return Ok(()) };
        sleep(Duration::from_millis(delay)).await;
        while self.lock().outage == Some(Outage::Hangs) {
            sleep(Duration::from_millis(100)).await;
        }
        self.fail_in(Outage::Refuses)
    }

    fn fail_in(&self, outage: Outage) -> Result<(), StorageError> {
        if self.lock().outage == Some(outage) {
            Err(StorageError::new(ErrorKind::NoAnswer, format!("{outage:?}")))
        } else {
            Ok(())
        }
    }
}

#[async_trait]
impl Driver for Store {
    async fn list(&self, request: &ListRequest<'_>) -> Result<Page, StorageError> {
        self.arrive().await?;
        let mut page = Page::default();
        for path in self.lock().objects.keys().filter(|path| path.as_str() > request.after) {
            let Some(name) = path.strip_prefix(request.folder) else { continue };
            match name.split_once('/').filter(|_| !request.is_recursive) {
                Some((folder, _)) => page.folders.push(format!("{}{folder}/", request.folder)),
                None => page.files.push(path.clone()),
            }
        }
        Ok(page)
    }

    async fn read(&self, request: &ReadRequest<'_>) -> Result<Download, StorageError> {
        self.arrive().await?;
        match self.lock().objects.get(request.path) {
            Some(bytes) => Ok(Download::whole(bytes.to_vec())),
            None => Err(StorageError::new(ErrorKind::Missing, "no such file")),
        }
    }

    async fn write(
        &self,
        path: &str,
        contents: &driver::Contents,
        _metadata: &[(&str, &str)],
    ) -> Result<(), StorageError> {
        let driver::Contents::Bytes(bytes) = contents else {
            return Err(StorageError::new(ErrorKind::Other, "the simulation has no local files"));
        };
        let bytes = bytes.to_vec();
        let (store, path) = (self.clone(), path.to_owned());
        let writing = tokio::spawn(async move {
            store.arrive().await?;
            store.fail_in(Outage::RefusesWrites)?;
            let mut contents = store.lock();
            contents.writes += 1;
            if contents.objects.insert(path.clone(), bytes.into()).is_some() {
                contents.overwritten = Some(path);
            }
            drop(contents);
            store.fail_in(Outage::LosesAnswers)
        });
        writing.await.map_err(|error| StorageError::new(ErrorKind::Other, error))?
    }

    async fn remove(&self, path: &str) -> Result<(), StorageError> {
        self.arrive().await?;
        let mut contents = self.lock();
        contents.removals += u64::from(contents.objects.remove(path).is_some());
        Ok(())
    }
}
