use std::sync::Arc;

use keystead_crypto::keyring::{DomainKey, Keyring, Purpose, RootKey, WrapError};
use keystead_crypto::material::{KeyMaterial, MaterialBinding};
use keystead_crypto::seal::{Seal, WrappedRootKey, passphrase};
use keystead_types::{AccountId, ClusterId, KeyId, KeySpec, KeyUsage, MaterialId, Origin};

use crate::{damaged_copies, material};

fn keyring() -> Keyring {
    let keyring = Keyring::new(&RootKey::generate().unwrap()).unwrap();
    add_domain_key(&keyring, 1);
    keyring
}

fn add_domain_key(keyring: &Keyring, epoch: u32) {
    let domain = DomainKey::generate(epoch).unwrap();
    let wrapped = keyring.wrap_domain_key(&domain).unwrap();
    keyring.add_domain_key(epoch, &wrapped).unwrap();
}

fn binding() -> MaterialBinding {
    MaterialBinding {
        account: AccountId::from_number(111_122_223_333).unwrap(),
        key_id: KeyId::new([1; 16], false),
        material_id: MaterialId::new([2; 32]),
        spec: KeySpec::SymmetricDefault,
        usage: KeyUsage::EncryptDecrypt,
        origin: Origin::AwsKms,
    }
}

fn bytes_of(material: &KeyMaterial) -> [u8; 32] {
    *material.symmetric_key().unwrap().expose()
}

#[test]
fn values_decrypt_only_with_the_same_purpose_and_binding() {
    let keyring = keyring();
    for purpose in Purpose::ALL {
        let sealed = keyring.encrypt_value(purpose, b"row", b"value").unwrap();
        for other in Purpose::ALL {
            let opened = keyring.decrypt_value(other, b"row", &sealed);
            assert_eq!(opened.is_ok(), other == purpose);
        }
        assert_eq!(keyring.decrypt_value(purpose, b"row", &sealed).unwrap().as_slice(), b"value");
        assert!(keyring.decrypt_value(purpose, b"row2", &sealed).is_err());
        assert!(self::keyring().decrypt_value(purpose, b"row", &sealed).is_err());
    }
}

#[test]
fn keyrings_with_the_same_root_key_decrypt_each_others_data() {
    let root = RootKey::generate().unwrap();
    let [one, two] = [&root, &root].map(|root| Keyring::new(root).unwrap());
    let domain = one.wrap_domain_key(&DomainKey::generate(1).unwrap()).unwrap();
    for keyring in [&one, &two] {
        keyring.add_domain_key(1, &domain).unwrap();
    }
    let wrapped = one.wrap_material(&binding(), &material(3)).unwrap();
    assert_eq!(bytes_of(&two.unwrap_material(&binding(), &wrapped).unwrap()), [3; 32]);
    let sealed = two.encrypt_value(Purpose::Token, b"", b"value").unwrap();
    assert!(one.decrypt_value(Purpose::Token, b"", &sealed).is_ok());
}

#[test]
fn newest_domain_key_wraps_and_older_ones_still_unwrap() {
    let keyring = keyring();
    let old = keyring.wrap_material(&binding(), &material(1)).unwrap();
    add_domain_key(&keyring, 9);
    add_domain_key(&keyring, 4);
    assert_eq!(keyring.domain_epoch(), Some(9));
    let new = keyring.wrap_material(&binding(), &material(2)).unwrap();
    assert_eq!((old[7], new[7]), (1, 9));
    assert_eq!(bytes_of(&keyring.unwrap_material(&binding(), &old).unwrap()), [1; 32]);
    assert_eq!(bytes_of(&keyring.unwrap_material(&binding(), &new).unwrap()), [2; 32]);
}

#[test]
fn wrapping_fails_without_a_domain_key() {
    let keyring = Keyring::new(&RootKey::generate().unwrap()).unwrap();
    assert_eq!(keyring.wrap_material(&binding(), &material(1)), Err(WrapError::NoDomainKey));
    assert_eq!(keyring.domain_epoch(), None);
    let wrapped = self::keyring().wrap_material(&binding(), &material(1)).unwrap();
    assert!(keyring.unwrap_material(&binding(), &wrapped).is_err());
}

#[test]
fn domain_key_with_a_wrong_epoch_or_root_key_is_rejected() {
    let keyring = keyring();
    let wrapped = keyring.wrap_domain_key(&DomainKey::generate(2).unwrap()).unwrap();
    assert!(keyring.add_domain_key(3, &wrapped).is_err());
    let mut renumbered = wrapped.clone();
    renumbered[7] = 3;
    assert!(keyring.add_domain_key(3, &renumbered).is_err());
    assert!(self::keyring().add_domain_key(2, &wrapped).is_err());
    assert_eq!(keyring.domain_epoch(), Some(1));
}

#[test]
fn tampered_wrapped_material_is_rejected() {
    let keyring = keyring();
    let original = keyring.wrap_material(&binding(), &material(1)).unwrap();
    for bytes in damaged_copies(&original) {
        assert!(keyring.unwrap_material(&binding(), &bytes).is_err());
    }
}

#[test]
fn material_is_bound_to_each_attribute_of_its_key() {
    let keyring = keyring();
    let right = binding();
    let wrapped = keyring.wrap_material(&right, &material(1)).unwrap();
    assert!(keyring.unwrap_material(&right, &wrapped).is_ok());
    let wrong = [
        MaterialBinding { account: AccountId::from_number(1).unwrap(), ..right },
        MaterialBinding { key_id: KeyId::new([9; 16], false), ..right },
        MaterialBinding { key_id: KeyId::new([1; 16], true), ..right },
        MaterialBinding { material_id: MaterialId::new([9; 32]), ..right },
        MaterialBinding { spec: KeySpec::Hmac256, ..right },
        MaterialBinding { usage: KeyUsage::GenerateVerifyMac, ..right },
        MaterialBinding { origin: Origin::External, ..right },
    ];
    for binding in wrong {
        assert!(keyring.unwrap_material(&binding, &wrapped).is_err(), "{binding:?}");
    }
}

#[test]
fn wrapped_domain_keys_and_sealed_values_are_not_interchangeable() {
    let keyring = keyring();
    let domain = keyring.wrap_domain_key(&DomainKey::generate(0).unwrap()).unwrap();
    for purpose in Purpose::ALL {
        assert!(keyring.decrypt_value(purpose, b"", &domain).is_err());
        let sealed = keyring.encrypt_value(purpose, b"", &[1; 32]).unwrap();
        assert!(keyring.add_domain_key(0, &sealed).is_err());
    }
}

/// A root key rotation: the keyring, a seal, and the next root key in clear and sealed.
struct RootKeyRotation {
    keyring: Keyring,
    seal: Seal,
    next_root_key: Arc<RootKey>,
    wrapped_root_keys: Vec<WrappedRootKey>,
}

const CLUSTER: ClusterId = ClusterId::new([5; 16]);

fn root_key_rotation() -> RootKeyRotation {
    let (keyring, seal) = (keyring(), Seal::in_memory().unwrap());
    let next = Arc::new(keyring.generate_next_root_key().unwrap());
    let sealed = vec![seal.wrap(&next, CLUSTER).unwrap()];
    RootKeyRotation { keyring, seal, next_root_key: next, wrapped_root_keys: sealed }
}

#[test]
fn rotation_encrypts_with_the_new_root_key_and_keeps_old_data_readable() {
    let RootKeyRotation { keyring, next_root_key: next, wrapped_root_keys: sealed, .. } =
        root_key_rotation();
    let [old, token] = [Purpose::StateValue, Purpose::Token]
        .map(|purpose| keyring.encrypt_value(purpose, b"row", b"old").unwrap());
    let domain = keyring.wrap_domain_key(&DomainKey::generate(2).unwrap()).unwrap();
    // An attacker has a copy of the old root key.
    let thief = Keyring::new(&RootKey::decode(&next.encode()[..32]).unwrap()).unwrap();
    assert!(thief.decrypt_value(Purpose::StateValue, b"row", &old).is_ok());

    keyring.add_pending_root_key(next, sealed.clone());
    assert_eq!(keyring.root_epoch(), 0);
    keyring.switch_root_key(&sealed, CLUSTER).unwrap();
    assert_eq!(keyring.root_epoch(), 1);
    let new = keyring.encrypt_value(Purpose::StateValue, b"row", b"new").unwrap();
    for value in [&old, &new] {
        assert!(keyring.decrypt_value(Purpose::StateValue, b"row", value).is_ok());
    }
    keyring.add_domain_key(2, &domain).unwrap();
    let wrapped = keyring.wrapped_domain_keys().unwrap();
    assert_eq!(wrapped.len(), 2);

    assert!(thief.decrypt_value(Purpose::StateValue, b"row", &new).is_err());
    assert!(wrapped.iter().all(|(epoch, wrapped)| thief.add_domain_key(*epoch, wrapped).is_err()));
    // Tokens of the old root key are rejected, because the attacker could forge them.
    assert!(keyring.decrypt_value(Purpose::Token, b"row", &token).is_err());
}

#[test]
fn switching_to_an_unannounced_root_key_requires_its_seal() {
    let RootKeyRotation { keyring, seal, wrapped_root_keys: sealed, next_root_key: next } =
        root_key_rotation();
    assert!(keyring.switch_root_key(&sealed, CLUSTER).is_err());
    // The announced sealed root differs from the one that takes effect.
    let other = vec![Seal::in_memory().unwrap().wrap(&next, CLUSTER).unwrap()];
    keyring.add_pending_root_key(Arc::clone(&next), other);
    assert!(keyring.switch_root_key(&sealed, CLUSTER).is_err());
    assert_eq!(keyring.root_epoch(), 0);

    let keyring = keyring.with_seals(&[seal]).unwrap();
    keyring.switch_root_key(&sealed, CLUSTER).unwrap();
    assert_eq!(keyring.root_epoch(), 1);
    keyring.switch_root_key(&sealed, CLUSTER).unwrap();
    assert_eq!(keyring.root_epoch(), 1);
}

#[test]
fn two_pending_root_keys_take_effect_in_turn() {
    let RootKeyRotation { keyring, seal, wrapped_root_keys: sealed, next_root_key: next } =
        root_key_rotation();
    let after = Keyring::new(&next).unwrap().generate_next_root_key().unwrap();
    let sealed_after = vec![seal.wrap(&after, CLUSTER).unwrap()];
    keyring.add_pending_root_key(next, sealed.clone());
    keyring.add_pending_root_key(Arc::new(after), sealed_after.clone());
    keyring.switch_root_key(&sealed, CLUSTER).unwrap();
    keyring.switch_root_key(&sealed_after, CLUSTER).unwrap();
    assert_eq!(keyring.root_epoch(), 2);
}

#[test]
fn next_root_key_is_not_wrapped_by_removed_or_manual_seals() {
    let RootKeyRotation { keyring, seal, next_root_key: next, .. } = root_key_rotation();
    let (removed, people) =
        (Seal::in_memory().unwrap(), passphrase::create("correct horse battery staple").unwrap());
    let current = [&seal, &people].map(|seal| keyring.wrap_root_key(seal, CLUSTER).unwrap());
    let keyring = keyring.with_seals(&[removed, people, seal]).unwrap();
    let sealed = keyring.wrap_with_open_seals(&next, CLUSTER, &current).unwrap();
    let ids: Vec<_> = sealed.iter().map(|sealed| &sealed.seal_id).collect();
    assert_eq!(ids, [&current[0].seal_id]);
}

#[test]
fn root_key_that_does_not_extend_the_current_one_is_rejected() {
    let keyring = keyring();
    let stranger = root_key_rotation();
    keyring.add_pending_root_key(stranger.next_root_key, stranger.wrapped_root_keys.clone());
    assert!(keyring.switch_root_key(&stranger.wrapped_root_keys, CLUSTER).is_err());
    assert_eq!(keyring.root_epoch(), 0);
}

#[test]
fn debug_shows_no_secret() {
    let root = RootKey::generate().unwrap();
    assert_eq!(format!("{root:?}"), "RootKey { keys: [Key32(..)] }");
    assert_eq!(format!("{:?}", Keyring::new(&root).unwrap()), "Keyring(..)");
    let domain = DomainKey::generate(1).unwrap();
    assert_eq!(format!("{domain:?}"), "DomainKey { epoch: 1, key: Key32(..) }");
}
