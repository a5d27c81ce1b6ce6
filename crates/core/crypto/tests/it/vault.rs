//! Keys and ciphertexts that OpenBao 2.7.2 has made.

use keystead_crypto::blob;
use keystead_crypto::context::CanonicalContext;
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::vault::{VaultKey, decode_bundle, encode_bundle};
use keystead_types::{KeyId, KeySpec, MaterialId};

/// Type, derivation, key and ciphertext. Each is of `hi`, with the context `c` and the associated
/// data `a`.
#[rustfmt::skip]
const VECTORS: [(&str, bool, &str, &str); 8] = [
    ("aes128-gcm96", false, "4405eac6407b2acd826b749989026317", "a33e5f2d66cae754dca491cf146364a88b7347deef23dc9ad1476352bb7b"),
    ("aes128-gcm96", true, "439c1d2604a0a50c9869e6d9a67d685e", "44d8eb1532f0cb0958729db0cd254335bec1be299a4a646327d2e783dc2c"),
    ("aes256-gcm96", false, "bcbc7238778200bc378e7692a50f2466b99afd272733f0f73565eb5b234de8db", "693b855399bc28658c36f47827048591c8fd49765f76d026de40a1005ee9"),
    ("aes256-gcm96", true, "4de250f5792d84dc9f0582c09f55545975d64410c939b665a7dcea02bb8cc000", "73eef8396d0b62a8c8e6a4f08bf1df929a5307144da9091721d3e061e747"),
    ("chacha20-poly1305", false, "76ae7bd4515a07fae968a26fe7836802a9d35c08dfbc40b65b842799c70f749d", "f6a104ff0b1f1b91e2e20141c211c12fe8e542ab2bf290126f3d34b1d746"),
    ("chacha20-poly1305", true, "2a00f4731b485c1c219b8bc0f35904b794b70243d1677dab2fb6a6254fc4be62", "5b63fdc7d8fc6da3ed5e2358d7a452fc307dd70e93f4cf75674e6b48a93a"),
    ("xchacha20-poly1305", false, "6d643e7e6902ecd7ea76d3f476d0fea90aeb3f50647e52632d607999336b0234", "3417190dc6e472962cf6a19981e31c1154b59fd7a5bab2f7a03e8a8e3ca29cc84c30acd254f1eddb0330"),
    ("xchacha20-poly1305", true, "0f8ed11400b408709ed8eb61664ffb2834a77dbbde625a4ebacc1e1f90c246d9", "16a92c8b870ab5a93f458e19f1ca672dcd84b4efd2121ed724e681a8f90d36162ad9469a6bbd8aa87b96"),
];

/// Returns each key with the context that it checks, and its ciphertext.
fn cases() -> impl Iterator<Item = (VaultKey, &'static [u8], Vec<u8>)> {
    VECTORS.into_iter().map(|(kind, is_derived, key, ciphertext)| {
        let key = VaultKey::new(kind, is_derived, 7, &hex::decode(key).unwrap()).unwrap();
        (key, if is_derived { &b"c"[..] } else { b"" }, hex::decode(ciphertext).unwrap())
    })
}

#[test]
fn a_stored_key_decrypts_what_openbao_wrote() {
    for (key, context, ciphertext) in cases() {
        let stored = KeyMaterial::Vault(key).encode();
        assert!(KeyMaterial::decode(KeySpec::Hmac256, &stored).is_err());
        let Ok(KeyMaterial::Vault(key)) = KeyMaterial::decode(KeySpec::SymmetricDefault, &stored)
        else {
            panic!("it is another kind of key material");
        };
        assert_eq!(*key.decrypt(context, b"a", &ciphertext).unwrap(), b"hi");
    }
}

#[test]
fn the_stored_form_is_the_documented_one() {
    let key = VaultKey::new("aes128-gcm96", true, 0x0102, &[9; 16]).unwrap();
    assert_eq!(*KeyMaterial::Vault(key).encode(), [&[8, 1, 1, 0, 0, 1, 2][..], &[9; 16]].concat());
}

#[test]
fn every_change_of_a_ciphertext_or_its_binding_is_rejected() {
    for (key, context, ciphertext) in cases() {
        for place in 0..ciphertext.len() {
            let mut changed = ciphertext.clone();
            changed[place] ^= 1;
            assert!(key.decrypt(context, b"a", &changed).is_err());
            assert!(key.decrypt(context, b"a", &ciphertext[..place]).is_err());
        }
        assert!(key.decrypt(context, b"", &ciphertext).is_err());
        for other in [&b""[..], b"c", b"d"].into_iter().filter(|other| *other != context) {
            assert!(key.decrypt(other, b"a", &ciphertext).is_err());
        }
    }
}

#[test]
fn a_key_from_vault_never_encrypts() {
    let (id, material_id) = (KeyId::new([1; 16], false), MaterialId::new([2; 32]));
    for (key, ..) in cases() {
        let material = KeyMaterial::Vault(key);
        assert!(
            blob::encrypt(&material, &id, &material_id, &CanonicalContext::empty(), b"x").is_err()
        );
    }
}

#[test]
fn a_bundle_is_whole_and_within_its_limit() {
    let bundle = encode_bundle(&Vec::from_iter(cases().take(2).map(|(key, ..)| (5, key))));
    let versions = decode_bundle(&bundle, 2).unwrap();
    let facts = versions.iter().map(|(created, key)| (*created, key.version(), key.is_derived()));
    assert_eq!(Vec::from_iter(facts), [(5, 7, false), (5, 7, true)]);
    assert!(decode_bundle(&bundle, 1).is_err());
    let whole = (0..bundle.len()).filter(|len| decode_bundle(&bundle[..*len], 2).is_ok());
    assert_eq!(Vec::from_iter(whole), [bundle.len() / 2]);
    assert!(VaultKey::new("aes256-gcm96", false, 1, &[0; 16]).is_err());
    assert!(VaultKey::new("aes128-gcm96", false, 1, &[0; 32]).is_err());
    assert!(VaultKey::new("aes128-gcm96", false, 0, &[0; 16]).is_err());
}
