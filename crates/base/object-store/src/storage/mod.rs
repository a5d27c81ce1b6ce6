//! [`Storage`], the client of one location, and the steps that all its requests share.

mod list;
mod read;
mod write;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use crate::directory::Directory;
use crate::driver::{Driver, Operation};
use crate::error::{ErrorKind, Result, StorageError};
use crate::location::Location;
use crate::pace::{Call, Pace};
use crate::retry::{Patience, Retries, within};
use crate::s3::s3_driver;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const ESSENTIAL_TIMEOUT: Duration = Duration::from_secs(5);

/// A directory or a prefix in a bucket. Paths start there, and that of a folder is empty or ends with `/`.
///
/// By default it suits a command: a call gets through throttling, and gives up on a dead store after
/// about 30 seconds. Any call may be cancelled.
#[derive(Clone)]
pub struct Storage {
    name: Arc<str>,
    driver: Arc<dyn Driver>,
    /// `None` for a directory, where requests cost nothing.
    pace: Option<Arc<Pace>>,
    last_success: Arc<Mutex<Option<Instant>>>,
    is_for_node: bool,
    is_essential: bool,
}

impl Storage {
    /// Makes no request, and reads no credentials yet.
    pub fn open(location: &Location) -> Self {
        let name = location.to_string();
        match location {
            Location::Directory(root) => {
                let driver = Arc::new(Directory::new(root.clone()));
                Self { pace: None, ..Self::with_driver(name, driver) }
            }
            Location::S3(s3) => {
                let driver = s3_driver(s3);
                Self { pace: Some(Pace::of_bucket(s3)), ..Self::with_driver(name, driver) }
            }
        }
    }

    pub fn with_driver(name: impl Into<String>, driver: Arc<dyn Driver>) -> Self {
        Self {
            name: name.into().into(),
            driver,
            pace: Some(Arc::default()),
            last_success: Arc::default(),
            is_for_node: false,
            is_essential: false,
        }
    }

    /// Keeps the spelling of the configuration, which appears in metrics and in the status.
    pub fn named(self, name: &str) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Returns a client for the tasks of a running node. Its calls fail after a few quick attempts.
    /// While the store keeps refusing or cannot be reached, they first wait for their turn.
    pub fn for_node(&self) -> Self {
        Self { is_for_node: true, ..self.clone() }
    }

    /// Returns a client for the requests on which a node's other work in this location depends. They
    /// time out sooner. While its writes or listings are refused, the whole location is slowed.
    pub fn essential(&self) -> Self {
        Self { is_essential: self.is_for_node, ..self.clone() }
    }

    /// Treats two locations as parts of one bucket.
    #[cfg(any(test, feature = "testkit"))]
    pub fn sharing_pace_with(self, other: &Self) -> Self {
        Self { pace: other.pace.clone(), ..self }
    }

    /// The path or URL, for people.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn is_directory(&self) -> bool {
        self.pace.is_none()
    }

    /// Returns the last component of the location's path, after following links.
    pub async fn last_name(&self) -> Result<String> {
        let path = within(ANSWER_TIMEOUT, self.driver.real_path()).await?;
        let path = path.unwrap_or_else(|| self.name().into());
        Ok(path.file_name().unwrap_or_default().to_string_lossy().into_owned())
    }

    fn answer_timeout(&self) -> Duration {
        if self.is_essential { ESSENTIAL_TIMEOUT } else { ANSWER_TIMEOUT }
    }

    fn call<'a>(&'a self, operation: Operation, path: &'a str) -> Call<'a> {
        Call { location: &self.name, operation, path, is_essential: self.is_essential }
    }

    fn retries(&self) -> Retries {
        Retries::new(if self.is_for_node { Patience::NODE } else { Patience::COMMAND })
    }

    fn pace(&self) -> Option<&Pace> {
        self.pace.as_deref().filter(|_| self.is_for_node)
    }

    fn last_success(&self) -> MutexGuard<'_, Option<Instant>> {
        self.last_success.lock()
    }

    /// Makes a request that is safe to repeat.
    async fn repeat<'a, T>(
        &self,
        call: Call<'_>,
        limit: Duration,
        request: impl Fn() -> BoxFuture<'a, Result<T>>,
    ) -> Result<T> {
        let mut retries = self.retries();
        loop {
            match self.attempt(call, limit, request()).await {
                Ok(answer) => return Ok(answer),
                Err(error) => self.back_off(call, &mut retries, error).await?,
            }
        }
    }

    async fn attempt<T>(
        &self,
        call: Call<'_>,
        limit: Duration,
        request: BoxFuture<'_, Result<T>>,
    ) -> Result<T> {
        if let Some(pace) = self.pace() {
            pace.admit(call).await?;
            pace.outage.admit().await;
        }
        let sent_at = Instant::now();
        let result = within(limit, request).await;
        if let Some(pace) = self.pace() {
            pace.record(call, result.as_ref().err());
            if !matches!(&result, Err(error) if error.kind() == ErrorKind::NoAnswer) {
                pace.outage.end();
            } else if sent_at.elapsed() < limit {
                // Requests that time out are far enough apart already.
                pace.outage.note_failure();
            }
        }
        match &result {
            Ok(_) => *self.last_success() = Some(Instant::now()),
            Err(error) if error.kind() == ErrorKind::Refused => self.driver.forget_credentials(),
            Err(_) => {}
        }
        result
    }

    /// Waits for the next attempt, or returns `error` if there is none.
    async fn back_off(
        &self,
        call: Call<'_>,
        retries: &mut Retries,
        error: StorageError,
    ) -> Result<()> {
        if self.pace().is_some_and(|pace| pace.slows(call) || pace.outage.is_lasting()) {
            return Err(error);
        }
        let last_success = *self.last_success();
        if let Some(at) = last_success.filter(|_| !self.is_for_node) {
            retries.note_success(at);
        }
        sleep(retries.delay_after(error.kind()).ok_or(error)?).await;
        Ok(())
    }
}

impl fmt::Debug for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
