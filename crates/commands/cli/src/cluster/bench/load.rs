//! Repeats one call on many connections, and shows the progress on a terminal.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use hdrhistogram::Histogram;
use indicatif::{ProgressBar, ProgressStyle};
use keystead_aws_client::transport::{is_https, tls_config};
use keystead_aws_client::{Client, error_code};
use keystead_net::client::PooledClient;
use keystead_net::trusted_cas;
use parking_lot::{Mutex, MutexGuard};
use rustls::RootCertStore;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// A node gives up on a request after 10 s.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause of a connection after a call that got no answer.
const RECONNECT_DELAY: Duration = Duration::from_millis(50);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
const SIGNIFICANT_DIGITS: u8 = 3;

pub(super) struct Load {
    pub operation: &'static str,
    pub input: Value,
    pub connections: u32,
    pub duration: Duration,
    /// The calls per second of all connections.
    pub rate: Option<u32>,
}

#[derive(Clone)]
pub(super) struct Results {
    /// The microseconds of each call that succeeded.
    pub latencies: Histogram<u64>,
    /// The number of failed calls by error code.
    pub failures: BTreeMap<String, u64>,
    /// The time of the measurement, with the calls that succeeded after its end.
    pub elapsed: Duration,
    pub was_interrupted: bool,
}

struct Run {
    load: Load,
    start: Instant,
    results: Mutex<Results>,
}

impl Load {
    pub(super) async fn run(
        self,
        clients: &[Arc<Client>],
        interrupted: impl Future<Output = ()>,
    ) -> Result<Results> {
        let tls = match clients.iter().find(|client| is_https(client.endpoint())) {
            Some(client) => tls_config(client.endpoint())?,
            None => trusted_cas::client_config(RootCertStore::empty())?,
        };
        let results = Mutex::new(Results {
            latencies: Histogram::new(SIGNIFICANT_DIGITS).map_err(|error| anyhow!("{error}"))?,
            failures: BTreeMap::new(),
            elapsed: Duration::ZERO,
            was_interrupted: false,
        });
        let run = Arc::new(Run { load: self, start: Instant::now(), results });
        let mut callers = JoinSet::new();
        for (number, client) in (0..run.load.connections).zip(clients.iter().cycle()) {
            let connection = PooledClient::new(tls.clone(), None);
            #[expect(clippy::disallowed_methods, reason = "`join_all` passes a panic on")]
            callers.spawn(run.clone().keep_calling(number, client.clone(), connection));
        }
        let style = ProgressStyle::with_template("{bar:30} {percent:>3}%  {msg}")?;
        let progress = ProgressBar::new(run.load.duration.as_secs() * 1000).with_style(style);
        let (mut interrupted, mut ended) = (pin!(interrupted), pin!(callers.join_all()));
        let was_interrupted = loop {
            tokio::select! {
                () = &mut interrupted => break true,
                _ = &mut ended => break false,
                () = sleep(PROGRESS_INTERVAL) => run.show(&progress),
            }
        };
        progress.finish_and_clear();
        let results = run.results().clone();
        let elapsed = run.start.elapsed().min(run.load.duration).max(results.elapsed);
        Ok(Results { elapsed, was_interrupted, ..results })
    }
}

impl Run {
    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock()
    }

    async fn keep_calling(self: Arc<Self>, number: u32, client: Arc<Client>, pool: PooledClient) {
        let Load { operation, input, connections, duration, rate } = &self.load;
        let end = self.start + *duration;
        for turn in (u64::from(number)..).step_by(*connections as usize) {
            let now = Instant::now();
            let due = rate.map_or(now, |rate| self.start + Duration::from_secs(turn) / rate);
            if due.max(now) >= end {
                break;
            }
            // A late call counts from when it was due, or a stall would show in only one call.
            let began = if due > now { sleep_and_tell(due).await } else { due };
            let result = timeout(CALL_TIMEOUT, client.call_pooled(&pool, operation, input)).await;
            let micros = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
            match result.as_ref().map(|result| result.as_ref().map_err(error_code)) {
                Ok(Ok(_)) => self.count_success(micros),
                Ok(Err(Some(code))) => self.count_failure(code),
                Ok(Err(None)) | Err(_) => {
                    self.count_failure("NoAnswer");
                    sleep(RECONNECT_DELAY).await;
                }
            }
        }
        sleep_until(end).await;
    }

    fn count_success(&self, micros: u64) {
        let mut results = self.results();
        results.elapsed = self.start.elapsed();
        // The histogram grows, so it takes any value.
        let _ = results.latencies.record(micros);
    }

    fn count_failure(&self, code: &str) {
        *self.results().failures.entry(code.to_owned()).or_default() += 1;
    }

    fn show(&self, progress: &ProgressBar) {
        let millis = u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX).max(1);
        let (succeeded, failed) = {
            let results = self.results();
            (results.latencies.len(), results.failures.values().sum::<u64>())
        };
        progress.set_position(millis);
        progress.set_message(match self.start.elapsed() < self.load.duration {
            true => format!("{} calls/s, {failed} failed", succeeded * 1000 / millis),
            false => "waiting for the last answers".to_owned(),
        });
    }
}

/// Returns the time of waking. Timers are up to a millisecond late, which is not the node's fault.
async fn sleep_and_tell(due: Instant) -> Instant {
    sleep_until(due).await;
    Instant::now()
}
