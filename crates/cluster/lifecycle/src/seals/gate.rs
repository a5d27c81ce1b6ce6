//! Sealing and unsealing. A sealed node cannot read its data until one of its seals is opened.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use futures::future::BoxFuture;
use keystead_background::spawn_blocking;
use keystead_crypto::keyring::RootKey;
use keystead_crypto::region::ReceiverKeys;
use keystead_crypto::seal::{self, Seal, SealError, SealKind, WrappedRootKey};
use keystead_raft::NodeMetadata;
use keystead_raft::peer::join::{self, JoinRequestError, root_key_aad};
use keystead_types::{ClientCertificate, ClusterId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::{AutomaticSeals, FailedAttempts, SecretCollector, SecretError, UnsealProgress};
use crate::join_credential::JoinCredential;

/// The marker file of a node that an operator sealed. It prevents automatic unsealing.
const SEALED_MARKER: &str = "sealed";
/// How often automatic seals that failed to open are retried.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long to wait for the automatic seals before a passphrase or shares are accepted too. This
/// exceeds the timeout of a call to a KMS seal, so that the error of such a call is logged first.
const AUTO_UNSEAL_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Debug, thiserror::Error)]
pub enum UnsealError {
    /// The node already has its root key, or is not waiting for it yet.
    #[error("this node is not sealed")]
    NotSealed,
    /// The limit on wrong secrets per minute was reached.
    #[error("too many wrong passphrases or shares; try again in one minute")]
    TooManyAttempts,
    #[error(transparent)]
    WrongSecret(#[from] SecretError),
    #[error("no member can unseal this node: {0}")]
    NoMemberCanUnseal(String),
    #[error("cannot write to the data directory: {0}")]
    Io(#[from] io::Error),
}

/// The seals of a sealed node, and the progress of unsealing.
#[derive(Debug, Clone)]
pub struct SealedStatus {
    pub wrapped_root_keys: Vec<WrappedRootKey>,
    pub progress: Option<UnsealProgress>,
}

/// A seal that unwraps the node's root key.
pub struct OpenedSeal {
    pub seal: Seal,
    /// Set only if a member supplied the root key: that key, wrapped by the temporary `seal`.
    pub wrapped_root_key: Option<WrappedRootKey>,
}

/// Holds back the start of a node until it is unsealed, and lets an operator seal it again.
pub struct UnsealGate {
    data_dir: PathBuf,
    /// Addresses at which other members may be reached.
    seeds: Vec<String>,
    automatic_seals: AutomaticSeals,
    state: Mutex<GateState>,
    secrets: Mutex<SecretCollector>,
    wake: Notify,
    seal_requested: watch::Sender<bool>,
}

#[derive(Default)]
struct GateState {
    metadata_while_sealed: Option<NodeMetadata>,
    failed_attempts: FailedAttempts,
    opened_seal: Option<OpenedSeal>,
}

impl UnsealGate {
    pub fn new(folder: &Path, automatic: AutomaticSeals, seeds: &[String]) -> Self {
        Self {
            data_dir: folder.to_owned(),
            seeds: seeds.to_vec(),
            automatic_seals: automatic,
            state: Mutex::default(),
            secrets: Mutex::default(),
            wake: Notify::new(),
            seal_requested: watch::Sender::new(false),
        }
    }

    pub fn automatic_seals(&self) -> &AutomaticSeals {
        &self.automatic_seals
    }

    /// Whether this operator was excluded when the node last had its state.
    pub fn is_operator_excluded(&self, name: &str) -> io::Result<bool> {
        crate::excluded_operators::is_listed(&self.data_dir, name)
    }

    /// Whether an operator's certificate was revoked when the node last had its state.
    pub fn is_certificate_revoked(&self, certificate: &ClientCertificate) -> io::Result<bool> {
        crate::excluded_operators::is_revoked(&self.data_dir, certificate)
    }

    /// Waits for a seal that unwraps the root key. Tries the automatic seals, unless an operator
    /// sealed the node. If none of them works, also accepts a passphrase or shares.
    ///
    /// # Errors
    /// The automatic seals failed and waiting cannot help: the root key has no manual seal, and no
    /// seal of a configured key provider (a PKCS#11 token or another KMS).
    pub fn wait_until_unsealed<'a>(
        &'a self,
        format: &'a NodeMetadata,
    ) -> BoxFuture<'a, Result<OpenedSeal, SealError>> {
        Box::pin(async move {
            let roots = &format.wrapped_root_keys;
            let later =
                |kind: SealKind| kind.is_manual() || self.automatic_seals.has_provider_for(kind);
            let may_be_opened =
                roots.iter().any(|root| SealKind::from_seal_id(&root.seal_id).is_some_and(later));
            let (mut last_logged, mut attempt) = (String::new(), None);
            loop {
                let why = if self.has_sealed_marker() {
                    "an operator sealed it".to_owned()
                } else {
                    // Time out, so that a key provider that hangs cannot block manual unsealing.
                    let running = attempt
                        .get_or_insert_with(|| self.open_automatic_seal(roots, format.cluster_id));
                    let done = tokio::time::timeout(AUTO_UNSEAL_TIMEOUT, running).await;
                    if done.is_ok() {
                        attempt = None;
                    }
                    match done {
                        Ok(Ok(seal)) => {
                            return Ok(
                                self.finish_unseal(OpenedSeal { seal, wrapped_root_key: None })
                            );
                        }
                        Ok(Err(error)) if !may_be_opened => return Err(error),
                        Ok(Err(error)) => error.to_string(),
                        Err(_) => "what keeps its seals does not answer".to_owned(),
                    }
                };
                if last_logged != why {
                    tracing::warn!(
                        %why,
                        "the node is sealed and serves no requests: run `keystead unseal`"
                    );
                    last_logged = why;
                }
                lock(&self.state).metadata_while_sealed = Some(format.clone());
                // Wait until an operator unseals the node or the next retry is due.
                let _ = tokio::time::timeout(RETRY_DELAY, self.wake.notified()).await;
                lock(&self.secrets).expire_shares();
                let opened = lock(&self.state).opened_seal.take();
                if let Some(opened) = opened {
                    // A manual unseal also removes the marker that keeps the node sealed.
                    if let Err(error) = self.remove_sealed_marker() {
                        tracing::warn!(
                            %error,
                            "the node will be sealed again after its next start"
                        );
                    }
                    return Ok(self.finish_unseal(opened));
                }
            }
        })
    }

    fn open_automatic_seal(
        &self,
        roots: &[WrappedRootKey],
        cluster: ClusterId,
    ) -> BoxFuture<'static, Result<Seal, SealError>> {
        let (automatic, roots) = (self.automatic_seals.clone(), roots.to_vec());
        let opening = move || first_working_seal(&automatic, &roots, cluster);
        Box::pin(async move {
            let opened = spawn_blocking(opening).await;
            opened.unwrap_or_else(|error| Err(SealError::External(error.to_string())))
        })
    }

    fn finish_unseal(&self, opened: OpenedSeal) -> OpenedSeal {
        *lock(&self.state) = GateState::default();
        *lock(&self.secrets) = SecretCollector::default();
        tracing::info!(seal = opened.seal.id(), "the node is unsealed");
        opened
    }

    pub fn is_awaiting_unseal(&self) -> bool {
        lock(&self.state).metadata_while_sealed.is_some()
    }

    /// Returns the seals while the node is sealed. Unlike `sealed_status`, it waits for no passphrase check.
    pub fn seals_while_sealed(&self) -> Option<Vec<WrappedRootKey>> {
        Some(lock(&self.state).metadata_while_sealed.as_ref()?.wrapped_root_keys.clone())
    }

    /// Returns the seals and the unsealing progress, or `None` if the node is not sealed.
    pub fn sealed_status(&self) -> Option<SealedStatus> {
        let roots = self.seals_while_sealed()?;
        let progress = lock(&self.secrets).progress(&roots);
        Some(SealedStatus { wrapped_root_keys: roots, progress })
    }

    /// Submits a passphrase or a share. Key derivation may make this call slow.
    pub fn submit_secret(&self, secret: &str) -> Result<UnsealProgress, UnsealError> {
        // Serialise the attempts, so that concurrent ones cannot exceed the rate limit.
        let mut secrets = lock(&self.secrets);
        let format = {
            let mut state = lock(&self.state);
            if state.failed_attempts.is_limit_reached() {
                return Err(UnsealError::TooManyAttempts);
            }
            state.metadata_while_sealed.clone().ok_or(UnsealError::NotSealed)?
        };
        match secrets.submit(secret, &format.wrapped_root_keys, format.cluster_id) {
            Ok((progress, opened)) => {
                if let Some(seal) = opened {
                    self.deliver_opened_seal(OpenedSeal { seal, wrapped_root_key: None });
                }
                Ok(progress)
            }
            Err(error) => {
                lock(&self.state).failed_attempts.record_failure();
                Err(error.into())
            }
        }
    }

    fn deliver_opened_seal(&self, opened: OpenedSeal) {
        lock(&self.state).opened_seal = Some(opened);
        self.wake.notify_one();
    }

    /// Requests the root key from the other members. The token in `ticket` authorises this node.
    pub async fn unseal_through_members(
        &self,
        ticket: &JoinCredential,
    ) -> Result<UnsealProgress, UnsealError> {
        let format =
            lock(&self.state).metadata_while_sealed.clone().ok_or(UnsealError::NotSealed)?;
        let mut failures = Vec::new();
        for seed in &self.seeds {
            match fetch_root_key(seed, ticket, &format).await {
                Ok(opened) => {
                    self.deliver_opened_seal(opened);
                    let seal_id = format!("the member at {seed}");
                    return Ok(UnsealProgress::without_shares(seal_id));
                }
                Err(error) => failures.push(format!("{seed}: {error}")),
            }
        }
        if failures.is_empty() {
            failures.push("cluster.seeds names none".to_owned());
        }
        Err(UnsealError::NoMemberCanUnseal(failures.join("; ")))
    }

    /// Undoes [`Self::seal_node`] without a secret. Fails unless an automatic seal works.
    pub async fn resume_automatic_unsealing(&self) -> Result<(), UnsealError> {
        let sealed_format = lock(&self.state).metadata_while_sealed.clone();
        let format = sealed_format.ok_or(UnsealError::NotSealed)?;
        self.open_automatic_seal(&format.wrapped_root_keys, format.cluster_id)
            .await
            .map_err(SecretError::from)?;
        self.remove_sealed_marker()?;
        self.wake.notify_one();
        Ok(())
    }

    /// Seals the node: it stops, and stays sealed across restarts until an operator unseals it.
    ///
    /// # Errors
    /// [`UnsealError::Io`]. The node keeps running in that case.
    pub fn seal_node(&self) -> Result<(), UnsealError> {
        File::create(self.data_dir.join(SEALED_MARKER))?.sync_all()?;
        File::open(&self.data_dir)?.sync_all()?;
        self.seal_requested.send_replace(true);
        Ok(())
    }

    /// Returns a channel that becomes `true` when an operator seals the node, which must then stop.
    pub fn subscribe_to_sealing(&self) -> watch::Receiver<bool> {
        self.seal_requested.subscribe()
    }

    fn has_sealed_marker(&self) -> bool {
        self.data_dir.join(SEALED_MARKER).exists()
    }

    fn remove_sealed_marker(&self) -> io::Result<()> {
        match fs::remove_file(self.data_dir.join(SEALED_MARKER)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

/// Fetches the root key from a member and wraps it with a seal that exists only in this process.
async fn fetch_root_key(
    seed: &str,
    ticket: &JoinCredential,
    format: &NodeMetadata,
) -> Result<OpenedSeal, JoinRequestError> {
    let failed = |error: &dyn fmt::Display| JoinRequestError::NoAnswer(error.to_string());
    let (cluster, node) = (format.cluster_id, format.node_id);
    let receiver = ReceiverKeys::generate().map_err(|error| failed(&error))?;
    let letter =
        join::request_root_key(seed, &ticket.secret, node, receiver.public_keys().to_vec()).await?;
    let root = receiver.decrypt(&root_key_aad(cluster, node), &letter);
    let root = root.and_then(|root| RootKey::decode(&root)).map_err(|error| failed(&error))?;
    let seal = Seal::in_memory().map_err(|error| failed(&error))?;
    let root = seal.wrap(&root, cluster).map_err(|error| failed(&error))?;
    Ok(OpenedSeal { seal, wrapped_root_key: Some(root) })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

fn first_working_seal(
    seals: &AutomaticSeals,
    roots: &[WrappedRootKey],
    cluster: ClusterId,
) -> Result<Seal, SealError> {
    let opens = |seal: &Seal| roots.iter().any(|root| seal.unwrap(root, cluster).is_ok());
    let (mut others, mut failures) = (Vec::new(), Vec::new());
    for seal in seals.open_each(roots) {
        match seal {
            Ok(seal) if opens(&seal) => return Ok(seal),
            Ok(seal) => others.push(seal),
            Err(error) => failures.push(error),
        }
    }
    if failures.len() > 1 {
        let texts: Vec<String> = failures.iter().map(ToString::to_string).collect();
        return Err(SealError::External(texts.join("; ")));
    }
    // If every seal opened, let `unseal` report why none of them unwraps the root key.
    Err(failures.into_iter().next().unwrap_or_else(|| {
        let failure = seal::unseal(&others, roots, cluster).err();
        failure.unwrap_or(SealError::NoSeal)
    }))
}
