//! This node's certificate and key, in the subdirectory `peer` of its data directory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Next, Periodic, repeat, spawn_blocking};
use keystead_raft::MemberClaim;
use keystead_raft::peer::{ClusterIdentity, IdentityError, NodeTlsIdentity};
use keystead_region::clock;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command};
use keystead_types::{NodeId, UnixMillis};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use zeroize::Zeroizing;

use super::ca::{self, CaError, ClusterCa};
use crate::boot::DATABASE_DIR;
use crate::cluster::ca::load_ca;

pub(crate) const IDENTITY_DIR: &str = "peer";
const CA_FILE: &str = "authority.crt";
const CERT_FILE: &str = "node.crt";
const KEY_FILE: &str = "node.key";
/// The age at which a certificate is renewed: half of its validity of one day.
const RENEW_AFTER_MS: u64 = UnixMillis::DAY_MS / 2;
/// How often to check whether a renewal is due.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Why a node's certificate cannot be loaded, created or renewed.
#[derive(Debug, thiserror::Error)]
pub enum IdentityFileError {
    #[error("cannot use {path}: {cause}")]
    Io { path: PathBuf, cause: io::Error },
    /// The files are damaged, or belong to another node or cluster.
    #[error("{cause}; move the folder {dir} away to have this node make new files")]
    InvalidFiles { dir: PathBuf, cause: IdentityError },
    #[error(transparent)]
    InvalidRenewedCertificate(#[from] IdentityError),
    #[error(transparent)]
    CreateCertificate(#[from] CaError),
    /// The CA could not be stored in the state.
    #[error(transparent)]
    StoreCa(#[from] Box<RegionError>),
}

pub struct NodeKey {
    key: KeyPair,
    node: NodeId,
}

impl NodeKey {
    pub fn generate(node: NodeId) -> Result<Self, CaError> {
        Ok(Self { key: KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?, node })
    }

    /// Loads a node's private key from PKCS#8.
    pub fn load(node: NodeId, key: &[u8]) -> Result<Self, CaError> {
        Ok(Self { key: ca::parse_private_key(key)?, node })
    }

    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The public key: an uncompressed point on P-256.
    pub fn public_key(&self) -> &[u8] {
        self.key.public_key_raw()
    }

    /// The private key, PKCS#8.
    pub fn private_key_der(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.key.serialize_der())
    }

    /// Writes the key, its certificate and the trusted CA certificates (all DER) to a data
    /// directory.
    pub fn store(
        &self,
        data_dir: &Path,
        certificate: &[u8],
        authorities: &[&[u8]],
    ) -> Result<(), IdentityFileError> {
        let folder = data_dir.join(IDENTITY_DIR);
        let failed = |path: PathBuf| move |cause| IdentityFileError::Io { path, cause };
        fs::create_dir_all(&folder).map_err(failed(folder.clone()))?;
        let key = Zeroizing::new(self.key.serialize_pem());
        let trusted: String = authorities.iter().copied().map(certificate_to_pem).collect();
        let files = [
            (CA_FILE, &*trusted),
            (KEY_FILE, &**key),
            (CERT_FILE, &*certificate_to_pem(certificate)),
        ];
        for (name, text) in files {
            let path = folder.join(name);
            keystead_files::atomic::replace(&path, text.as_bytes()).map_err(failed(path))?;
        }
        tracing::info!(node = %self.node, folder = %folder.display(), "a certificate is in place");
        Ok(())
    }

    /// Checks that [`ensure_identity`] would load or replace the stored files at the next start.
    /// `heals` is that start's setting.
    pub fn check_stored(
        region: &RegionServer,
        data_dir: &Path,
        heals: bool,
    ) -> Result<StoredIdentity, IdentityFileError> {
        if !has_identity(data_dir) {
            return Ok(StoredIdentity::Missing);
        }
        let status = region.node().status();
        let is_own = has_files_of_cluster_ca(region, data_dir);
        match load_identity(status.cluster_identity, status.node_id, data_dir) {
            // A new member has no CA in its state yet.
            Ok(_) if is_own || region.view().ca().is_none() => Ok(StoredIdentity::OfClusterCa),
            Ok(_) => Ok(StoredIdentity::OfExternalCa),
            Err(IdentityFileError::InvalidFiles { cause: IdentityError::WrongNode(_), .. }) => {
                Ok(StoredIdentity::Missing)
            }
            Err(_) if heals && is_own => Ok(StoredIdentity::Missing),
            Err(error) => Err(error),
        }
    }
}

/// What a start finds in the directory of the node's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoredIdentity {
    OfClusterCa,
    OfExternalCa,
    /// The start makes new files with the cluster's CA.
    Missing,
}

/// Whether a data directory has a certificate. A joining node gets one before its directory is
/// formatted; the node that creates a cluster gets one after the cluster exists.
pub fn has_identity(data_dir: &Path) -> bool {
    data_dir.join(IDENTITY_DIR).join(CERT_FILE).exists()
}

/// Reads who the node of a data directory is, without opening its database.
pub fn read_member_claim(name: &str, data_dir: &Path) -> io::Result<MemberClaim> {
    let certificate = fs::read(data_dir.join(IDENTITY_DIR).join(CERT_FILE))?;
    MemberClaim::read(name, &certificate, &data_dir.join(DATABASE_DIR))
}

/// Loads this node's key and certificates. If the files are missing, generates a key and has the
/// cluster's CA issue a certificate for it. Creates that CA first if the state has none.
///
/// A node that heals also replaces damaged files, if it can tell that the cluster's CA has made them.
pub fn ensure_identity<'a>(
    region: &'a RegionServer,
    data_dir: &'a Path,
) -> BoxFuture<'a, Result<NodeTlsIdentity, IdentityFileError>> {
    Box::pin(async move {
        let status = region.node().status();
        let (cluster_identity, node) = (status.cluster_identity, status.node_id);
        if has_identity(data_dir) {
            match load_identity(cluster_identity, node, data_dir) {
                // The files are from a join that failed before the directory was formatted.
                Err(IdentityFileError::InvalidFiles {
                    cause: IdentityError::WrongNode(_), ..
                }) => {}
                Err(error)
                    if region.node().is_healing_enabled()
                        && has_files_of_cluster_ca(region, data_dir) =>
                {
                    let cause = match error {
                        IdentityFileError::InvalidFiles { cause, .. } => cause.to_string(),
                        other => other.to_string(),
                    };
                    tracing::warn!(%cause, "the files of this member's certificate are damaged, so it makes new ones");
                }
                loaded => return loaded,
            }
        }
        let authority = ensure_ca(region).await?;
        let credentials = NodeKey::generate(node)?;
        let certificate = authority.issue_certificate(node, credentials.public_key())?;
        credentials.store(data_dir, &certificate, &[authority.certificate()])?;
        load_identity(cluster_identity, node, data_dir)
    })
}

/// Renews this node's certificate at startup, when half of its validity has passed, and at each
/// step of a CA rotation.
pub fn run_renewals<'a>(
    region: &'a RegionServer,
    identity: &'a NodeTlsIdentity,
    data_dir: &'a Path,
) -> BoxFuture<'a, ()> {
    let last_logged = String::new();
    repeat(Renewer { region, identity, data_dir, renewed_at: None, step: None, last_logged })
}

struct Renewer<'a> {
    region: &'a RegionServer,
    identity: &'a NodeTlsIdentity,
    data_dir: &'a Path,
    renewed_at: Option<UnixMillis>,
    /// The step of the CA rotation at the last renewal.
    step: Option<u64>,
    last_logged: String,
}

impl Periodic for Renewer<'_> {
    async fn run_once(&mut self) -> Next {
        // Use the wall clock, because other nodes validate the certificate against it.
        let now = clock::now();
        let is_due = self.renewed_at.is_none_or(|at| at.plus(RENEW_AFTER_MS) <= now || now < at);
        let step = self.region.view().ca().map(|authority| authority.ca_rotation_step);
        if is_due || self.step != step {
            match renew_certificate(self.region, self.identity, self.data_dir).await {
                Ok(IssuedBy::Cluster) => {
                    self.renewed_at = Some(now);
                    self.step = step;
                }
                // The operator can replace the files at any time.
                Ok(IssuedBy::Operator) => self.renewed_at = None,
                // A node that has just joined receives the CA with the state, within seconds.
                Err(IdentityFileError::CreateCertificate(CaError::Missing)) => {}
                Err(error) if error.to_string() == self.last_logged => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot renew the certificate of this node");
                    self.last_logged = error.to_string();
                }
            }
        }
        Next::After(POLL_INTERVAL)
    }
}

pub(super) enum IssuedBy {
    Cluster,
    Operator,
}

/// Signs a new certificate for this node's key, and updates the trusted CAs from the state.
pub(super) async fn renew_certificate(
    region: &RegionServer,
    identity: &NodeTlsIdentity,
    data_dir: &Path,
) -> Result<IssuedBy, IdentityFileError> {
    let (view, authority) = (region.view(), load_ca(region)?);
    let stored = view.ca().ok_or(CaError::Missing)?;
    if !has_files_of_cluster_ca(region, data_dir) {
        // The operator uses an external CA, and renews the certificates.
        let status = region.node().status();
        let renewed = load_identity(status.cluster_identity, status.node_id, data_dir)?;
        // Report the highest step, so that no CA rotation waits for this node.
        region.node().set_ca_rotation_step(u64::MAX);
        identity.adopt(&renewed)?;
        return Ok(IssuedBy::Operator);
    }
    let credentials = NodeKey::load(region.node().id(), identity.private_key())?;
    let certificate = authority.issue_certificate(credentials.node(), credentials.public_key())?;
    // Update memory before the disk, so that a full disk does not disconnect the node.
    identity.set_trusted_cas(&stored.trusted_cas())?;
    identity.set_certificate(&certificate)?;
    let authorities: Vec<Vec<u8>> = stored.trusted_cas().iter().map(|one| one.to_vec()).collect();
    let folder = data_dir.to_owned();
    // On a slow disk, the syncs would hold up a thread that heartbeats need.
    let storing = spawn_blocking(move || {
        let authorities: Vec<&[u8]> = authorities.iter().map(Vec::as_slice).collect();
        credentials.store(&folder, &certificate, &authorities)
    });
    let path = data_dir.join(IDENTITY_DIR);
    storing.await.map_err(|error| IdentityFileError::Io { path, cause: error.into() })??;
    region.node().set_ca_rotation_step(stored.ca_rotation_step);
    Ok(IssuedBy::Cluster)
}

/// Whether the CA file has one of the cluster's CAs, or one of them has signed the certificate. Either
/// is enough, so that one damaged file does not look like the files of an external CA.
fn has_files_of_cluster_ca(region: &RegionServer, data_dir: &Path) -> bool {
    let view = region.view();
    let Some(stored) = view.ca() else { return false };
    let trusted: Vec<String> = stored.trusted_cas().into_iter().map(certificate_to_pem).collect();
    let read = |name| fs::read(data_dir.join(IDENTITY_DIR).join(name)).unwrap_or_default();
    let ca_file = read(CA_FILE);
    if trusted.iter().any(|ca| String::from_utf8_lossy(&ca_file).contains(ca)) {
        return true;
    }
    let status = region.node().status();
    let own = (status.cluster_identity, status.node_id);
    let key = Zeroizing::new(read(KEY_FILE));
    NodeTlsIdentity::from_pem(own, trusted.concat().as_bytes(), &read(CERT_FILE), &key).is_ok()
}

/// Returns the cluster's CA, and creates it first if there is none.
pub async fn ensure_ca(region: &RegionServer) -> Result<ClusterCa, IdentityFileError> {
    let boot = |error| IdentityFileError::StoreCa(Box::new(error));
    if region.view().ca().is_none() {
        let new = ClusterCa::generate(region.node().status().cluster_identity)?;
        let sealed_key = ca::encrypt_ca_key(region, &new).map_err(|error| boot(error.into()))?;
        let certificate = new.certificate().to_vec();
        let operation = proto::CreateAuthority { certificate, sealed_key };
        let operation = command::Operation::CreateAuthority(operation);
        region.propose_system_checked(operation).await.map_err(boot)?;
    }
    Ok(load_ca(region)?)
}

fn load_identity(
    cluster_identity: ClusterIdentity,
    node: NodeId,
    data_dir: &Path,
) -> Result<NodeTlsIdentity, IdentityFileError> {
    let folder = data_dir.join(IDENTITY_DIR);
    let read = |name: &str| {
        let path = folder.join(name);
        fs::read(&path).map_err(|cause| IdentityFileError::Io { path, cause })
    };
    let key = Zeroizing::new(read(KEY_FILE)?);
    let (authority, certificate) = (read(CA_FILE)?, read(CERT_FILE)?);
    NodeTlsIdentity::from_pem((cluster_identity, node), &authority, &certificate, &key)
        .map_err(|cause| IdentityFileError::InvalidFiles { dir: folder, cause })
}

/// Encodes a certificate as PEM (RFC 7468).
pub(crate) fn certificate_to_pem(der: &[u8]) -> String {
    keystead_net::pem::encode("CERTIFICATE", der)
}
