//! An object store with delays and outages. A write whose caller is gone may still arrive.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use fastrand::Rng;
use keystead_storage::Place;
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

    /// Returns what would be left if the site were lost now.
    pub(super) fn frozen(&self) -> Self {
        Self(Arc::new(Mutex::new(Contents { rng: None, outage: None, ..self.lock().clone() })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn arrive(&self) -> io::Result<()> {
        let Some(delay) = self.lock().rng.as_mut().map(|rng| rng.u64(2..80)) else { return Ok(()) };
        sleep(Duration::from_millis(delay)).await;
        while self.lock().outage == Some(Outage::Hangs) {
            sleep(Duration::from_millis(100)).await;
        }
        self.fail_in(Outage::Refuses)
    }

    fn fail_in(&self, outage: Outage) -> io::Result<()> {
        if self.lock().outage == Some(outage) {
            Err(io::Error::other(format!("{outage:?}")))
        } else {
            Ok(())
        }
    }
}

#[async_trait]
impl Place for Store {
    async fn list(&self, folder: &str, after: &str, limit: usize) -> io::Result<Vec<String>> {
        self.arrive().await?;
        let is_wanted = |path: &&String| path.starts_with(folder) && path.as_str() > after;
        Ok(self.lock().objects.keys().filter(is_wanted).take(limit).cloned().collect())
    }

    async fn folders(&self, folder: &str) -> io::Result<Vec<String>> {
        let paths = self.list(folder, "", usize::MAX).await?;
        let name = |path: &String| Some(path[folder.len()..].split_once('/')?.0.to_owned());
        let mut names = Vec::from_iter(paths.iter().filter_map(name));
        names.dedup();
        Ok(names)
    }

    async fn read(&self, path: &str, _limit: Option<u64>) -> io::Result<Vec<u8>> {
        self.arrive().await?;
        Ok(self.lock().objects.get(path).ok_or(io::ErrorKind::NotFound)?.to_vec())
    }

    async fn write(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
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
        writing.await?
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        self.arrive().await?;
        let mut contents = self.lock();
        contents.removals += u64::from(contents.objects.remove(path).is_some());
        Ok(())
    }
}
