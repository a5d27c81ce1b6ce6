//! Rotates the root key while the Region runs, and rewraps everything that the old key wrapped. The
//! old seals and an old copy of the data then reveal nothing that is written afterwards.
//!
//! ```text
//! prepare_root_key: generates the key and its shares, which the operator then hands out
//! rotate_root_key:  sends the key to every member, then commits `RotateRoot` to the log
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_background::spawn_blocking;
use keystead_crypto::keyring::{DomainKey, Keyring, RootKey};
use keystead_crypto::seal::shares::{self, Share, ShareScheme};
use keystead_crypto::seal::{Seal, SealError, SealKind, WrappedRootKey, passphrase};
use keystead_crypto::{fips, random};
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::{self, command};
use keystead_types::{NodeId, lower_hex};
use zeroize::Zeroizing;

use super::{AutomaticSeals, NextRootKey, PreparedChanges, SealChangeError};

const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// The operator's choices for the next root key's manual seals: shares and a passphrase.
pub struct ManualSealOptions {
    /// The threshold and the total number of shares; `None` keeps the current numbers.
    pub shares: Option<(u8, u8)>,
    pub passphrase: Option<Zeroizing<String>>,
    /// The operators who collect the shares. Without them, the caller gets all shares.
    pub holders: Vec<String>,
}

/// Generates the next root key and returns it with its new shares. Once the share holders have
/// their shares, call [`rotate_root_key`] on this node to activate the key.
pub async fn prepare_root_key(
    server: &RegionServer,
    prepared: &PreparedChanges,
    manual: ManualSealOptions,
    automatic: AutomaticSeals,
) -> Result<(Arc<NextRootKey>, Vec<Share>), SealChangeError> {
    let view = latest_view(server).await?;
    let cluster = view.cluster_id().ok_or(RegionError::NotInitialised)?;
    let roots = view.wrapped_root_keys().to_vec();
    let holders = manual.holders.clone();
    let replaced = roots.iter().map(|root| root.seal_id.clone()).collect();
    // Use a blocking thread: passphrase derivation and PKCS#11 calls are slow.
    let made = spawn_blocking(fips::carry(move || choose_next_seals(&roots, manual, &automatic)));
    let NextSeals { seals, shares, unopened_seal_ids, open_errors } = made.await??;
    let (members, root) =
        (member_names(server), Arc::new(server.keyring().generate_next_root_key()?));
    let sealed = seals.iter().map(|seal| seal.wrap(&root, cluster));
    let mut sealed = sealed.collect::<Result<Vec<_>, _>>()?;
    if !unopened_seal_ids.is_empty() {
        let (of_members, _) = server.node().send_next_root_key(&root, &sealed).await;
        for id in unopened_seal_ids {
            let known = of_members.iter().find(|known| known.seal_id == id);
            let Some(known) = known.cloned() else {
                return Err(SealChangeError::SealNotOpenOnAnyNode { id, open_errors });
            };
            sealed.push(known);
        }
    }
    let id = lower_hex(&random::bytes::<8>()?);
    let (preconditions, shares) = prepared.begin(shares, &holders)?;
    let next = Arc::new(NextRootKey {
        id,
        preconditions,
        wrapped_root_keys: sealed,
        root_key: root,
        replaced_seal_ids: replaced,
        recipients: members,
    });
    *prepared.next_root_key.lock() = Some(Arc::clone(&next));
    Ok((next, shares))
}

/// Activates the root key that was prepared on this node. Returns the members that did not receive
/// the key. Such a member keeps running only if a seal that it has open can unwrap the new key.
/// Otherwise it becomes sealed.
pub async fn rotate_root_key(
    server: &RegionServer,
    prepared: &PreparedChanges,
    id: &str,
) -> Result<Vec<NodeId>, SealChangeError> {
    let next = prepared.next_root_key.lock().clone();
    let next = next.filter(|next| next.id == id).ok_or(SealChangeError::PreparedRootKeyNotFound)?;
    let view = latest_view(server).await?;
    prepared.finish(&next.preconditions, &view)?;
    // A member that was removed since `prepare_root_key` may already know the new key.
    if next.recipients != member_names(server) {
        return Err(SealChangeError::MembersChanged);
    }
    let domain_keys = rewrap_domain_keys(&view, &next.root_key)?;
    let (_, unreached) =
        server.node().send_next_root_key(&next.root_key, &next.wrapped_root_keys).await;
    if !server.node().has_majority_without(&unreached) {
        return Err(SealChangeError::TooFewMembersReached);
    }
    server
        .keyring()
        .add_pending_root_key(Arc::clone(&next.root_key), next.wrapped_root_keys.clone());
    let rotate = proto::RotateRoot {
        sealed_roots: next.wrapped_root_keys.iter().cloned().map(Into::into).collect(),
        replaced: next.replaced_seal_ids.clone(),
        domain_keys,
    };
    match server.propose_system_checked(command::Operation::RotateRoot(rotate)).await {
        Ok(()) => {
            prepared.next_root_key.lock().take();
            Ok(unreached)
        }
        Err(RegionError::Unacknowledged(error)) => Err(SealChangeError::OutcomeUnknown(error)),
        Err(error) => Err(error.into()),
    }
}

/// Waits until the View and the membership include everything acknowledged before this call.
/// Otherwise this node could send the next root key to a member that another node just removed.
async fn latest_view(server: &RegionServer) -> Result<Arc<View>, SealChangeError> {
    Ok(server.node().strict_barrier((Instant::now() + BARRIER_TIMEOUT).into()).await?)
}

fn member_names(server: &RegionServer) -> BTreeMap<NodeId, String> {
    let members = server.node().status().members.into_iter();
    members.map(|known| (known.id, known.member.name)).collect()
}

/// Rewraps the domain keys with another root key, and adds a new current domain key.
fn rewrap_domain_keys(
    view: &View,
    root: &RootKey,
) -> Result<Vec<proto::DomainKeyRecord>, SealChangeError> {
    let unreadable = |_| SealChangeError::UnreadableDomainKey;
    let keyring = Keyring::new(root)?;
    for key in view.domain_keys() {
        keyring.add_domain_key(key.epoch, &key.wrapped).map_err(unreadable)?;
    }
    let newest = keyring.domain_epoch().ok_or(RegionError::NotInitialised)?;
    let epoch = newest.checked_add(1).ok_or(RegionError::NotInitialised)?;
    let next = keyring.wrap_domain_key(&DomainKey::generate(epoch)?)?;
    keyring.add_domain_key(epoch, &next).map_err(unreadable)?;
    let wrapped = keyring.wrapped_domain_keys()?.into_iter();
    let record = |(epoch, wrapped)| proto::DomainKeyRecord { epoch, wrapped, ..Default::default() };
    Ok(wrapped.map(record).collect())
}

struct NextSeals {
    seals: Vec<Seal>,
    /// The shares of the new share-based seal, if there is one.
    shares: Vec<Share>,
    /// The ids of the automatic seals that this node cannot open. Another member must wrap the next
    /// root key with each of these seals.
    unopened_seal_ids: Vec<String>,
    /// Why this node failed to open its configured seals.
    open_errors: Vec<SealError>,
}

/// Chooses the seals of the next root key: automatic seals stay, and manual seals are replaced.
fn choose_next_seals(
    roots: &[WrappedRootKey],
    manual: ManualSealOptions,
    automatic: &AutomaticSeals,
) -> Result<NextSeals, SealChangeError> {
    let ManualSealOptions { shares: requested, passphrase: text, .. } = manual;
    let (mut seals, open_errors) = automatic.open_with_errors(roots);
    seals.retain(|seal| roots.iter().any(|root| seal.matches(root)));
    let (mut scheme, mut unopened_seal_ids) = (requested, Vec::new());
    for root in roots.iter().filter(|root| !seals.iter().any(|seal| seal.matches(root))) {
        let id = &root.seal_id;
        let remedy = match SealKind::from_seal_id(id) {
            Some(SealKind::Shares) if fips::refuses_unapproved() => {
                "new shares need a node on which fips.refuse_unapproved is false: use one"
            }
            Some(SealKind::Shares) if scheme.is_none() => {
                let before = ShareScheme::parse(root)?;
                scheme = Some((before.threshold, before.count));
                continue;
            }
            Some(SealKind::Shares) if requested.is_some() => continue,
            Some(SealKind::Shares) => "use --shares M/N to replace all shares by one new set",
            Some(SealKind::Passphrase) if text.is_some() => continue,
            Some(SealKind::Passphrase) => "use --passphrase to set a new passphrase",
            _ => {
                unopened_seal_ids.push(id.clone());
                continue;
            }
        };
        return Err(SealChangeError::NeedsManualSeal { id: id.clone(), remedy });
    }
    if let Some(text) = text {
        seals.push(passphrase::create_beside(roots, &text)?);
    }
    let Some((needed, count)) = scheme else {
        return Ok(NextSeals { seals, shares: Vec::new(), unopened_seal_ids, open_errors });
    };
    let (seal, shares) = shares::create(needed, count)?;
    seals.push(seal);
    Ok(NextSeals { seals, shares, unopened_seal_ids, open_errors })
}
