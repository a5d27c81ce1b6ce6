//! The leader's background work for custom key stores: connecting them, and destroying the HSM keys
//! of deleted KMS keys. Each store has its own task, so that a slow store delays no others.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use keystead_background::{Job, Next, Periodic, TaskHandle, repeat};
use keystead_key_stores::{Fault, KeyStoreClients, LoginReason, RequestMetadata, hsm_key_label};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, Connection, command};
use keystead_state_machine::{Backend, KeyStore};
use keystead_types::RequestId;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const DESTROY_RETRY_DELAY: Duration = Duration::from_secs(20);
/// The delay between retries of a command, and between scans for deleted keys.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps one job running for each key store that needs one, while this node is the leader. Never returns.
pub async fn run(server: &Arc<RegionServer>, clients: &Arc<KeyStoreClients>) {
    repeat(StoreJobs { server, clients, jobs: HashMap::new() }).await;
}

struct StoreJobs<'a> {
    server: &'a Arc<RegionServer>,
    clients: &'a Arc<KeyStoreClients>,
    /// Keyed by the store's revision: the log index of its last change, which no other store has.
    jobs: HashMap<u64, Option<TaskHandle>>,
}

impl Periodic for StoreJobs<'_> {
    async fn run_once(&mut self) -> Next {
        let view = self.server.view();
        let leads = self.server.node().is_leader();
        self.clients.close_outdated(&view);
        let mut former = std::mem::take(&mut self.jobs);
        for store in view.key_stores().all().filter(|_| leads) {
            let job = former.remove(&store.revision).unwrap_or_else(|| self.spawn_job(store));
            self.jobs.insert(store.revision, job);
        }
        Next::After(POLL_INTERVAL)
    }
}

impl StoreJobs<'_> {
    fn spawn_job(&self, store: &Arc<KeyStore>) -> Option<TaskHandle> {
        let context = (self.server.clone(), self.clients.clone(), store.clone());
        match store.connection {
            Connection::Connecting | Connection::Disconnecting => {
                let job = Job::KeyStoreConnection.for_subject(&store.id);
                Some(job.spawn(context, |(server, clients, store)| async move {
                    change_connection(&server, &clients, &store).await;
                }))
            }
            Connection::Connected if matches!(store.backend, Backend::Hsm(_)) => {
                let job = Job::KeyStoreCleanup.for_subject(&store.id);
                Some(job.spawn(context, |(server, clients, store)| {
                    repeat(HsmCleanup { server, clients, store, seen: 0, pending: VecDeque::new() })
                }))
            }
            _ => None,
        }
    }
}

/// Completes the state `Connecting` or `Disconnecting`.
async fn change_connection(server: &RegionServer, clients: &KeyStoreClients, store: &KeyStore) {
    let (connection, error_code) = match store.connection {
        Connection::Connecting => match connect(server, clients, store).await {
            Ok(()) => (Connection::Connected, ""),
            Err(fault) => (Connection::Failed, fault.connection_error().as_text()),
        },
        _ => (Connection::Disconnected, ""),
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
struct HsmCleanup {
    server: Arc<RegionServer>,
    clients: Arc<KeyStoreClients>,
    store: Arc<KeyStore>,
    /// The log index up to which the deletions are in `pending`, or done.
    seen: u64,
    pending: VecDeque<String>,
}

impl Periodic for HsmCleanup {
    async fn run_once(&mut self) -> Next {
        let Self { server, clients, store, seen, pending } = self;
        let view = server.view();
        let deleted = view
            .erasures()
            .deletions_after(*seen)
            .filter(|lost| lost.account == store.account && lost.at >= store.created)
            .filter(|lost| view.key(&lost.key).is_none());
        pending.extend(deleted.map(|lost| hsm_key_label(&view, &store.id, lost.key)));
        *seen = view.erasures().last_deletion_index();
        // Release the View before waiting, because it would keep erased key material in memory.
        drop(view);
        let Some(key) = pending.pop_front() else { return Next::After(RETRY_INTERVAL) };
        let destroy =
            async { clients.client_for(store, server.keyring())?.destroy_hsm_key(&key).await };
        if destroy.await.is_ok() {
            return Next::Now;
        }
        // A key that cannot be destroyed must not block the others.
        pending.push_back(key);
        Next::After(DESTROY_RETRY_DELAY)
    }
}
