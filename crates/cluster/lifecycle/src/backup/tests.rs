use std::sync::Arc;

use keystead_crypto::material::KeyMaterial;
use keystead_crypto::random;
use keystead_crypto::seal::{Seal, SealError};
use keystead_region::accounts::{self, NewAccount};
use keystead_region::materials::KeyAttributes;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::{self, command::Operation};
use keystead_types::{KeySpec, KeyUsage, Origin};

use super::*;
use crate::boot::{DataLocation, NodeSetup};
use crate::seals::{self, AutomaticSeals, ManualSealOptions, PreparedChanges};

const KEY_COUNT: usize = 100;

/// Creates a Region with some keys, and returns it with its seal.
async fn region_with_keys() -> (RegionServer, [Seal; 1]) {
    let (name, seals) = ("eu-central-1".parse().unwrap(), [Seal::in_memory().unwrap()]);
    let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
    let region = setup.open_or_initialise().await.unwrap();
    let account = "111122223333".parse().unwrap();
    accounts::ensure_account(&region, &NewAccount::generate(account).unwrap()).await.unwrap();
    for _ in 0..KEY_COUNT {
        let id = keystead_types::KeyId::new(random::bytes().unwrap(), false);
        let (spec, usage, origin) =
            (KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt, Origin::AwsKms);
        let of = KeyAttributes { account, id, spec, usage, origin };
        let material = KeyMaterial::generate(spec).unwrap();
        let create = proto::CreateKey {
            key: Some(id.into()),
            account: account.number(),
            spec: spec.code().into(),
            usage: usage.code().into(),
            origin: origin.code().into(),
            description: format!("key {id}"),
            material: Some(region.wrap_material(&region.view(), &of, &material).unwrap()),
            policy: keystead_policy::default_key_policy(account),
            ..Default::default()
        };
        region.propose_system_checked(Operation::CreateKey(create)).await.unwrap();
    }
    (region, seals)
}

fn backup_bytes(region: &RegionServer) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&region.view(), 1, region.keyring(), &mut bytes).unwrap();
    bytes
}

fn decrypt_backup(bytes: &[u8], seals: &[Seal]) -> Result<View, BackupError> {
    Backup::open(bytes)?.decrypt(seals).map(|(_, view, _)| view)
}

#[tokio::test]
async fn backup_round_trips_the_state_and_needs_the_right_seal() {
    let (region, seals) = region_with_keys().await;
    let (view, bytes) = (region.view(), backup_bytes(&region));
    let restored = decrypt_backup(&bytes, &seals).unwrap();
    assert_eq!(restored.applied_index(), view.applied_index());
    assert!(restored.rows().eq(view.rows()));
    let foreign = decrypt_backup(&bytes, &[Seal::in_memory().unwrap()]);
    assert!(matches!(foreign, Err(BackupError::Seal(SealError::WrongSeal { .. }))));
}

#[tokio::test]
async fn backup_of_a_view_from_before_a_root_key_rotation_is_readable() {
    let (region, seals) = region_with_keys().await;
    let (view, cluster) = (region.view(), region.view().cluster_id().unwrap());
    let next = Arc::new(region.keyring().generate_next_root_key().unwrap());
    let sealed = [seals[0].wrap(&next, cluster).unwrap()];
    region.keyring().add_pending_root_key(next, sealed.to_vec());
    region.keyring().switch_root_key(&sealed, cluster).unwrap();
    let restored = decrypt_backup(&backup_bytes(&region), &seals).unwrap();
    assert!(restored.rows().eq(view.rows()));
}

#[tokio::test]
async fn bit_flips_truncation_and_trailing_bytes_are_detected() {
    let (region, seals) = region_with_keys().await;
    let mut bytes = backup_bytes(&region);
    let mut dice = fastrand::Rng::with_seed(7);
    for _ in 0..10_000 {
        let (at, bit) = (dice.usize(..bytes.len()), 1 << dice.u8(..8));
        bytes[at] ^= bit;
        assert!(decrypt_backup(&bytes, &seals).is_err(), "bit {bit} of byte {at}");
        bytes[at] ^= bit;
    }
    for _ in 0..1_000 {
        let length = dice.usize(..bytes.len());
        assert!(decrypt_backup(&bytes[..length], &seals).is_err(), "cut after {length}");
    }
    assert!(decrypt_backup(&bytes, &seals).is_ok());
    bytes.push(0);
    assert!(decrypt_backup(&bytes, &seals).is_err(), "something behind it");
}

#[tokio::test]
async fn a_replaced_root_key_cannot_write_a_backup_of_the_later_state() {
    let (region, seal) = region_with_keys().await;
    let raise = proto::RaiseVersion { version: keystead_state_machine::LINEAGE_VERSION };
    region.propose_system_checked(Operation::RaiseVersion(raise)).await.unwrap();
    let replaced = region.keyring().copy_up_to_root_epoch(0);
    let prepared = PreparedChanges::default();
    let manual = ManualSealOptions { shares: None, passphrase: None, holders: Vec::new() };
    let preparing = seals::prepare_root_key(&region, &prepared, manual, AutomaticSeals::default());
    let (next, _) = preparing.await.unwrap();
    seals::rotate_root_key(&region, &prepared, &next.id).await.unwrap();

    let mut forged = Vec::new();
    write(&region.view(), 1, &replaced, &mut forged).unwrap();
    assert!(matches!(decrypt_backup(&forged, &seal), Err(BackupError::ReplacedRootKey)));
    assert!(decrypt_backup(&backup_bytes(&region), &seal).is_ok());
}
