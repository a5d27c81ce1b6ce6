//! Adds and removes seals while the Region runs.

use std::path::PathBuf;

use keystead_background::spawn_blocking;
use keystead_crypto::fips;
use keystead_crypto::seal::shares::{self, Share, ShareScheme};
use keystead_crypto::seal::{Seal, SealError, SealKind, WrappedRootKey, file, passphrase};
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command;
use keystead_state_machine::{Command, proto as state};
use zeroize::Zeroizing;

use super::{AutomaticSeals, PreparedChanges, SealChangeError, SecretCollector};

pub enum NewSeal {
    /// A seal file on this node.
    File(PathBuf),
    Passphrase(Zeroizing<String>),
    /// Secret shares: how many are needed to unseal, and how many are created.
    Shares(u8, u8),
    /// A PKCS#11 token or another KMS, as set in this node's configuration.
    External(SealKind),
}

pub struct CreatedSeal {
    pub id: String,
    /// The seal's shares. This is the only copy.
    pub shares: Vec<Share>,
    /// Whether the seal takes effect only after [`confirm_seal`].
    pub needs_confirmation: bool,
}

pub struct SealStatus {
    pub id: String,
    /// For a share-based seal: how many shares are needed to unseal, and how many exist.
    pub threshold_and_count: Option<(u8, u8)>,
    pub opens_automatically: bool,
    /// Whether `fips.refuse_unapproved` keeps this node from opening it.
    pub is_refused: bool,
}

/// Wraps the root key with an additional seal. If `prepared` is given, a share-based seal waits
/// there until [`confirm_seal`], because the shares may be lost before they reach their holders.
/// If it names these holders, the shares wait there too.
pub async fn add_seal(
    server: &RegionServer,
    new: NewSeal,
    automatic: AutomaticSeals,
    prepared: Option<(&PreparedChanges, &[String])>,
) -> Result<CreatedSeal, SealChangeError> {
    let cluster = server.view().cluster_id().ok_or(RegionError::NotInitialised)?;
    // Use a blocking thread: passphrase derivation and PKCS#11 calls are slow.
    let roots = server.view().wrapped_root_keys().to_vec();
    let made = spawn_blocking(fips::carry(move || create_seal(new, &roots, &automatic))).await;
    let (seal, shares) = made??;
    if server.view().wrapped_root_keys().iter().any(|root| seal.matches(root)) {
        return Err(SealChangeError::SealExists(seal.id().to_owned()));
    }
    let (root, id) = (server.keyring().wrap_root_key(&seal, cluster)?, seal.id().to_owned());
    if let Some((prepared, holders)) = prepared.filter(|_| !shares.is_empty()) {
        let (preconditions, shares) = prepared.begin(shares, holders)?;
        *prepared.unconfirmed_seal.lock() = Some((root, preconditions));
        return Ok(CreatedSeal { id, shares, needs_confirmation: true });
    }
    add_wrapped_root_key(server, root, false).await?;
    if !seal.kind().is_manual() {
        server.keyring().add_open_seals(vec![seal]);
    }
    Ok(CreatedSeal { id, shares, needs_confirmation: false })
}

/// Activates the seal that [`add_seal`] left in `prepared`, after checking that `shares` open it.
/// Empty `shares` skip the check: the caller asserts that the holders have received their shares.
///
/// # Errors
/// [`SealChangeError`]. Nothing has changed in that case.
pub async fn confirm_seal(
    server: &RegionServer,
    prepared: &PreparedChanges,
    id: &str,
    shares: &[String],
) -> Result<(), SealChangeError> {
    let cluster = server.view().cluster_id().ok_or(RegionError::NotInitialised)?;
    let root = prepared.unconfirmed_seal.lock().clone();
    let (root, preconditions) =
        root.filter(|(root, _)| root.seal_id == id).ok_or(SealChangeError::PreparedSealNotFound)?;
    prepared.finish(&preconditions, &server.view())?;
    if !shares.is_empty() {
        let (mut secrets, roots) = (SecretCollector::default(), [root.clone()]);
        let mut opened = None;
        for share in shares {
            opened = secrets.submit(share, &roots, cluster)?.1;
        }
        if opened.is_none() {
            return Err(SealChangeError::TooFewShares);
        }
    }
    add_wrapped_root_key(server, root, false).await?;
    prepared.unconfirmed_seal.lock().take();
    Ok(())
}

/// Adds a seal to the replicated state. `root` is the root key, already wrapped by that seal.
/// `was_approved` says whether holders of shares have approved the join token of the seal's node.
///
/// # Errors
/// [`SealChangeError`]. Nothing has changed in that case.
pub async fn add_wrapped_root_key(
    server: &RegionServer,
    root: WrappedRootKey,
    was_approved: bool,
) -> Result<(), SealChangeError> {
    let change = state::ChangeSeals { add: vec![root.into()], remove: Vec::new() };
    let command = server.system_command(command::Operation::ChangeSeals(change));
    let command = Command { is_approved: was_approved, ..command.map_err(RegionError::from)? };
    Ok(server.propose_checked(command).await?)
}

/// Checks whether removing the seals in `remove` would leave only seals that may not work. Returns
/// the remaining seals if this node has opened none of them, and `None` otherwise. A seal file counts
/// only if it is among `files` now, because its key in memory does not outlive a restart.
pub fn unverified_remaining_seals(
    server: &RegionServer,
    remove: &[String],
    files: &[Seal],
) -> Option<Vec<WrappedRootKey>> {
    let view = server.view();
    let left = view.wrapped_root_keys().iter().filter(|root| !remove.contains(&root.seal_id));
    let left: Vec<WrappedRootKey> = left.cloned().collect();
    let is_open = |root: &WrappedRootKey| match SealKind::from_seal_id(&root.seal_id) {
        Some(SealKind::File) => files.iter().any(|seal| seal.matches(root)),
        _ => server.keyring().has_open_seal(root),
    };
    (!left.is_empty() && !left.iter().any(is_open)).then_some(left)
}

/// Returns the seals of those files that can be read.
pub async fn read_seal_files(paths: Vec<PathBuf>) -> Vec<Seal> {
    let read = move || paths.iter().filter_map(|path| file::open(path).ok()).collect();
    spawn_blocking(read).await.unwrap_or_default()
}

/// Removes seals. At least one remaining seal must be open on this node, a passphrase or shares.
///
/// # Errors
/// [`SealChangeError`]. Nothing has changed in that case.
pub async fn remove_seals(
    server: &RegionServer,
    remove: Vec<String>,
    files: &[Seal],
) -> Result<(), SealChangeError> {
    let unverified = unverified_remaining_seals(server, &remove, files);
    if unverified.is_some_and(|left| !has_manual_seal(&left)) {
        return Err(SealChangeError::NoUsableSealLeft);
    }
    let change = state::ChangeSeals { add: Vec::new(), remove };
    Ok(server.propose_system_checked(command::Operation::ChangeSeals(change)).await?)
}

/// Describes the seal of each wrapped root key, and whether this node opens it without an operator.
pub fn seal_statuses(roots: &[WrappedRootKey], automatic: &AutomaticSeals) -> Vec<SealStatus> {
    let (open_seals, _) = automatic.open_with_errors(roots);
    let state = |root: &WrappedRootKey| SealStatus {
        id: root.seal_id.clone(),
        threshold_and_count: match SealKind::from_seal_id(&root.seal_id) {
            Some(SealKind::Shares) => {
                ShareScheme::parse(root).ok().map(|of| (of.threshold, of.count))
            }
            _ => None,
        },
        opens_automatically: open_seals.iter().any(|seal| seal.matches(root)),
        is_refused: fips::refuses_unapproved() && root.unapproved_service().is_some(),
    };
    roots.iter().map(state).collect()
}

/// Whether one of these seals is manual: a passphrase or shares.
pub fn has_manual_seal(roots: &[WrappedRootKey]) -> bool {
    roots.iter().any(|root| SealKind::from_seal_id(&root.seal_id).is_some_and(SealKind::is_manual))
}

pub fn seal_setup_warnings(seals: &[SealStatus]) -> Vec<&'static str> {
    let mut warnings = Vec::new();
    if seals.len() < 2 {
        warnings.push("there is one seal: if you lose it, you lose every key; add another one");
    }
    if seals.iter().any(|seal| seal.is_refused) {
        warnings.push(
            "fips.refuse_unapproved refuses some of these seals; `keystead cluster report` lists them",
        );
    }
    if seals.iter().all(|seal| SealKind::from_seal_id(&seal.id) == Some(SealKind::Kms)) {
        warnings.push("no seal opens without another KMS; add one that does");
    }
    if !seals.iter().any(|seal| seal.opens_automatically) {
        warnings.push("this node opens none of them by itself; see seal.path of its configuration");
    }
    warnings
}

fn create_seal(
    new: NewSeal,
    roots: &[WrappedRootKey],
    automatic: &AutomaticSeals,
) -> Result<(Seal, Vec<Share>), SealError> {
    match new {
        NewSeal::File(path) => Ok((file::open_for_new_seal(&path)?, Vec::new())),
        NewSeal::Passphrase(text) => Ok((passphrase::create_beside(roots, &text)?, Vec::new())),
        NewSeal::External(kind) => Ok((automatic.create_seal(kind)?, Vec::new())),
        NewSeal::Shares(needed, count) => shares::create(needed, count),
    }
}
