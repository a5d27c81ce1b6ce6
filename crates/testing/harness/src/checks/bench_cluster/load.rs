//! The load generator: each client makes sequential calls over its own connection.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use prost::Message;
use tokio::sync::Barrier;
use tonic::Code;

use crate::client::Target;
use crate::grpc::{self, Client, GrpcResponse};
use crate::mutate::proto;

/// The pause after a failed call, so that a dead node is not called in a tight loop.
const ERROR_BACKOFF: Duration = Duration::from_millis(10);

/// A connection to one node, and the generator of its requests.
pub(super) struct LoadClient {
    client: Client,
    next_request: Box<dyn FnMut() -> Result<Request<Full<Bytes>>> + Send>,
}

/// The results of running clients for a fixed time.
#[derive(Debug, Default)]
pub(super) struct LoadRun {
    /// The latency, in microseconds, of each call that succeeded before the run ended.
    latencies: Vec<u32>,
    seconds: f64,
    pub(super) failed_calls: usize,
    pub(super) first_failure: Option<String>,
}

/// The median and 99th percentile of call latencies, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Percentiles {
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
}

impl LoadClient {
    /// Creates a client for the gRPC method `path`. It calls `message` to build each request.
    pub(super) fn new<M: Message>(
        target: &Target,
        path: String,
        mut message: impl FnMut() -> M + Send + 'static,
    ) -> Self {
        let (client, target) = (Client::new(target.clone()), target.clone());
        let next_request = move || {
            let body = proto::frame(&message().encode_to_vec());
            grpc::request(&target, &path, body)
        };
        Self { client, next_request: Box::new(next_request) }
    }

    /// Opens the connection by making one call.
    async fn connect(&mut self) -> Result<()> {
        let request = (self.next_request)()?;
        self.client.send(request).await.map(|_| ())
    }

    async fn call_for(mut self, time: Duration) -> Result<LoadRun> {
        let end = Instant::now() + time;
        let mut load = LoadRun { seconds: time.as_secs_f64(), ..LoadRun::default() };
        while Instant::now() < end {
            let request = (self.next_request)()?;
            let start = Instant::now();
            let failure = match self.client.send(request).await {
                Ok(answer) if is_ok(&answer) => {
                    if Instant::now() < end {
                        let took = u32::try_from(start.elapsed().as_micros())?;
                        load.latencies.push(took);
                    }
                    continue;
                }
                Ok(answer) => format!("{} {}", answer.code(), answer.error_message()),
                Err(error) => format!("{error:#}"),
            };
            load.failed_calls += 1;
            load.first_failure.get_or_insert(failure);
            tokio::time::sleep(ERROR_BACKOFF).await;
        }
        Ok(load)
    }
}

fn is_ok(answer: &GrpcResponse) -> bool {
    answer.status.as_ref().is_some_and(|status| status.code() == Code::Ok)
}

impl LoadRun {
    /// Runs all clients for `time`, starting when the last one has connected.
    pub(super) async fn run(callers: Vec<LoadClient>, time: Duration) -> Result<Self> {
        let connected = Arc::new(Barrier::new(callers.len()));
        let tasks: Vec<_> = callers
            .into_iter()
            .map(|mut caller| {
                let connected = connected.clone();
                tokio::spawn(async move {
                    let result = caller.connect().await;
                    // Wait even after a failure, or the other clients would block for ever.
                    connected.wait().await;
                    result?;
                    caller.call_for(time).await
                })
            })
            .collect();
        let mut all = Self { seconds: time.as_secs_f64(), ..Self::default() };
        for task in tasks {
            let one = task.await??;
            all.latencies.extend(one.latencies);
            all.failed_calls += one.failed_calls;
            all.first_failure = all.first_failure.or(one.first_failure);
        }
        Ok(all)
    }

    /// Returns the number of successful calls per second.
    pub(super) fn rate(&self) -> f64 {
        self.latencies.len() as f64 / self.seconds
    }

    pub(super) fn percentiles(&self) -> Percentiles {
        let mut took = self.latencies.clone();
        took.sort_unstable();
        let at = |hundredths: usize| {
            let index = took.len() * hundredths / 100;
            took.get(index).map_or(f64::NAN, |took| f64::from(*took) / 1000.0)
        };
        Percentiles { p50_ms: at(50), p99_ms: at(99) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_and_percentiles_cover_all_calls() {
        let load =
            LoadRun { latencies: (1..=1000).rev().collect(), seconds: 2.0, ..LoadRun::default() };
        assert_eq!(load.rate(), 500.0);
        assert_eq!(load.percentiles(), Percentiles { p50_ms: 0.501, p99_ms: 0.991 });
        assert!(LoadRun::default().percentiles().p50_ms.is_nan());
    }

    #[tokio::test]
    async fn unreachable_node_fails_the_run() {
        let nobody = Target::new(([127, 0, 0, 1], 1).into(), "", None);
        let callers = (0..3).map(|_| LoadClient::new(&nobody, "/a.B/C".into(), || ()));
        assert!(LoadRun::run(callers.collect(), Duration::from_secs(60)).await.is_err());
    }
}
