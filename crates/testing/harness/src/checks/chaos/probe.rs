//! Measures how long a cluster accepts no mutations after it loses its leader.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use keystead_api::{Wire, kms};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use crate::cluster::{Cluster, NODES};
use crate::grpc::Client;
use crate::kms::KmsClient;

/// The interval at which a mutation is sent to each surviving node.
const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// The timeout of each mutation. It keeps pending calls below a connection's HTTP/2 stream limit.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an outage may last before the probe gives up.
const MAX_OUTAGE: Duration = Duration::from_secs(15);

/// A connection to each node, opened before the fault.
pub(super) struct OutageProbe {
    clients: Vec<Client>,
    /// An idempotent mutation: it enables a key that is already enabled.
    enable_key_request: Bytes,
}

impl OutageProbe {
    /// Creates a dedicated key for the probe's mutations.
    pub(super) async fn new(cluster: &Cluster) -> Result<Self> {
        let target = |node| cluster.target(node, Wire::Proto);
        let description = Some("the probe's".to_owned());
        let input = kms::CreateKeyRequest { description, ..Default::default() };
        let created =
            KmsClient::new(target(0), Wire::Proto, MAX_OUTAGE).call(&input, "the probe").await?;
        let created: kms::CreateKeyResponse = match created.result {
            Ok(created) => created,
            Err(refusal) => bail!("CreateKey was refused: {}", refusal.code),
        };
        let key_id = created.key_metadata.context("no metadata")?.key_id;
        let enable_key_request =
            keystead_api::encode(Wire::Proto, &kms::EnableKeyRequest { key_id });
        let client = |node| Client::new(target(node)).with_timeout(REQUEST_TIMEOUT);
        Ok(Self { clients: (0..NODES).map(client).collect(), enable_key_request })
    }

    /// Opens any connections that are closed.
    pub(super) async fn warm_up(&mut self) {
        for client in &mut self.clients {
            try_mutation(client, &self.enable_key_request).await;
        }
    }

    /// Returns the time from `since`, when node `lost` was killed, until a new mutation succeeds.
    /// Returns `None` if none succeeds within `MAX_OUTAGE`.
    pub(super) async fn measure_outage(&self, lost: usize, since: Instant) -> Option<Duration> {
        let (mut attempts, mut ticks) = (JoinSet::new(), tokio::time::interval(PROBE_INTERVAL));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        while since.elapsed() < MAX_OUTAGE {
            tokio::select! {
                Some(Ok(true)) = attempts.join_next() => return Some(since.elapsed()),
                _ = ticks.tick() => {
                    for (node, client) in self.clients.iter().enumerate() {
                        let (mut client, message) = (client.clone(), self.enable_key_request.clone());
                        if node != lost {
                            attempts.spawn(async move { try_mutation(&mut client, &message).await });
                        }
                    }
                }
            }
        }
        None
    }
}

async fn try_mutation(client: &mut Client, message: &[u8]) -> bool {
    client.call("EnableKey", message, &[]).await.is_ok_and(|answer| answer.code() == "OK")
}
