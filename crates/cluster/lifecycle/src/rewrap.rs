//! Rotates the domain key, which wraps key material, and rewraps material under the new key.
//!
//! Each second the leader scans some of the keys and rewraps material that is still under an older
//! domain key. Clients notice nothing, because the key material does not change.

use std::time::{Duration, Instant};

use keystead_api::{Error, messages};
use keystead_crypto::envelope;
use keystead_crypto::keyring::DomainKey;
use keystead_region::error::RegionError;
use keystead_region::materials::material_binding;
use keystead_region::region::{RegionServer, decryption_error};
use keystead_state_machine::proto::{self, Reason, command};
use keystead_state_machine::{Key, Material, View};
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
/// How long the scan rests after a pass in which material could not be rewrapped.
const RETRY_DELAY: Duration = Duration::from_secs(60);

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
    /// Whether this pass began at least `MAX_IN_FLIGHT_MS` after the rotation, and has found no
    /// older material so far.
    pass_is_clean: bool,
    pass_has_failure: bool,
    /// The earliest start of the next pass.
    retry_at: Option<Instant>,
    finished: bool,
}

impl RewrapScan {
    fn is_due(&self, now: Instant) -> bool {
        !self.finished && self.retry_at.is_none_or(|at| at <= now)
    }

    /// Scans the next batch of KMS keys, and rewraps any material that an older domain key wraps.
    fn next_batch(
        &mut self,
        view: &View,
        now: Instant,
        rewrap: impl Fn(&Key, &Material) -> Result<proto::RewrappedMaterial, Error>,
    ) -> Vec<proto::RewrappedMaterial> {
        if self.cursor.is_none() {
            let rotated_at = view.domain_keys().last().map(|newest| newest.created);
            self.pass_is_clean =
                rotated_at.is_some_and(|at| at.plus(MAX_IN_FLIGHT_MS) <= view.clock());
            self.pass_has_failure = false;
        }
        let (mut materials, epoch) = (Vec::new(), self.epoch);
        for (looked, key) in (1..).zip(view.all_keys(self.cursor.take())) {
            for material in present_materials(key).filter(|one| wrapping_epoch(one) < epoch) {
                self.pass_is_clean = false;
                if let Ok(rewrapped) = rewrap(key, material) {
                    materials.push(rewrapped);
                } else {
                    // One unreadable key must not block the others.
                    tracing::error!(key = %key.id, "cannot rewrap the key material");
                    self.pass_has_failure = true;
                }
            }
            if looked == SCAN_BATCH || materials.len() >= REWRAP_BATCH {
                self.cursor = Some((key.account, key.id));
                return materials;
            }
        }
        self.finished = self.pass_is_clean;
        self.retry_at = self.pass_has_failure.then(|| now + RETRY_DELAY);
        materials
    }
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
    let now = Instant::now();
    if newest.epoch <= 1 || !scan.is_due(now) {
        return Ok(None);
    }
    server.load_domain_keys(view)?;
    let materials = scan.next_batch(view, now, |key, material| rewrap(server, key, material));
    let rewrap = proto::RewrapMaterials { materials };
    Ok((!rewrap.materials.is_empty()).then_some(command::Operation::RewrapMaterials(rewrap)))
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

#[cfg(test)]
mod tests {
    use keystead_state_machine::proto::command::Operation;
    use keystead_state_machine::{Command, apply};
    use keystead_types::{KeySpec, KeyUsage, Origin};

    use super::*;

    /// Returns a View with one key, whose material is older than the domain key of long ago.
    fn view_with_old_material() -> View {
        let account = 111_122_223_333;
        let domain_key = |epoch| Some(proto::DomainKeyRecord { epoch, ..Default::default() });
        let origin = Origin::AwsKms.code().into();
        let operations = [
            Operation::Initialise(proto::Initialise {
                cluster_id: vec![7; 16],
                region: "eu-west-1".into(),
                sealed_roots: vec![proto::SealedRootRecord::default()],
                domain_key: domain_key(1),
            }),
            Operation::CreateAccount(proto::CreateAccount {
                account,
                access_key_id: "ACCESS0".into(),
                ..Default::default()
            }),
            Operation::CreateKey(proto::CreateKey {
                key: Some(KeyId::new([1; 16], false).into()),
                account,
                spec: KeySpec::SymmetricDefault.code().into(),
                usage: KeyUsage::EncryptDecrypt.code().into(),
                origin,
                material: Some(proto::MaterialRecord {
                    id: vec![1; 32],
                    wrapped: vec![1; 80],
                    origin,
                    state: proto::MaterialState::Current.into(),
                    ..Default::default()
                }),
                policy: "{}".into(),
                ..Default::default()
            }),
            Operation::RotateDomainKey(proto::RotateDomainKey { domain_key: domain_key(2) }),
            Operation::Tick(proto::Tick {}),
        ];
        let mut view = View::default();
        for (index, operation) in (1..).zip(operations) {
            let (time_ms, operation) = (index * MAX_IN_FLIGHT_MS, Some(operation));
            let command = Command {
                time_ms,
                operation,
                version: 1,
                authorised_at: u64::MAX,
                ..Command::default()
            };
            apply(&mut view, index, &command).unwrap();
        }
        view
    }

    #[test]
    fn material_that_failed_is_tried_again_after_a_delay() {
        let (view, now) = (view_with_old_material(), Instant::now());
        let mut scan = RewrapScan { epoch: 2, ..RewrapScan::default() };
        assert!(scan.next_batch(&view, now, |_, _| Err(messages::internal())).is_empty());
        assert!(!scan.is_due(now));
        let later = now + RETRY_DELAY;
        assert!(scan.is_due(later));
        assert_eq!(scan.next_batch(&view, later, |_, _| Ok(Default::default())).len(), 1);
        assert!(scan.is_due(later));
    }

    #[test]
    fn a_pass_without_older_material_ends_the_scan() {
        let (view, now) = (view_with_old_material(), Instant::now());
        let mut scan = RewrapScan::default();
        assert!(scan.next_batch(&view, now, |_, _| Ok(Default::default())).is_empty());
        assert!(!scan.is_due(now + RETRY_DELAY));
    }
}
