//! The one thread that reads the credentials and calls the cluster. The first signature starts it.
//!
//! The host's threads read no settings and open no connections. So their waits have a limit whatever
//! happens here, and their stacks may be small.

use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::Context;
use keystead_aws_client::guest::{self, Guest};
use keystead_aws_client::node_pool::{NodePool, is_unavailable};
use keystead_aws_client::{ServiceError, show_warnings_with};
use keystead_background::spawn_for_request;
use tokio::runtime::{self, Runtime};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::failure::{Failure, Result, failure};
use crate::shortcut::Shortcut;
use crate::sign_request::SignRequest;
use crate::{fork, log};

/// The time for one signature. It is long enough for the election of a leader.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// How much longer a caller waits, so that the thread can report the cause of a timeout.
const TIME_FOR_REPORT: Duration = Duration::from_millis(500);
const TIME_FOR_STOP: Duration = Duration::from_secs(1);
/// If requests follow each other so quickly, the host gets a [`Shortcut`].
const SHORT_INTERVAL: Duration = Duration::from_millis(2);
const STACK_BYTES: usize = 2 << 20;

/// How the thread finds the cluster and the credentials.
pub struct Settings {
    pub guest: Guest,
    pub endpoint_urls: Vec<String>,
    /// Runs a function with all signals blocked. Threads that it starts keep that mask, so they
    /// never take a signal that is meant for the host.
    pub with_signals_blocked: fn(&mut dyn FnMut()),
}

pub struct NetworkThread {
    pub settings: Arc<Settings>,
    state: Mutex<State>,
    shortcut: Arc<Shortcut>,
}

enum State {
    NotStarted,
    Running(RunningThread),
    Stopped,
}

struct RunningThread {
    jobs: UnboundedSender<Job>,
    /// This channel carries nothing, and closes when the thread ends.
    end: Receiver<()>,
    handle: JoinHandle<()>,
}

struct Job {
    request: SignRequest,
    deadline: Instant,
    reply: SyncSender<Result<Vec<u8>>>,
}

impl NetworkThread {
    pub fn new(settings: Arc<Settings>) -> Self {
        Self { settings, state: Mutex::new(State::NotStarted), shortcut: Arc::new(Shortcut::new()) }
    }

    /// Calls Sign, and returns the signature.
    pub fn sign(&self, request: SignRequest) -> Result<Vec<u8>> {
        let deadline = Instant::now() + TIME_LIMIT;
        if let Some(signature) = self.shortcut.sign(&request) {
            return Ok(signature);
        }
        let (reply, answer) = mpsc::sync_channel(1);
        self.submit(Job { request, deadline, reply })?;
        let remaining_time = deadline.saturating_duration_since(Instant::now());
        match answer.recv_timeout(remaining_time + TIME_FOR_REPORT) {
            Ok(signature) => signature,
            Err(RecvTimeoutError::Timeout) => Err(failure!(
                CKR_DEVICE_ERROR,
                "the module's thread hangs, perhaps because it reads a profile or a CA from a file \
                 system that does not answer"
            )),
            Err(RecvTimeoutError::Disconnected) => {
                Err(failure!(CKR_FUNCTION_CANCELED, "C_Finalize or a panic has ended the call"))
            }
        }
    }

    fn submit(&self, job: Job) -> Result<()> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let needs_start = match &*state {
            State::NotStarted => true,
            State::Running(thread) => thread.jobs.is_closed(),
            State::Stopped => false,
        };
        if needs_start {
            let thread =
                RunningThread::start(&self.settings, self.shortcut.clone()).map_err(|error| {
                    failure!(
                        CKR_FUNCTION_FAILED,
                        "start a thread, which the program may forbid: {error}"
                    )
                })?;
            *state = State::Running(thread);
        }
        if let State::Running(thread) = &*state {
            // A job that is not delivered closes its channel, and so tells the caller.
            let _ = thread.jobs.send(job);
        }
        Ok(())
    }

    /// Cancels the thread's calls, closes the connections, and ends the thread. No later call restarts it.
    pub fn stop(&self) {
        self.shortcut.pause();
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let State::Running(thread) = std::mem::replace(&mut *state, State::Stopped) else { return };
        drop(state);
        drop(thread.jobs);
        if thread.end.recv_timeout(TIME_FOR_STOP) == Err(RecvTimeoutError::Disconnected) {
            let _ = thread.handle.join();
        }
    }
}

impl RunningThread {
    #[expect(clippy::disallowed_methods, reason = "the next signature restarts this thread")]
    fn start(settings: &Arc<Settings>, shortcut: Arc<Shortcut>) -> io::Result<Self> {
        let _busy = fork::Busy::begin();
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            // Each lookup of a name has a short-lived thread, in which the C library takes locks.
            .thread_name("keystead-dns")
            .thread_keep_alive(Duration::ZERO)
            .thread_stack_size(STACK_BYTES)
            .on_thread_start(fork::become_busy)
            .on_thread_stop(fork::end_thread)
            .on_thread_park(fork::become_idle)
            .on_thread_unpark(fork::become_busy)
            .build()?;
        let (jobs, inbox) = unbounded_channel();
        let (end_sender, end) = mpsc::channel();
        let own_settings = settings.clone();
        let mut work = Some(move || {
            let _busy = fork::Busy::begin();
            serve(runtime, &own_settings, inbox, shortcut);
            fork::end_thread();
            drop(end_sender);
        });
        let mut spawned = None;
        (settings.with_signals_blocked)(&mut || {
            let builder = thread::Builder::new().name("keystead-pkcs11".into());
            spawned = work.take().map(|work| builder.stack_size(STACK_BYTES).spawn(work));
        });
        let handle = spawned.unwrap_or_else(|| Err(io::ErrorKind::Other.into()))?;
        Ok(Self { jobs, end, handle })
    }
}

fn serve(
    runtime: Runtime,
    settings: &Settings,
    mut inbox: UnboundedReceiver<Job>,
    shortcut: Arc<Shortcut>,
) {
    guest::enter(settings.guest.clone());
    show_warnings_with(log::write);
    let pool = Arc::new(NodePool::new(settings.endpoint_urls.clone()));
    runtime.block_on(async move {
        let mut last_arrival: Option<Instant> = None;
        while let Some(Job { request, deadline, reply }) = inbox.recv().await {
            // A thread that always has work would never park.
            fork::let_forks_pass();
            let previous_arrival = last_arrival.replace(Instant::now());
            let is_frequent = previous_arrival.is_some_and(|time| time.elapsed() < SHORT_INTERVAL);
            let pool = pool.clone();
            let shortcut = shortcut.clone();
            spawn_for_request(async move {
                let signature = call_sign(&pool, &request, deadline).await;
                let has_succeeded = signature.is_ok();
                // The caller may have given up.
                let _ = reply.send(signature);
                if has_succeeded && is_frequent {
                    Box::pin(shortcut.add_connection(&pool)).await;
                }
            });
        }
    });
    // Nothing can interrupt the lookup of a name, so this does not wait for one.
    runtime.shutdown_background();
}

async fn call_sign(pool: &NodePool, request: &SignRequest, deadline: Instant) -> Result<Vec<u8>> {
    let key = &request.private_key.key;
    let output = pool.call(Some(key.region()), "Sign", &request.input(), deadline.into()).await;
    let output = output.with_context(|| format!("key {}", key.label()));
    request.signature_in(&output.map_err(|error| to_failure(&error))?)
}

fn to_failure(error: &anyhow::Error) -> Failure {
    if is_unavailable(error) {
        failure!(CKR_DEVICE_ERROR, "{error:#}")
    } else if error.is::<ServiceError>() {
        failure!(CKR_FUNCTION_REJECTED, "{error:#}")
    } else {
        failure!(CKR_FUNCTION_FAILED, "{error:#}")
    }
}
