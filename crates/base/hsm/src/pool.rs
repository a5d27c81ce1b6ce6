//! The pool of PKCS#11 worker processes for one key store.
//!
//! Workers are processes, not threads: PKCS#11 calls cannot be cancelled, and modules can crash.
//! Also, a process shares one login, so a second login in the same process would not check the PIN.

use std::io;
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_background::spawn_for_request;
use serde::Serialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::sync::{Mutex, Semaphore, oneshot};
use tokio::time::timeout;

use crate::protocol::{Failure, OpenSession, Request, Response, Token, json_line};

/// The subcommand of this program that calls [`serve`](crate::serve).
pub const WORKER_COMMAND: &str = "hsm-worker";
const MAX_WORKERS: usize = 4;
/// The minimum time between worker restarts while the PKCS#11 token keeps failing.
const MIN_RESTART_INTERVAL: Duration = Duration::from_secs(1);

/// Loading a module and logging in may take this multiple of the call timeout.
const START_TIMEOUT_FACTOR: u32 = 4;

/// The time and cause of the last failed login. A login holds the mutex throughout, so that
/// concurrent requests cannot each try a wrong PIN.
#[derive(Clone, Default)]
pub struct LastLoginFailure(Arc<Mutex<Option<(Instant, Failure)>>>);

/// The workers for one PKCS#11 token, each with one session. They start on demand and end on drop.
pub struct Pool {
    open_session_request: Arc<OpenSession>,
    call_timeout: Duration,
    last_login_failure: LastLoginFailure,
    permits: Semaphore,
    idle_workers: Arc<Mutex<Vec<Worker>>>,
}

impl Pool {
    /// Creates a pool. A request waits up to `call_timeout` for a worker, and as long again for the
    /// response. The second wait is multiplied by `START_TIMEOUT_FACTOR` if a login is likely.
    pub fn new(
        token: Token,
        pin: Option<String>,
        logins: LastLoginFailure,
        call_timeout: Duration,
    ) -> Self {
        let open_session_request = Arc::new(OpenSession { token, pin });
        Self {
            open_session_request,
            call_timeout,
            last_login_failure: logins,
            permits: Semaphore::new(MAX_WORKERS),
            idle_workers: Arc::default(),
        }
    }

    /// Whether the token has rejected the PIN. A rejected PIN is not tried again.
    pub fn has_wrong_pin(&self) -> bool {
        self.last_login_failure
            .0
            .try_lock()
            .is_ok_and(|failed| matches!(*failed, Some((_, Failure::WrongPin))))
    }

    pub async fn call(&self, request: &Request) -> Result<Vec<u8>, Failure> {
        let _permit =
            timeout(self.call_timeout, self.permits.acquire()).await.or(Err(Failure::TimedOut))?;
        let call_timeout = match request {
            // These requests usually have to start a worker and log in, so allow more time.
            Request::Check | Request::CountsWrongPins | Request::Find { .. } => {
                self.call_timeout * START_TIMEOUT_FACTOR
            }
            _ => self.call_timeout,
        };
        timeout(call_timeout, self.send(request)).await.unwrap_or(Err(Failure::TimedOut))
    }

    async fn send(&self, request: &Request) -> Response {
        let mut idle = self.idle_workers.lock().await.pop();
        let first = match &mut idle {
            Some(worker) => worker.send(request).await.ok(),
            None => None,
        };
        // Any error may mean a dead session, because modules report that in many ways. So retry on
        // a new worker, unless the failed worker has only just started.
        let (kept, response) = match idle.zip(first) {
            Some((worker, response))
                if response.is_ok() || worker.started_at.elapsed() < MIN_RESTART_INTERVAL =>
            {
                (Some(worker), response)
            }
            doubted => match self.start_worker().await {
                Ok(mut worker) => {
                    let response =
                        worker.send(request).await.map_err(|error| worker_failure(&error))?;
                    (Some(worker), response)
                }
                // Keep the old worker, because its session may still work for other keys.
                Err(failure) => (doubted.map(|(worker, _)| worker), Err(failure)),
            },
        };
        self.idle_workers.lock().await.extend(kept);
        response
    }

    async fn start_worker(&self) -> Result<Worker, Failure> {
        let mut failed = self.last_login_failure.0.clone().lock_owned().await;
        if let Some((at, failure)) = &*failed
            && (*failure == Failure::WrongPin || at.elapsed() < MIN_RESTART_INTERVAL)
        {
            return Err(failure.clone());
        }
        let (open_request, idle, call_timeout) =
            (self.open_session_request.clone(), self.idle_workers.clone(), self.call_timeout);
        let (done, started) = oneshot::channel();
        // Log in on a task that outlives the request. The token counts a wrong PIN even if the
        // request times out, so the failure must be recorded in that case too.
        spawn_for_request(async move {
            let started =
                match timeout(call_timeout * START_TIMEOUT_FACTOR, Worker::start(&open_request))
                    .await
                {
                    Ok(started) => started.unwrap_or_else(|error| Err(worker_failure(&error))),
                    Err(_) => Err(Failure::TimedOut),
                };
            *failed = started.as_ref().err().map(|failure| (Instant::now(), failure.clone()));
            if let Err(Ok(late)) = done.send(started) {
                let mut idle = idle.lock().await;
                idle.push(late);
                idle.truncate(MAX_WORKERS);
            }
        });
        started.await.unwrap_or(Err(Failure::TimedOut))
    }
}

fn worker_failure(error: &io::Error) -> Failure {
    Failure::Other(format!("the process with the PKCS#11 module ended or did not start: {error}"))
}

struct Worker {
    socket: BufReader<UnixStream>,
    started_at: Instant,
    /// The worker process, which is killed on drop.
    _process: Child,
}

impl Worker {
    async fn start(open_request: &OpenSession) -> io::Result<Result<Self, Failure>> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        // Use `/proc/self/exe`, because an upgrade may have replaced the program's file.
        let process = Command::new("/proc/self/exe")
            .arg0("keystead")
            .arg(WORKER_COMMAND)
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let socket = BufReader::new(UnixStream::from_std(ours)?);
        let mut worker = Self { socket, started_at: Instant::now(), _process: process };
        Ok(worker.send(open_request).await?.map(|_| worker))
    }

    async fn send(&mut self, request: &impl Serialize) -> io::Result<Response> {
        self.socket.write_all(&json_line(request)?).await?;
        let mut response = Vec::new();
        self.socket.read_until(b'\n', &mut response).await?;
        Ok(serde_json::from_slice(&response)?)
    }
}
