//! Lets the threads of a host that signs all the time call a node themselves.
//!
//! Handing a request to the module's thread and back costs as much as the call. So the module's
//! thread opens connections, and the host's threads borrow them. After any failure, the request goes to
//! the module's thread, which finds the cause or another node.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use keystead_aws_client::blocking::BlockingConnection;
use keystead_aws_client::node_pool::NodePool;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::sign_request::SignRequest;

const MAX_CONNECTIONS: usize = 16;
const TIME_FOR_OPENING: Duration = Duration::from_secs(2);
/// A request that fails here reaches the cluster twice, so failures must be rare.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(60);

pub struct Shortcut {
    state: Mutex<State>,
    /// Each connection holds a permit, also while it opens or is in use.
    room: Arc<Semaphore>,
}

#[derive(Default)]
struct State {
    idle_connections: Vec<(BlockingConnection, OwnedSemaphorePermit)>,
    failed_at: Option<Instant>,
}

impl State {
    fn is_paused(&self) -> bool {
        self.failed_at.is_some_and(|time| time.elapsed() < PAUSE_AFTER_FAILURE)
    }
}

impl Shortcut {
    pub fn new() -> Self {
        Self { state: Mutex::default(), room: Arc::new(Semaphore::new(MAX_CONNECTIONS)) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if the request must go to the module's thread.
    pub fn sign(&self, request: &SignRequest) -> Option<Vec<u8>> {
        // The first signature of a key is verified, for which the host's stack may be too small.
        if !request.private_key.is_confirmed() {
            return None;
        }
        let (mut connection, permit) = {
            let idle_connections = &mut self.state().idle_connections;
            idle_connections.retain(|(connection, _)| connection.is_usable());
            idle_connections.pop()?
        };
        let output = connection.call(request.private_key.key.region(), "Sign", &request.input());
        let signature = output.ok().and_then(|output| request.signature_in(&output).ok());
        self.keep_or_pause(signature.as_ref().map(|_| (connection, permit)));
        signature
    }

    /// Runs on the module's thread.
    pub async fn add_connection(&self, pool: &NodePool) {
        let Ok(permit) = self.room.clone().try_acquire_owned() else { return };
        if !self.state().is_paused() {
            let connection = pool.open_blocking((Instant::now() + TIME_FOR_OPENING).into()).await;
            self.keep_or_pause(connection.ok().map(|connection| (connection, permit)));
        }
    }

    /// Closes all connections, those in use as soon as their calls end.
    pub fn pause(&self) {
        *self.state() = State { idle_connections: Vec::new(), failed_at: Some(Instant::now()) };
    }

    fn keep_or_pause(&self, working: Option<(BlockingConnection, OwnedSemaphorePermit)>) {
        let Some(working) = working else { return self.pause() };
        let mut state = self.state();
        if !state.is_paused() {
            state.idle_connections.push(working);
        }
    }
}
