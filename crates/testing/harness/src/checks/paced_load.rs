//! Calls Encrypt at a fixed rate, however slow the responses are, and measures the latency.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use crate::client::{Client, Target};

/// The number of connections, which limits the number of calls in flight.
const CONNECTIONS: usize = 64;

pub(super) struct PacedLoad {
    idle_clients_rx: Arc<Mutex<mpsc::Receiver<Client>>>,
    idle_clients_tx: mpsc::Sender<Client>,
    input: Value,
    rate: u32,
}

impl PacedLoad {
    /// Creates a key and spreads the connections evenly over `targets`.
    pub(super) async fn prepare(targets: &[Target], rate: u32) -> Result<Self> {
        let first = targets.first().context("no node to call")?;
        let key = Client::new(first.clone()).create_key(&json!({})).await?;
        let (idle_tx, idle_rx) = mpsc::channel(CONNECTIONS);
        for target in targets.iter().cycle().take(CONNECTIONS) {
            idle_tx.send(Client::new(target.clone())).await?;
        }
        let input = json!({ "KeyId": key, "Plaintext": STANDARD.encode([7; 32]) });
        Ok(Self {
            idle_clients_rx: Arc::new(Mutex::new(idle_rx)),
            idle_clients_tx: idle_tx,
            input,
            rate,
        })
    }

    /// Runs the load and returns the latencies, measured from each call's scheduled time.
    pub(super) async fn measure(&self, seconds: u64) -> Result<Latencies> {
        let mut due = interval(Duration::from_secs(1) / self.rate);
        due.set_missed_tick_behavior(MissedTickBehavior::Burst);
        let mut calls = JoinSet::new();
        for _ in 0..u64::from(self.rate) * seconds {
            let due = due.tick().await;
            let (idle_rx, idle_tx) =
                (Arc::clone(&self.idle_clients_rx), self.idle_clients_tx.clone());
            let input = self.input.clone();
            calls.spawn(async move {
                let client = idle_rx.lock().await.recv().await;
                let mut client = client.context("no connection is left")?;
                client.call_ok("Encrypt", &input).await?;
                let took = due.elapsed();
                idle_tx.send(client).await?;
                Ok(took.as_secs_f64() * 1000.0)
            });
        }
        let times: Result<_> = calls.join_all().await.into_iter().collect();
        Ok(Latencies::from_millis(times?))
    }
}

pub(super) struct Latencies {
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
}

impl Latencies {
    fn from_millis(mut times: Vec<f64>) -> Self {
        times.sort_by(f64::total_cmp);
        let at = |percent: usize| times.get(times.len() * percent / 100).copied();
        Self { p50_ms: at(50).unwrap_or(f64::NAN), p99_ms: at(99).unwrap_or(f64::NAN) }
    }
}
