//! A KMS client that tries the next node when a node fails or is slow.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::Uri;
use keystead_api::{ErrorCode, Message};
use keystead_aws_client::ServiceError;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::credentials::ClientCredentials;

/// The delay before a hedged request to the next node. The earlier attempt keeps running.
const HEDGE_DELAY: Duration = Duration::from_millis(400);
/// The pause after all nodes have failed.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub struct FailoverClient {
    urls: Vec<Uri>,
    credentials: ClientCredentials,
    /// The index in `urls` of the node that last succeeded. The next call tries that node first.
    preferred_index: AtomicUsize,
}

impl FailoverClient {
    /// `urls` must not be empty.
    pub fn new(urls: Vec<Uri>, identity: ClientCredentials) -> Self {
        Self { urls, credentials: identity, preferred_index: AtomicUsize::new(0) }
    }

    /// Calls a read-only operation, and retries until success, a permanent error or the deadline.
    pub async fn call<I: Message + Clone, O: Message>(
        &self,
        input: &I,
        deadline: Instant,
    ) -> Result<O, Status> {
        let (first, count) = (self.preferred_index.load(Ordering::Relaxed), self.urls.len());
        let attempt = |at: usize| async move {
            (at, self.credentials.call(&self.urls[at], input.clone()).await)
        };
        let mut failures = vec!["no answer in time".to_owned(); count];
        let (mut running, mut started, mut next) = (FuturesUnordered::new(), 0, Instant::now());
        loop {
            let (at, result) = tokio::select! {
                biased;
                Some(ended) = running.next() => ended,
                () = sleep_until(deadline) => return Err(self.unavailable_status(&failures)),
                () = sleep_until(next) => {
                    running.push(attempt((first + started) % count));
                    (started, next) = (started + 1, Instant::now() + HEDGE_DELAY);
                    continue;
                }
            };
            let error = match result {
                Ok(output) => {
                    self.preferred_index.store(at, Ordering::Relaxed);
                    return Ok(output);
                }
                Err(error) => error,
            };
            if let Some(refusal) = permanent_error_status(&error) {
                return Err(refusal);
            }
            failures[at] = format!("{error:#}");
            next = Instant::now() + if started % count == 0 { RETRY_PAUSE } else { Duration::ZERO };
        }
    }

    fn unavailable_status(&self, failures: &[String]) -> Status {
        let each = self.urls.iter().zip(failures).map(|(url, failure)| match url.to_string() {
            url if failure.contains(&url) => failure.clone(),
            url => format!("{url}: {failure}"),
        });
        Status::unavailable(each.collect::<Vec<_>>().join("; "))
    }
}

/// Returns the gRPC status if the error is permanent, so that trying another node is pointless.
fn permanent_error_status(error: &anyhow::Error) -> Option<Status> {
    let ServiceError { code, message, .. } = error.downcast_ref()?;
    let code = ErrorCode::ALL.iter().find(|known| known.as_str() == code && !known.retryable())?;
    let message = if message.is_empty() { code.description() } else { message };
    Some(Status::new(code.grpc_code().into(), format!("{code}: {message}")))
}
