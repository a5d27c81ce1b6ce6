//! The FIPS module's indicator for what a node does outside requests. `tests/server/test_fips.py`
//! has the requests.

use keystead_crypto::fips::{Service, Watch};
use keystead_crypto::gcm;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::region::{ReceiverKeys, RegionIdentity, RegionPublicKeys, encrypt_message};
use keystead_crypto::seal::{passphrase, shares};
use keystead_types::{EncryptionAlgorithm, KeySpec, MessageType, SigningAlgorithm};

fn unapproved_in<T>(work: impl FnOnce() -> T) -> Vec<Service> {
    let watch = Watch::default();
    watch.run(work);
    watch.unapproved().collect()
}

#[test]
fn the_indicator_agrees_on_the_generation_of_keys() {
    let specs = KeySpec::ALL.iter().copied();
    for spec in specs.filter(|spec| ![KeySpec::Sm2, KeySpec::Rsa4096].contains(spec)) {
        let service = Some(Service::of_generation(spec)).filter(|service| !service.is_approved());
        let found = unapproved_in(|| KeyMaterial::generate(spec).unwrap());
        assert_eq!(found, service.as_slice(), "{spec}");
    }
}

#[test]
fn an_approved_inner_call_hides_no_unapproved_service() {
    use {MessageType::*, SigningAlgorithm::*};
    for (spec, algorithm, message_type, service) in [
        (KeySpec::Rsa2048, RsassaPssSha256, Digest, Service::RsaDigest),
        (KeySpec::Rsa2048, RsassaPkcs1V15Sha256, Digest, Service::RsaDigest),
        (KeySpec::EccNistP256, EcdsaSha256, Digest, Service::EcdsaDigest),
        (KeySpec::EccSecgP256k1, EcdsaSha256, Raw, Service::Secp256k1),
    ] {
        let (key, message) = (KeyMaterial::generate(spec).unwrap(), [7; 32]);
        let sign = || key.sign(algorithm, message_type, &message).unwrap();
        let signature = sign();
        let verify = || key.verify(algorithm, message_type, &message, &signature).unwrap();
        assert_eq!([unapproved_in(sign), unapproved_in(verify)], [[service]; 2], "{algorithm}");
    }
    let key = KeyMaterial::generate(KeySpec::Rsa2048).unwrap();
    let encrypt = || key.encrypt(EncryptionAlgorithm::RsaesOaepSha256, b"text").unwrap();
    let ciphertext = encrypt();
    let decrypt = || key.decrypt(EncryptionAlgorithm::RsaesOaepSha256, &ciphertext).unwrap();
    assert_eq!([unapproved_in(encrypt), unapproved_in(decrypt)], [[Service::RsaOaep]; 2]);
}

#[test]
fn the_indicator_approves_signatures_of_a_prehash_and_of_mu() {
    use {MessageType::*, SigningAlgorithm::*};
    for (spec, algorithm, message_type) in [
        (KeySpec::EccNistEdwards25519, Ed25519PhSha512, PreHash),
        (KeySpec::MlDsa65, MlDsaShake256, ExternalMu),
    ] {
        let (key, message) = (KeyMaterial::generate(spec).unwrap(), [7; 64]);
        let sign = || key.sign(algorithm, message_type, &message).unwrap();
        let verify = || key.verify(algorithm, message_type, &message, &sign()).unwrap();
        assert_eq!(unapproved_in(verify), [], "{algorithm}");
    }
}

#[test]
fn regions_use_only_approved_services() {
    let found = unapproved_in(|| {
        let identity = RegionIdentity::generate().unwrap();
        let public = RegionPublicKeys::parse(&identity.encode_public_keys().unwrap()).unwrap();
        public.verify("label", b"text", &identity.sign("label", b"text").unwrap()).unwrap();
        let receiver = ReceiverKeys::generate().unwrap();
        let message = encrypt_message(receiver.public_keys(), b"aad", b"text").unwrap();
        receiver.decrypt(b"aad", &message).unwrap();
    });
    assert_eq!(found, []);
}

#[test]
fn the_xks_proxy_encrypts_with_an_iv_of_the_module() {
    assert_eq!(unapproved_in(|| gcm::encrypt(&[7; 32], b"aad", &mut [0; 5]).unwrap()), []);
}

#[test]
fn of_the_seals_for_people_only_the_passphrase_is_approved() {
    assert_eq!(unapproved_in(|| passphrase::create("fourteen bytes").unwrap()), []);
    assert_eq!(unapproved_in(|| shares::create(2, 3).unwrap()), [Service::Shamir]);
}
