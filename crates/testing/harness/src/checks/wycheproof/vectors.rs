//! Converts the Wycheproof test vectors into KMS requests.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Result, anyhow};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use fastrand::Rng;
use keystead_types::{KeySpec, KeyUsage};
use serde_json::{Value, json};
use wycheproof::{
    HashFunction, Mgf, TestResult, WycheproofError, ecdh, ecdsa, mac, rsa_oaep, rsa_pkcs1_verify,
    rsa_pss_verify,
};

const HMAC: &str = "HMAC";
const ECDH: &str = "ECDH";
const OAEP: &str = "RSAES-OAEP";

pub(super) const SUITES: [&str; 3] = [HMAC, ECDH, OAEP];

pub(super) struct KeyVectors {
    pub(super) suite: &'static str,
    pub(super) spec: KeySpec,
    pub(super) usage: KeyUsage,
    /// The key material to import.
    pub(super) material: Vec<u8>,
    /// Whether the import must succeed. If not, the vectors test only that it is rejected.
    pub(super) importable: bool,
    pub(super) vectors: Vec<Vector>,
}

/// One test vector. Each of its calls must give the expected result.
pub(super) struct Vector {
    /// Identifies the vector in failure messages.
    pub(super) name: String,
    pub(super) expected: Expected,
    pub(super) calls: Vec<Call>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Expected {
    /// The result that Wycheproof specifies.
    Result(TestResult),
    /// KMS must reject even a valid vector, because AWS KMS lacks the feature that the text names.
    Unsupported(&'static str),
}

/// A KMS request, and the check of its response. The runner adds the `KeyId` to `input`.
pub(super) struct Call {
    pub(super) operation: &'static str,
    pub(super) input: Value,
    pub(super) assertion: Assertion,
}

/// How a call's response shows whether the vector is valid.
pub(super) enum Assertion {
    /// The call succeeds exactly for valid vectors. `Some` has a response field and its bytes.
    Success(Option<(&'static str, Vec<u8>)>),
    /// The call always succeeds. The named field has these bytes exactly for valid vectors.
    Equality(&'static str, Vec<u8>),
}

/// The keys to test with their vectors, and the numbers of skipped vectors by suite and reason.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) keys: Vec<KeyVectors>,
    pub(super) skipped: BTreeMap<(&'static str, &'static str), usize>,
    /// The index in `keys` of each key, by suite, spec and key material.
    key_indexes: HashMap<(&'static str, KeySpec, Vec<u8>), usize>,
}

impl Plan {
    /// Loads all vectors that KMS operations can run, and counts the others as skipped.
    pub(super) fn new() -> Result<Self> {
        let mut plan = Self::default();
        plan.add_hmac_vectors()?;
        plan.add_ecdh_vectors()?;
        plan.add_oaep_vectors()?;
        plan.skip_signature_vectors()?;
        // No KMS operation lets the caller choose the AES key and IV: Keystead derives both, and
        // has its own ciphertext format. `crates/core/crypto` tests the AES-GCM library directly.
        plan.count_skipped(
            "AES-GCM",
            "the ciphertext format is Keystead's own",
            aes_gcm_vector_count()?,
        );
        Ok(plan)
    }

    /// Keeps every key that has at least `min_vectors` vectors, and up to `keys` random other keys.
    /// One more HMAC key is always kept, because those with many vectors have no valid one.
    pub(super) fn sample_keys(&mut self, keys: usize, min_vectors: usize, rng: &mut Rng) {
        let all = std::mem::take(&mut self.keys);
        let (mut with_few, mut kept): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|job| job.vectors.len() < min_vectors);
        rng.shuffle(&mut with_few);
        let is_valid = |vector: &Vector| vector.expected == Expected::Result(TestResult::Valid);
        let has_valid_mac = |job: &KeyVectors| {
            job.suite == HMAC && job.importable && job.vectors.iter().any(is_valid)
        };
        if let Some(at) = with_few.iter().position(has_valid_mac) {
            kept.push(with_few.remove(at));
        }
        for job in with_few.drain(keys.min(with_few.len())..) {
            self.count_skipped(job.suite, "not chosen this time", job.vectors.len());
        }
        self.keys = kept.into_iter().chain(with_few).collect();
    }

    fn count_skipped(&mut self, suite: &'static str, reason: &'static str, count: usize) {
        *self.skipped.entry((suite, reason)).or_default() += count;
    }

    /// Finds or adds a key's entry. Vectors are grouped by key, so that each key is imported once.
    fn vectors_for_key(
        &mut self,
        suite: &'static str,
        spec: KeySpec,
        usage: KeyUsage,
        material: &[u8],
    ) -> &mut KeyVectors {
        let name = (suite, spec, material.to_vec());
        let at = *self.key_indexes.entry(name).or_insert(self.keys.len());
        if at == self.keys.len() {
            let (material, vectors) = (material.to_vec(), Vec::new());
            self.keys.push(KeyVectors { suite, spec, usage, material, importable: true, vectors });
        }
        &mut self.keys[at]
    }

    fn add_hmac_vectors(&mut self) -> Result<()> {
        use mac::TestName as Name;
        for (name, spec, algorithm, len) in [
            (Name::HmacSha224, KeySpec::Hmac224, "HMAC_SHA_224", 28),
            (Name::HmacSha256, KeySpec::Hmac256, "HMAC_SHA_256", 32),
            (Name::HmacSha384, KeySpec::Hmac384, "HMAC_SHA_384", 48),
            (Name::HmacSha512, KeySpec::Hmac512, "HMAC_SHA_512", 64),
        ] {
            for test in map_load_error(mac::TestSet::load(name))?
                .test_groups
                .iter()
                .flat_map(|group| &group.tests)
            {
                let importable = (len..=128).contains(&test.key.len());
                if importable && test.msg.is_empty() {
                    self.count_skipped(HMAC, "AWS KMS has no empty messages", 1);
                    continue;
                }
                let job = self.vectors_for_key(HMAC, spec, KeyUsage::GenerateVerifyMac, &test.key);
                job.importable = importable;
                job.vectors.push(mac_vector(test, algorithm, len));
            }
        }
        Ok(())
    }

    fn add_ecdh_vectors(&mut self) -> Result<()> {
        use ecdh::TestName as Name;
        for (names, curve) in [
            ([Name::EcdhSecp256r1, Name::EcdhSecp256r1Ecpoint], &super::der::P256),
            ([Name::EcdhSecp384r1, Name::EcdhSecp384r1Ecpoint], &super::der::P384),
            ([Name::EcdhSecp521r1, Name::EcdhSecp521r1Ecpoint], &super::der::P521),
        ] {
            for name in names {
                for group in map_load_error(ecdh::TestSet::load(name))?.test_groups {
                    let bare = group.encoding == ecdh::EcdhEncoding::EcPoint;
                    for test in group.tests {
                        let material = curve.encode_pkcs8(&test.private_key);
                        let public = match bare {
                            true => curve.encode_spki(&test.public_key),
                            false => test.public_key.to_vec(),
                        };
                        let input = json!({
                            "KeyAgreementAlgorithm": "ECDH",
                            "PublicKey": STANDARD.encode(public),
                        });
                        let vector = Vector {
                            name: format!("{} {} {:?}", curve.spec, test.tc_id, test.flags),
                            expected: Expected::Result(test.result),
                            calls: vec![Call {
                                operation: "DeriveSharedSecret",
                                input,
                                assertion: expect_bytes("SharedSecret", &test.shared_secret),
                            }],
                        };
                        let job = self.vectors_for_key(
                            ECDH,
                            curve.spec,
                            KeyUsage::KeyAgreement,
                            &material,
                        );
                        job.vectors.push(vector);
                    }
                }
            }
        }
        Ok(())
    }

    fn add_oaep_vectors(&mut self) -> Result<()> {
        for name in rsa_oaep::TestName::all() {
            for group in map_load_error(rsa_oaep::TestSet::load(name))?.test_groups {
                let spec = match group.key_size {
                    2048 => KeySpec::Rsa2048,
                    3072 => KeySpec::Rsa3072,
                    4096 => KeySpec::Rsa4096,
                    _ => {
                        self.count_skipped(
                            OAEP,
                            "AWS KMS has no keys of this size",
                            group.tests.len(),
                        );
                        continue;
                    }
                };
                let algorithm = match (group.hash, group.mgf, group.mgf_hash) {
                    (HashFunction::Sha1, Mgf::Mgf1, HashFunction::Sha1) => "RSAES_OAEP_SHA_1",
                    (HashFunction::Sha2_256, Mgf::Mgf1, HashFunction::Sha2_256) => {
                        "RSAES_OAEP_SHA_256"
                    }
                    _ => {
                        self.count_skipped(
                            OAEP,
                            "AWS KMS has SHA-1 or SHA-256 twice",
                            group.tests.len(),
                        );
                        continue;
                    }
                };
                let job = self.vectors_for_key(OAEP, spec, KeyUsage::EncryptDecrypt, &group.pkcs8);
                job.vectors
                    .extend(group.tests.iter().map(|test| oaep_vector(test, spec, algorithm)));
            }
        }
        Ok(())
    }

    /// Counts the signature vectors as skipped: they have no private key to import.
    fn skip_signature_vectors(&mut self) -> Result<()> {
        const REASON: &str = "they have public keys only";
        for name in ecdsa::TestName::all() {
            self.count_skipped(
                "ECDSA",
                REASON,
                map_load_error(ecdsa::TestSet::load(name))?.number_of_tests,
            );
        }
        for name in rsa_pkcs1_verify::TestName::all() {
            let count = map_load_error(rsa_pkcs1_verify::TestSet::load(name))?.number_of_tests;
            self.count_skipped("RSASSA-PKCS1-v1_5", REASON, count);
        }
        for name in rsa_pss_verify::TestName::all() {
            let count = map_load_error(rsa_pss_verify::TestSet::load(name))?.number_of_tests;
            self.count_skipped("RSASSA-PSS", REASON, count);
        }
        Ok(())
    }
}

/// Converts the `wycheproof` crate's error, which is not `Send`, into an `anyhow` error.
fn map_load_error<T>(set: Result<T, WycheproofError>) -> Result<T> {
    set.map_err(|error| anyhow!("the vectors cannot be read: {error}"))
}

fn aes_gcm_vector_count() -> Result<usize> {
    Ok(map_load_error(wycheproof::aead::TestSet::load(wycheproof::aead::TestName::AesGcm))?
        .number_of_tests)
}

fn mac_vector(test: &mac::Test, algorithm: &str, len: usize) -> Vector {
    let message = json!({ "MacAlgorithm": algorithm, "Message": STANDARD.encode(&test.msg[..]) });
    let mut said = message.clone();
    said["Mac"] = STANDARD.encode(&test.tag[..]).into();
    let verify = Call { operation: "VerifyMac", input: said, assertion: Assertion::Success(None) };
    let (expected, calls) = if test.tag.len() == len {
        let assertion = Assertion::Equality("Mac", test.tag.to_vec());
        let generate = Call { operation: "GenerateMac", input: message, assertion };
        (Expected::Result(test.result), vec![generate, verify])
    } else {
        (Expected::Unsupported("part of a MAC"), vec![verify])
    };
    Vector { name: format!("{algorithm} {} {:?}", test.tc_id, test.flags), expected, calls }
}

fn oaep_vector(test: &rsa_oaep::Test, spec: KeySpec, algorithm: &str) -> Vector {
    let input = json!({
        "EncryptionAlgorithm": algorithm,
        "CiphertextBlob": STANDARD.encode(&test.ct[..]),
    });
    Vector {
        name: format!("{spec} {algorithm} {} {:?}", test.tc_id, test.flags),
        expected: match test.label.is_empty() {
            true => Expected::Result(test.result),
            false => Expected::Unsupported("with a label"),
        },
        calls: vec![Call {
            operation: "Decrypt",
            input,
            assertion: expect_bytes("Plaintext", &test.pt),
        }],
    }
}

fn expect_bytes(member: &'static str, bytes: &[u8]) -> Assertion {
    Assertion::Success(Some((member, bytes.to_vec())))
}
