//! Project Wycheproof's vectors for the algorithms of AWS KMS, through the public functions.
//!
//! Valid vectors must be accepted with the right result, and invalid ones rejected. Skipped vectors
//! are counted by reason, and all counts are asserted, so that no vector is skipped unnoticed. Run
//! with `--nocapture` to see the counts.

mod agreement;
mod kem;
mod rsa;
mod signatures;
mod symmetric;
mod tally;

use keystead_crypto::material::KeyMaterial;
use keystead_types::KeySpec;

/// Returns a generated SubjectPublicKeyInfo whose raw key is replaced by `raw`.
fn spki_with_raw_key(spec: KeySpec, raw_len: usize, raw: &[u8]) -> Vec<u8> {
    let generated = KeyMaterial::generate(spec).unwrap();
    let der = generated.public_key().unwrap().der();
    [&der[..der.len() - raw_len], raw].concat()
}

/// Derives key material from a seed.
fn material_from_seed(spec: KeySpec, seed: &[u8]) -> Option<KeyMaterial> {
    let kind = KeyMaterial::generate(spec).unwrap().encode()[0];
    KeyMaterial::decode(spec, &[&[kind], seed].concat()).ok()
}
