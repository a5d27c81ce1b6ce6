//! Rotates the domain key, which wraps key material, and rewraps material under the new key.
//!
//! Each second the leader scans some of the keys and rewraps material that is still under an older
//! domain key. Clients notice nothing, because the key material does not change.

use keystead_api::{Error, messages};
use keystead_crypto::envelope;
use keystead_crypto::keyring::DomainKey;
use keystead_region::error::RegionError;
use keystead_region::materials::material_binding;
use keystead_region::region::{RegionServer, decryption_error};
use keystead_state::proto::{self, Reason, command};
use keystead_state::{Key, Material, View};
use keystead_types::{AccountId, KeyId, UnixMillis};

/// How long a domain key is used for wrapping.
const ROTATION_PERIOD_MS: u64 = 30 * UnixMillis::DAY_MS;
/// The domain key also rotates after this many log entries. This limits how often it is used,
/// because an entry wraps only a few key materials, unless it is a rewrap.
const MAX_ENTRIES_PER_EPOCH: u64 = 1 << 28;
/// Key materials rewrapped per second. A batch may have a few more, as it never splits a KMS key.
const REWRAP_BATCH: usize = 200;
/// KMS keys scanned per second. The limit keeps the scan from delaying requests.
const SCAN_BATCH: usize = 20_000;
/// How long after a rotation a command may still add material that the old domain key wrapped.
const MAX_IN_FLIGHT_MS: u64 = 60_000;

/// The progress of rewrapping a Region's key material under its newest domain key.
pub struct RewrapProgress {
    pub epoch: u32,
    pub rotated_at: UnixMillis,
    pub total_materials: usize,
    /// How many of `total_materials` are still under an older domain key.
    pub outdated_materials: usize,
}

/// The scan for material under older domain keys. It repeats until a full pass finds none.
#[derive(Default)]
pub struct RewrapScan {
    /// The epoch of the newest domain key.
    epoch: u32,
    /// The last key scanned; `None` at the start of a pass.
    cursor: Option<(AccountId, KeyId)>,
    /// Whether this pass began at least `MAX_IN_FLIGHT_MS` after the rotation, and has had nothing
    /// to rewrap so far.
    pass_is_clean: bool,
    finished: bool,
}

pub fn rotation_command_if_due(
    server: &RegionServer,
    view: &View,
    now: UnixMillis,
) -> Result<Option<command::Operation>, Error> {
    let Some(newest) = view.domain_keys().last() else { return Ok(None) };
    let old = newest.created.plus(ROTATION_PERIOD_MS) <= now
        || view.applied_index().saturating_sub(newest.added_at_index) >= MAX_ENTRIES_PER_EPOCH;
    old.then(|| domain_key_rotation_command(server, newest.epoch)).transpose()
}

fn domain_key_rotation_command(
    server: &RegionServer,
    current: u32,
) -> Result<command::Operation, Error> {
    let epoch = current.checked_add(1).ok_or_else(messages::internal)?;
    let key = DomainKey::generate(epoch).map_err(|_| messages::internal())?;
    let wrapped = server.keyring().wrap_domain_key(&key).map_err(|_| messages::internal())?;
    let domain_key = Some(proto::DomainKeyRecord { epoch, wrapped, ..Default::default() });
    Ok(command::Operation::RotateDomainKey(proto::RotateDomainKey { domain_key }))
}

pub async fn rotate_domain_key(server: &RegionServer) -> Result<(), RegionError> {
    let view = server.view();
    let newest = view.domain_keys().last().ok_or(RegionError::NotInitialised)?;
    match server.propose_system_checked(domain_key_rotation_command(server, newest.epoch)?).await {
        // A concurrent request has already rotated the domain key.
        Err(RegionError::Rejected(Reason::DomainKeyExists)) => Ok(()),
        result => result,
    }
}

/// Returns the command that rewraps the next batch of old material, if the scan finds any.
pub fn next_rewrap_command(
    server: &RegionServer,
    view: &View,
    scan: &mut RewrapScan,
) -> Result<Option<command::Operation>, Error> {
    let Some(newest) = view.domain_keys().last() else { return Ok(None) };
    if scan.epoch != newest.epoch {
        *scan = RewrapScan { epoch: newest.epoch, ..RewrapScan::default() };
    }
    if newest.epoch <= 1 || scan.finished {
        return Ok(None);
    }
    server.load_domain_keys(view)?;
    if scan.cursor.is_none() {
        scan.pass_is_clean = newest.created.plus(MAX_IN_FLIGHT_MS) <= view.clock();
    }
    let materials = rewrap_next_batch(server, view, scan);
    scan.pass_is_clean &= materials.is_empty();
    scan.finished = scan.pass_is_clean && scan.cursor.is_none();
    let rewrap = proto::RewrapMaterials { materials };
    Ok((!rewrap.materials.is_empty()).then_some(command::Operation::RewrapMaterials(rewrap)))
}

/// Scans the next batch of KMS keys, and rewraps any material that an older domain key wraps.
fn rewrap_next_batch(
    server: &RegionServer,
    view: &View,
    scan: &mut RewrapScan,
) -> Vec<proto::RewrappedMaterial> {
    let mut materials = Vec::new();
    for (looked, key) in (1..).zip(view.all_keys(scan.cursor.take())) {
        for material in present_materials(key).filter(|one| wrapping_epoch(one) < scan.epoch) {
            match rewrap(server, key, material) {
                Ok(rewrapped) => materials.push(rewrapped),
                // One unreadable key must not block the others.
                Err(_) if scan.pass_is_clean => {
                    tracing::error!(key = %key.id, "cannot rewrap the key material");
                }
                Err(_) => {}
            }
        }
        if looked == SCAN_BATCH || materials.len() >= REWRAP_BATCH {
            scan.cursor = Some((key.account, key.id));
            break;
        }
    }
    materials
}

fn rewrap(
    server: &RegionServer,
    key: &Key,
    material: &Material,
) -> Result<proto::RewrappedMaterial, Error> {
    let binding = material_binding(key.account, key.id, material, key.spec, key.usage);
    let unwrapped = server.keyring().unwrap_material(&binding, &material.wrapped);
    let unwrapped = unwrapped.map_err(|_| decryption_error("key material"))?;
    let wrapped = server.keyring().wrap_material(&binding, &unwrapped);
    Ok(proto::RewrappedMaterial {
        key: Some(key.id.into()),
        material_id: material.id.bytes().to_vec(),
        wrapped: wrapped.map_err(|_| messages::internal())?,
    })
}

/// Counts the key material that is not yet under the newest domain key.
pub fn rewrap_progress(server: &RegionServer) -> Option<RewrapProgress> {
    let view = server.view();
    let newest = view.domain_keys().last()?;
    let (mut materials, mut outdated) = (0, 0);
    for material in view.all_keys(None).flat_map(|key| present_materials(key)) {
        materials += 1;
        outdated += usize::from(wrapping_epoch(material) < newest.epoch);
    }
    Some(RewrapProgress {
        epoch: newest.epoch,
        rotated_at: newest.created,
        total_materials: materials,
        outdated_materials: outdated,
    })
}

fn present_materials(key: &Key) -> impl Iterator<Item = &Material> {
    key.materials.iter().filter(|material| material.is_present())
}

fn wrapping_epoch(material: &Material) -> u32 {
    envelope::epoch(&material.wrapped).unwrap_or_default()
}
