//! Forged ciphertexts: damaged ones, recombined ones, and ones that AES-GCM alone decrypts under
//! two keys. The tests count how often each check rejects a forgery, using the implementation in
//! `reference.rs` to identify the check.
#![allow(clippy::print_stdout)]

use std::collections::BTreeMap;

use aws_lc_rs::cipher::{AES_256, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::iv::FixedLength;
use fastrand::Rng;
use keystead_crypto::blob::{self, ParsedBlob};
use keystead_crypto::context::CanonicalContext;
use keystead_crypto::material::KeyMaterial;
use keystead_types::{KeyId, KeySpec};

use crate::reference::{Message, gcm_accepts};
use crate::{context, damaged_copies, material};

const LABEL: &str = "keystead.v1.sym";
const BLOB_COUNT: usize = 100;
/// The offsets at which the header, the salt, the commitment and the IV end.
const HEADER_END: usize = 36;
const SALT_END: usize = 60;
const COMMITMENT_END: usize = 92;
const IV_END: usize = 104;

/// A ciphertext with its key material and encryption context.
struct TestCiphertext {
    key_byte: u8,
    context: CanonicalContext,
    bytes: Vec<u8>,
}

impl TestCiphertext {
    fn new(rng: &mut Rng, key_byte: u8, len: usize) -> Self {
        let key_id = KeyId::new([key_byte; 16], key_byte.is_multiple_of(2));
        let id = material(key_byte).id(&key_id, KeySpec::SymmetricDefault).unwrap();
        let context = context(&[("blob", &rng.u64(..).to_string())]);
        let plaintext: Vec<u8> = std::iter::repeat_with(|| rng.u8(..)).take(len).collect();
        let bytes = blob::encrypt(&material(key_byte), &key_id, &id, &context, &plaintext).unwrap();
        Self { key_byte, context, bytes }
    }

    /// Whether `bytes` decrypts with this ciphertext's key material and context.
    fn decrypts(&self, bytes: &[u8]) -> bool {
        decrypts(&material(self.key_byte), &self.context, bytes)
    }

    /// Names the check that rejects `bytes` under this ciphertext's key material and context.
    fn rejecting_check(&self, bytes: &[u8]) -> &'static str {
        let Ok(parsed) = ParsedBlob::parse(bytes) else { return "form" };
        let right = ParsedBlob::parse(&self.bytes).unwrap();
        if parsed.key_id() != right.key_id() {
            return "another key";
        }
        if parsed.material_id_prefix() != right.material_id_prefix() {
            return "another material";
        }
        let (aes_key, commitment) =
            aes_key_and_commitment(self.key_byte, &bytes[..SALT_END], &self.context);
        let aad = [&bytes[..COMMITMENT_END], self.context.bytes()].concat();
        let tag = gcm_accepts(&aes_key, &bytes[COMMITMENT_END..IV_END], &aad, &bytes[IV_END..]);
        match (commitment == bytes[SALT_END..COMMITMENT_END], tag) {
            (false, false) => "commitment and tag",
            (false, true) => "commitment alone",
            (true, false) => "tag alone",
            (true, true) => "none",
        }
    }
}

fn decrypts(material: &KeyMaterial, context: &CanonicalContext, bytes: &[u8]) -> bool {
    ParsedBlob::parse(bytes).is_ok_and(|blob| blob::decrypt(material, &blob, context).is_ok())
}

fn aes_key_and_commitment(
    key_byte: u8,
    salted_header: &[u8],
    context: &CanonicalContext,
) -> (Vec<u8>, Vec<u8>) {
    let binding = context.bytes();
    Message {
        key: &[key_byte; 32],
        label: LABEL,
        salted_header,
        associated_data: binding,
        iv: [0; 12],
        plaintext: &[],
    }
    .key_and_commitment()
}

fn print_counts(what: &str, refused: &BTreeMap<&str, usize>) {
    println!("{what}: {} refused, 0 accepted: {refused:?}", refused.values().sum::<usize>());
}

#[test]
fn corrupted_ciphertexts_are_rejected() {
    let mut rng = Rng::with_seed(1);
    let mut refused = BTreeMap::new();
    for number in 0..BLOB_COUNT {
        let sealed = TestCiphertext::new(&mut rng, (number % 7) as u8 + 1, number + 1);
        assert!(sealed.decrypts(&sealed.bytes));
        for bytes in damaged_copies(&sealed.bytes) {
            assert!(!sealed.decrypts(&bytes), "{}", hex::encode(&bytes));
            *refused.entry(sealed.rejecting_check(&bytes)).or_default() += 1;
        }
    }
    print_counts("flipped, shortened and lengthened", &refused);
    assert!(refused.values().sum::<usize>() >= 130_000);
    assert!(!refused.contains_key("none"));
}

/// Tries every mix of the fields of two ciphertexts, with equal or different keys and contexts.
#[test]
fn ciphertexts_spliced_from_two_others_are_rejected() {
    let mut rng = Rng::with_seed(2);
    let mut refused = BTreeMap::new();
    let all: Vec<TestCiphertext> =
        (0..12).map(|one| TestCiphertext::new(&mut rng, one % 4 + 1, 32)).collect();
    let ends = [4, 20, HEADER_END, SALT_END, COMMITMENT_END, IV_END, 136, 152];
    for one in &all {
        for other in &all {
            for choice in 0..1u32 << ends.len() {
                let mut bytes = one.bytes.clone();
                let mut from = 0;
                for (field, end) in ends.into_iter().enumerate() {
                    if choice >> field & 1 == 1 {
                        bytes[from..end].copy_from_slice(&other.bytes[from..end]);
                    }
                    from = end;
                }
                for place in [one, other] {
                    if bytes == place.bytes {
                        assert!(place.decrypts(&bytes));
                        continue;
                    }
                    assert!(!place.decrypts(&bytes));
                    *refused.entry(place.rejecting_check(&bytes)).or_default() += 1;
                }
            }
        }
    }
    print_counts("recombined", &refused);
    assert!(!refused.contains_key("none"));
}

/// With two known keys, an attacker can craft a ciphertext that AES-GCM decrypts under both (Dodis,
/// Grubbs, Ristenpart, Woodage 2018): the tag is linear in each ciphertext block, so one block can
/// be chosen to suit both keys. The commitment rejects such a ciphertext.
#[test]
fn commitment_rejects_gcm_ciphertexts_valid_under_two_keys() {
    let mut rng = Rng::with_seed(3);
    let (mut under_both, mut accepted) = (0, 0);
    for number in 0..1000 {
        let first = TestCiphertext::new(&mut rng, 1, 32);
        let bytes = forge_for_two_keys(&first, [1, 2]);
        let aad = [&bytes[..COMMITMENT_END], first.context.bytes()].concat();
        let gcm = [1, 2].map(|key_byte| {
            let (aes_key, _) = aes_key_and_commitment(key_byte, &bytes[..SALT_END], &first.context);
            gcm_accepts(&aes_key, &bytes[COMMITMENT_END..IV_END], &aad, &bytes[IV_END..])
        });
        under_both += usize::from(gcm == [true, true]);
        assert_eq!(gcm, [true, true], "number {number} is no collision");
        // The ciphertext commits to the first key, so it is valid under that key.
        assert!(decrypts(&material(1), &first.context, &bytes));
        accepted += usize::from(decrypts(&material(2), &first.context, &bytes));
    }
    println!(
        "AES-GCM opens {under_both} of 1000 under two keys; accepted under the second: {accepted}"
    );
    assert_eq!(accepted, 0);
}

/// Crafts a ciphertext whose tag is valid under the message keys of both key materials, and whose
/// commitment is that of the first.
fn forge_for_two_keys(like: &TestCiphertext, key_byte: [u8; 2]) -> Vec<u8> {
    let mut bytes = like.bytes[..IV_END].to_vec();
    let aad = [&bytes[..COMMITMENT_END], like.context.bytes()].concat();
    let iv: [u8; 12] = bytes[COMMITMENT_END..IV_END].try_into().unwrap();
    let block = |at: usize| u128::from_be_bytes(like.bytes[at..at + 16].try_into().unwrap());
    let (free, lengths) = (block(IV_END), (aad.len() as u128 * 8) << 64 | 256);
    // For each key: its GHASH key, and the tag that the ciphertext has with a zero second block.
    let [(h1, t1), (h2, t2)] = key_byte.map(|key_byte| {
        let (aes_key, _) = aes_key_and_commitment(key_byte, &bytes[..SALT_END], &like.context);
        let hash = aes_block(&aes_key, [0; 16]);
        let mut counter = [0; 16];
        counter[..12].copy_from_slice(&iv);
        counter[15] = 1;
        let blocks = aad.chunks(16).map(padded_block).chain([free, 0, lengths]);
        let sum = blocks.fold(0, |sum, block| gf128_multiply(sum ^ block, hash));
        (hash, sum ^ aes_block(&aes_key, counter))
    });
    // t1 ^ x * h1^2 = t2 ^ x * h2^2
    let second =
        gf128_multiply(t1 ^ t2, gf128_inverse(gf128_multiply(h1, h1) ^ gf128_multiply(h2, h2)));
    let tag = t1 ^ gf128_multiply(second, gf128_multiply(h1, h1));
    for block in [free, second, tag] {
        bytes.extend_from_slice(&block.to_be_bytes());
    }
    bytes
}

fn padded_block(chunk: &[u8]) -> u128 {
    let mut block = [0; 16];
    block[..chunk.len()].copy_from_slice(chunk);
    u128::from_be_bytes(block)
}

/// Encrypts one block with AES, as the first block of a counter mode's key stream.
fn aes_block(key: &[u8], block: [u8; 16]) -> u128 {
    let key = EncryptingKey::ctr(UnboundCipherKey::new(&AES_256, key).unwrap()).unwrap();
    let mut stream = [0; 16];
    let context = EncryptionContext::Iv128(FixedLength::from(block));
    key.less_safe_encrypt(&mut stream, context).unwrap();
    u128::from_be_bytes(stream)
}

/// Multiplies in GCM's GF(2^128) (NIST SP 800-38D, section 6.3).
fn gf128_multiply(x: u128, y: u128) -> u128 {
    let (mut product, mut power) = (0, y);
    for bit in (0..128).rev() {
        if x >> bit & 1 == 1 {
            product ^= power;
        }
        let carry = power & 1;
        power = (power >> 1) ^ ((0xe1 << 120) * carry);
    }
    product
}

/// The inverse, which is the power 2^128 - 2.
fn gf128_inverse(x: u128) -> u128 {
    let (mut power, mut product) = (x, None);
    for _ in 1..128 {
        power = gf128_multiply(power, power);
        product = Some(product.map_or(power, |product| gf128_multiply(product, power)));
    }
    product.unwrap()
}

#[test]
fn gf128_multiplication_has_identity_and_inverses() {
    let mut rng = Rng::with_seed(4);
    let one = 1 << 127;
    for _ in 0..100 {
        let x = rng.u128(1..);
        assert_eq!(gf128_multiply(x, one), x);
        assert_eq!(gf128_multiply(x, gf128_inverse(x)), one);
    }
}
