//! Commands for seals, the root key, domain keys, join tokens and incarnations.

use keystead_crypto::envelope;
use keystead_crypto::seal::newest_epoch;
use keystead_types::{Incarnation, UnixMillis};

use super::{OpResult, audit, done, iam, operators, parse_key_id, renewal, trails};
use crate::cluster_versions::{ATOMIC_REWRAP_VERSION, TOKEN_STATUS_VERSION, TRAILS_VERSION};
use crate::model::{Cluster, DomainKey, Key, WrappedRootKey};
use crate::proto::{self, Reason};
use crate::records;
use crate::transition::Transition;

/// Adds and removes seals atomically. At least one seal must remain.
pub(super) fn change_seals(next: &mut Transition<'_>, op: &proto::ChangeSeals) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?.clone();
    let known = |id: &String| cluster.wrapped_root_keys.iter().any(|root| root.seal_id == *id);
    if !op.remove.iter().all(known) {
        return Err(Reason::SealNotFound.into());
    }
    let sealed_roots = updated_wrapped_root_keys(&cluster.wrapped_root_keys, &op.remove, &op.add);
    if sealed_roots.is_empty() {
        return Err(Reason::LastSeal.into());
    }
    operators::keep_shares(next, &sealed_roots)?;
    // A seal that wraps only an earlier root key would be useless.
    let current = newest_epoch(&cluster.wrapped_root_keys);
    if sealed_roots.iter().any(|root| root_key_epoch(root) != current) {
        return Err(Reason::RootChanged.into());
    }
    next.put_cluster(Cluster { wrapped_root_keys: sealed_roots, ..cluster });
    Ok(done())
}

/// Switches to a new root key, unless seals or domain keys changed since the command was built.
pub(super) fn rotate_root_key(next: &mut Transition<'_>, op: &proto::RotateRoot) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?.clone();
    let sealed_roots: Vec<WrappedRootKey> =
        op.sealed_roots.iter().cloned().map(Into::into).collect();
    let known = cluster.wrapped_root_keys.iter().map(|root| &root.seal_id);
    let current = newest_epoch(&cluster.wrapped_root_keys);
    let succeeds = |root| root_key_epoch(root).checked_sub(1) == Some(current);
    if sealed_roots.is_empty() || !sealed_roots.iter().all(succeeds) || !known.eq(&op.replaced) {
        return Err(Reason::RootChanged.into());
    }
    operators::keep_shares(next, &sealed_roots)?;
    let domain_keys: Vec<_> =
        op.domain_keys.iter().cloned().map(records::read_domain_key).collect();
    let domain_key_epoch =
        cluster.domain_key_epoch.checked_add(1).ok_or(Reason::DomainKeyExists)?;
    let epochs = next.view.domain_keys().map(|key| key.epoch).chain([domain_key_epoch]);
    if !epochs.eq(domain_keys.iter().map(|key| key.epoch)) {
        return Err(Reason::DomainKeyExists.into());
    }
    let (now, index) = (next.view.clock, next.index());
    next.put_cluster(Cluster { wrapped_root_keys: sealed_roots, domain_key_epoch, ..cluster });
    for key in domain_keys {
        let since =
            next.view.domain_key(key.epoch).map(|known| (known.created, known.added_at_index));
        let (created, index) = since.unwrap_or((now, index));
        next.put_domain_key(DomainKey { created, added_at_index: index, ..key });
    }
    if next.view.cluster_version() >= TRAILS_VERSION {
        audit::retire_keys(next);
    }
    if next.view.cluster_version() >= TOKEN_STATUS_VERSION {
        next.remove_all_tokens();
    }
    Ok(done())
}

/// Marks a join token as used, so that it admits only one node.
pub(super) fn use_join_token(next: &mut Transition<'_>, op: &proto::UseJoinToken) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?.clone();
    let token = op.token.clone().ok_or(Reason::Malformed)?;
    let now = next.view.clock;
    if UnixMillis(token.expires_ms) <= now {
        return Err(Reason::JoinTokenExpired.into());
    }
    let mut used_join_tokens = cluster.used_join_tokens;
    // The clock may yet be set back over a leap.
    used_join_tokens.retain(|used| UnixMillis(used.expires_ms) > next.view.certain_clock());
    if used_join_tokens.iter().any(|used| used.id == token.id) {
        return Err(Reason::JoinTokenUsed.into());
    }
    used_join_tokens.push(token);
    next.put_cluster(Cluster { used_join_tokens, ..cluster });
    Ok(done())
}

/// After a recovery or restore, no key is deleted for this long. A scheduled deletion may have been
/// cancelled by a change that was lost.
const DELETION_GRACE_MS: u64 = 7 * UnixMillis::DAY_MS;

/// Starts a new incarnation from the state of one node or of a backup. Changes made after that
/// state was saved are lost. They may have revoked sessions, so this revokes all sessions.
pub(super) fn begin_incarnation(
    next: &mut Transition<'_>,
    op: &proto::BeginIncarnation,
) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?.clone();
    let incarnation = Incarnation(op.incarnation);
    if incarnation == Incarnation::FIRST {
        return Err(Reason::Malformed.into());
    }
    let sealed_roots = updated_wrapped_root_keys(&cluster.wrapped_root_keys, &[], &op.add_seals);
    next.put_cluster(Cluster { incarnation, wrapped_root_keys: sealed_roots, ..cluster });
    iam::sessions::revoke_all(next);
    operators::end_requests(next);
    renewal::pause(next);
    if next.view.cluster_version() >= TRAILS_VERSION {
        trails::end_incarnation(next, op);
    }
    let reprieved = next.view.clock.plus(DELETION_GRACE_MS);
    super::stored_keys::reprieve_until(next, reprieved);
    let due: Vec<_> = next.view.deletion_dates_reached(reprieved).collect();
    for id in due {
        if let Some(key) = next.key(&id) {
            // The new date may be beyond those that a leap postpones, so it includes the leaps.
            let held = key.deletion_at.map(|date| next.view.postponed(date));
            next.put_key(Key { deletion_at: held.max(Some(reprieved)), ..Key::clone(&key) });
        }
    }
    Ok(done())
}

/// Adds a new domain key. Earlier domain keys stay, to unwrap material that is not rewrapped yet.
pub(super) fn rotate_domain_key(
    next: &mut Transition<'_>,
    op: &proto::RotateDomainKey,
) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?.clone();
    let key = op.domain_key.clone().map(records::read_domain_key).ok_or(Reason::Malformed)?;
    if Some(key.epoch) != cluster.domain_key_epoch.checked_add(1) {
        return Err(Reason::DomainKeyExists.into());
    }
    let (created, index) = (next.view.clock, next.index());
    next.put_cluster(Cluster { domain_key_epoch: key.epoch, ..cluster });
    next.put_domain_key(DomainKey { created, added_at_index: index, ..key });
    Ok(done())
}

/// Stores key material that was rewrapped under a newer domain key. Skips material that has since
/// been deleted, or rewrapped under the same or a later domain key.
pub(super) fn rewrap_materials(next: &mut Transition<'_>, op: &proto::RewrapMaterials) -> OpResult {
    if next.view.cluster_version() >= ATOMIC_REWRAP_VERSION {
        // Parse all ids before the first change: a rejected command must change nothing.
        op.materials.iter().try_for_each(|new| parse_key_id(new.key.as_ref()).map(drop))?;
    }
    // A key can have thousands of versions, so it is written once for all of them.
    for of_key in op.materials.chunk_by(|one, other| one.key == other.key) {
        let Some(key) = next.key(&parse_key_id(of_key[0].key.as_ref())?) else { continue };
        let (mut key, mut has_changed) = (Key::clone(&key), false);
        for new in of_key {
            let epoch = domain_key_epoch_of(&new.wrapped);
            let material = key.materials.iter_mut().find(|material| {
                material.id.bytes()[..] == new.material_id[..]
                    && material.is_present()
                    && domain_key_epoch_of(&material.wrapped) < epoch
            });
            if let Some(material) = material.filter(|_| next.view.domain_key(epoch).is_some()) {
                (material.wrapped, has_changed) = (new.wrapped.clone().into(), true);
            }
        }
        if has_changed {
            next.put_key(key);
        }
    }
    Ok(done())
}

/// Returns the epoch (generation number) of a wrapped root key, or 0 if it is malformed.
fn root_key_epoch(sealed: &WrappedRootKey) -> u32 {
    sealed.epoch().unwrap_or_default()
}

/// Returns the epoch of the domain key that wrapped these bytes, or 0 if they are not an envelope.
fn domain_key_epoch_of(wrapped: &[u8]) -> u32 {
    envelope::epoch(wrapped).unwrap_or_default()
}

fn updated_wrapped_root_keys(
    roots: &[WrappedRootKey],
    remove: &[String],
    add: &[proto::SealedRootRecord],
) -> Vec<WrappedRootKey> {
    let replaced =
        |id: &String| remove.contains(id) || add.iter().any(|added| added.seal_id == *id);
    let kept = roots.iter().filter(|root| !replaced(&root.seal_id)).cloned();
    kept.chain(add.iter().cloned().map(Into::into)).collect()
}
