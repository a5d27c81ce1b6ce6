//! The leader's background work for custom key stores: connecting them, and destroying the HSM keys
//! of deleted KMS keys. Each store has its own task, so that a slow store delays no others.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use keystead_key_stores::{Fault, KeyStoreClients, LoginReason, RequestMetadata, hsm_key_label};
use keystead_region::region::RegionServer;
use keystead_state::proto::{self, Connection, command};
use keystead_state::{Backend, KeyStore};
use keystead_types::RequestId;
use tokio::task::JoinHandle;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const DESTROY_RETRY_DELAY: Duration = Duration::from_secs(20);
/// The delay between retries of a command, and between scans for deleted keys.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Keeps one task running for each key store while this node is the leader. Never returns.
pub async fn run(server: &Arc<RegionServer>, clients: &Arc<KeyStoreClients>) {
    // Keyed by the store's revision: the log index of its last change, which no other store has.
    let mut tasks = HashMap::new();
    loop {
        sleep(POLL_INTERVAL).await;
        let (view, leads) = (server.view(), server.node().is_leader());
        clients.close_outdated(&view);
        let mut former = std::mem::take(&mut tasks);
        for store in view.key_stores().all().filter(|_| leads) {
            let maintain = || maintain_store(server.clone(), clients.clone(), store.clone());
            let start = || AbortOnDrop(tokio::spawn(maintain()));
            tasks.insert(store.revision, former.remove(&store.revision).unwrap_or_else(start));
        }
    }
}

async fn maintain_store(
    server: Arc<RegionServer>,
    clients: Arc<KeyStoreClients>,
    store: Arc<KeyStore>,
) {
    let (connection, error_code) = match store.connection {
        Connection::Connecting => match connect(&server, &clients, &store).await {
            Ok(()) => (Connection::Connected, ""),
            Err(fault) => (Connection::Failed, fault.connection_error().as_text()),
        },
        Connection::Disconnecting => (Connection::Disconnected, ""),
        Connection::Connected if matches!(store.backend, Backend::Hsm(_)) => {
            return destroy_unused_hsm_keys(&server, &clients, &store).await;
        }
        _ => return,
    };
    let operation = command::Operation::SetConnection(proto::SetConnection {
        id: store.id.clone(),
        revision: store.revision,
        connection: connection.into(),
        error_code: error_code.into(),
    });
    while server.propose_system(operation.clone()).await.is_err() {
        sleep(RETRY_INTERVAL).await;
    }
}

async fn connect(
    server: &RegionServer,
    clients: &KeyStoreClients,
    store: &KeyStore,
) -> Result<(), Fault> {
    let id = RequestId::from_random(server.random_id().or(Err(Fault::Internal))?);
    let cause = RequestMetadata {
        kms_operation: "ConnectCustomKeyStore".into(),
        kms_request_id: id.to_string(),
        ..RequestMetadata::default()
    };
    let link = clients
        .client_for_settings_test(&server.view(), store, server.keyring(), LoginReason::Connect)
        .await?;
    link.check_health(cause).await
}

/// Destroys the HSM keys of KMS keys that the state records as deleted. An HSM key that the state
/// does not know is kept: the cluster may have been restored from a backup older than that key.
async fn destroy_unused_hsm_keys(
    server: &RegionServer,
    clients: &KeyStoreClients,
    store: &KeyStore,
) {
    let (mut seen, mut pending) = (0, VecDeque::new());
    loop {
        let view = server.view();
        let deleted = view
            .erasures()
            .deletions_after(seen)
            .filter(|lost| lost.account == store.account && lost.at >= store.created)
            .filter(|lost| view.key(&lost.key).is_none());
        pending.extend(deleted.map(|lost| hsm_key_label(&view, &store.id, lost.key)));
        seen = view.erasures().last_deletion_index();
        // Release the View before waiting, because it would keep erased key material in memory.
        drop(view);
        while let Some(key) = pending.pop_front() {
            let destroy =
                async { clients.client_for(store, server.keyring())?.destroy_hsm_key(&key).await };
            if destroy.await.is_err() {
                // A key that cannot be destroyed must not block the others.
                pending.push_back(key);
                sleep(DESTROY_RETRY_DELAY).await;
                break;
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}
