//! The client workload: creates, disables and enables keys, and uses them continuously.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use fastrand::Rng;
use keystead_api::Wire;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::recording_client::{Ciphertext, ClientLog, ClientSettings, RecordingClient};
use crate::checks::worker_rng;
use crate::cluster::{Cluster, NODES};

/// The number of clients. Half of them use gRPC.
pub(super) const CLIENTS: usize = 16;
/// The number of keys in use at a time. New keys replace old ones to keep histories short.
const ACTIVE_KEYS: usize = 32;
const CIPHERTEXTS_PER_KEY: usize = 8;
/// Most clients time out quickly and try another node. Some wait longer, so that their requests are
/// still pending when a paused node resumes.
const SHORT_TIMEOUT: Duration = Duration::from_millis(300);
const LONG_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a client retries a mutation whose outcome is unknown.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Workload {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<ClientLog>>,
}

struct Shared {
    stop: AtomicBool,
    /// The longest pause of a client between two operations, in milliseconds.
    max_think_time_ms: u64,
    keys: Mutex<Vec<Arc<Key>>>,
}

struct Key {
    id: Arc<str>,
    ciphertexts: Mutex<Vec<Arc<Ciphertext>>>,
}

impl Workload {
    pub(super) fn start(
        cluster: &Cluster,
        seed: u64,
        max_think_time_ms: u64,
        run_start: Instant,
    ) -> Self {
        let shared =
            Arc::new(Shared { stop: false.into(), max_think_time_ms, keys: Mutex::default() });
        let client = |number| {
            let wire = if number % 2 == 0 { Wire::AwsJson } else { Wire::Proto };
            let request_timeout = if number % 8 < 2 { LONG_TIMEOUT } else { SHORT_TIMEOUT };
            let settings = ClientSettings { wire, request_timeout, retry_timeout: RETRY_TIMEOUT };
            let rng = worker_rng(seed, number);
            let recorder =
                RecordingClient::new(cluster, 0..NODES, number, settings, run_start, rng);
            let client = Client { number, recorder, shared: shared.clone(), keys_created: 0 };
            tokio::spawn(client.run())
        };
        let clients = (0..CLIENTS).map(client).collect();
        Self { shared, clients }
    }

    /// Stops the clients after their current operations and returns their records.
    pub(super) async fn finish(self) -> anyhow::Result<ClientLog> {
        self.shared.stop.store(true, Ordering::Relaxed);
        let mut log = ClientLog::default();
        for client in self.clients {
            log.merge(client.await?);
        }
        Ok(log)
    }
}

struct Client {
    number: usize,
    recorder: RecordingClient,
    shared: Arc<Shared>,
    keys_created: usize,
}

impl Client {
    async fn run(mut self) -> ClientLog {
        while !self.shared.stop.load(Ordering::Relaxed) {
            match self.shared.choose_key(self.recorder.rng()) {
                Some(key) => self.run_operation(&key).await,
                None => self.create_key().await,
            }
            let pause = self.recorder.rng().u64(..=self.shared.max_think_time_ms);
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
        self.recorder.log
    }

    async fn run_operation(&mut self, key: &Key) {
        match self.recorder.rng().u8(..200) {
            0 => self.create_key().await,
            1..20 => {
                self.recorder.enable(&key.id).await;
            }
            20..40 => {
                // A read straight after DisableKey has the best chance to catch an outdated View.
                if self.recorder.disable(&key.id).await && self.recorder.rng().bool() {
                    self.decrypt(key).await;
                }
            }
            40..60 => self.encrypt(key).await,
            60..150 => self.decrypt(key).await,
            _ => self.recorder.describe(&key.id).await,
        }
    }

    /// Creates a key with a unique description, so that a duplicate creation is detected.
    async fn create_key(&mut self) {
        self.keys_created += 1;
        let description = format!("key {} of client {}", self.keys_created, self.number);
        if let Some(id) = self.recorder.create_key(&description).await {
            let key = Arc::new(Key { id, ciphertexts: Mutex::default() });
            self.encrypt(&key).await;
            self.shared.add_key(key, self.recorder.rng());
        }
    }

    async fn encrypt(&mut self, key: &Key) {
        if let Some(encrypted) = self.recorder.encrypt(&key.id).await {
            let mut all = key.ciphertexts.lock();
            push_or_replace(&mut all, encrypted, CIPHERTEXTS_PER_KEY, self.recorder.rng());
        }
    }

    async fn decrypt(&mut self, key: &Key) {
        let encrypted = {
            let encrypted = key.ciphertexts.lock();
            self.recorder.rng().choice(&*encrypted).cloned()
        };
        match encrypted {
            Some(encrypted) => self.recorder.decrypt(&encrypted).await,
            None => self.encrypt(key).await,
        }
    }
}

impl Shared {
    /// Returns a random key, or `None` while there are fewer than `ACTIVE_KEYS`.
    fn choose_key(&self, rng: &mut Rng) -> Option<Arc<Key>> {
        let keys = self.keys.lock();
        if keys.len() < ACTIVE_KEYS { None } else { rng.choice(&*keys).cloned() }
    }

    fn add_key(&self, key: Arc<Key>, rng: &mut Rng) {
        let mut keys = self.keys.lock();
        push_or_replace(&mut keys, key, ACTIVE_KEYS, rng);
    }
}

/// Adds an item, or replaces a random one if there are already `most`.
fn push_or_replace<T>(items: &mut Vec<T>, item: T, most: usize, rng: &mut Rng) {
    if items.len() < most {
        items.push(item);
    } else {
        items[rng.usize(..most)] = item;
    }
}
