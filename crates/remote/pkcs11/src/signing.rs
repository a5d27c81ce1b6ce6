//! One signing operation: it turns the host's data into a message for Sign.

use std::sync::Arc;

use keystead_crypto::prehash::Prehash;
use keystead_types::{MessageType, SigningAlgorithm};

use crate::failure::{Failure, Result, failure, require};
use crate::mechanism::{Hash, KeyKind, KeyType, Mechanism, Scheme};
use crate::sign_request::{Message, PrivateKey, SignRequest};

/// Sign takes a message of 1 to so many bytes.
const MAX_MESSAGE_LEN: usize = 4096;
/// The length of SHA-224. A shorter digest, such as one of SHA-1, allows collisions.
const MIN_ECDSA_DIGEST_LEN: usize = 28;
/// The shortest padding of PKCS #1 v1.5.
const MIN_PADDING_LEN: usize = 11;

pub struct Signing {
    private_key: Arc<PrivateKey>,
    input: Input,
    /// The data, up to one byte more than Sign takes.
    start_of_data: Vec<u8>,
}

/// What the host's data is.
enum Input {
    DigestInfo,
    PssDigest(Hash),
    EcdsaDigest,
    Ed25519Message,
    /// A message of any size. If it is short and `may_send_whole`, the cluster hashes it, because
    /// `fips.refuse_unapproved` refuses digests.
    Message {
        algorithm: SigningAlgorithm,
        prehash: Prehash,
        may_send_whole: bool,
    },
}

impl Signing {
    pub fn begin(private_key: Arc<PrivateKey>, mechanism: &Mechanism) -> Result<Self> {
        let PrivateKey { key, key_type, .. } = &*private_key;
        let Mechanism { id, parameter } = mechanism;
        let scheme = key_type.scheme_of(*id).ok_or_else(|| {
            let label = key.label();
            failure!(CKR_KEY_TYPE_INCONSISTENT, "key {label} does not have the mechanism {id:#x}")
        })?;
        if matches!(scheme, Scheme::Pkcs1(_) | Scheme::Ecdsa(_)) {
            parameter.require_none()?;
        }
        let input = match scheme {
            Scheme::Pkcs1(None) => Input::DigestInfo,
            Scheme::Pkcs1(Some(hash)) => Input::message(hash.with_pkcs1(), true)?,
            Scheme::Pss(None) => Input::PssDigest(parameter.pss_hash(None)?),
            Scheme::Pss(hash) => Input::message(parameter.pss_hash(hash)?.with_pss(), true)?,
            Scheme::Ecdsa(None) => Input::EcdsaDigest,
            Scheme::Ecdsa(Some(hash)) => {
                Input::message(hash.with_ecdsa(), key_type.kind == KeyKind::Ecdsa(hash))?
            }
            Scheme::EdDsa if parameter.is_ed25519ph()? => {
                Input::message(SigningAlgorithm::Ed25519PhSha512, false)?
            }
            Scheme::EdDsa => Input::Ed25519Message,
            Scheme::MlDsa => {
                let context = parameter.ml_dsa_context()?;
                let prehash = Prehash::for_ml_dsa_with_context(key.public_key().der(), context);
                Input::Message {
                    algorithm: SigningAlgorithm::MlDsaShake256,
                    prehash: prehash.map_err(hashing_failed)?,
                    may_send_whole: context.is_empty(),
                }
            }
        };
        Ok(Self { private_key, input, start_of_data: Vec::new() })
    }

    pub fn signature_len(&self) -> usize {
        self.private_key.key_type.signature_len
    }

    pub fn update(&mut self, part: &[u8]) -> Result<()> {
        let room = MAX_MESSAGE_LEN + 1 - self.start_of_data.len();
        self.start_of_data.extend_from_slice(&part[..part.len().min(room)]);
        if let Input::Message { prehash, .. } = &mut self.input {
            return prehash.update(part).map_err(hashing_failed);
        }
        require!(
            self.start_of_data.len() <= MAX_MESSAGE_LEN,
            CKR_DATA_LEN_RANGE,
            "this mechanism signs at most 4,096 bytes"
        );
        Ok(())
    }

    pub fn into_request(self) -> Result<SignRequest> {
        let key_type = self.private_key.key_type;
        let data = self.start_of_data;
        let fits = (1..=MAX_MESSAGE_LEN).contains(&data.len());
        let message = match self.input {
            Input::DigestInfo => parse_digest_info(&data, key_type)?,
            Input::PssDigest(hash) => {
                require!(
                    data.len() == hash.digest_len(),
                    CKR_DATA_LEN_RANGE,
                    "the digest has {} bytes, but the parameter's hash has {}",
                    data.len(),
                    hash.digest_len()
                );
                digest_message(hash.with_pss(), data)
            }
            // `fit_to_curve` chooses the algorithm.
            Input::EcdsaDigest => digest_message(SigningAlgorithm::EcdsaSha256, data),
            Input::Ed25519Message => {
                require!(
                    fits,
                    CKR_DATA_LEN_RANGE,
                    "the cluster signs no empty message with Ed25519"
                );
                whole_message(SigningAlgorithm::Ed25519Sha512, data)
            }
            Input::Message { algorithm, may_send_whole: true, .. } if fits => {
                whole_message(algorithm, data)
            }
            Input::Message { algorithm, prehash, .. } => {
                let (message_type, bytes) = prehash.finish().map_err(hashing_failed)?;
                Message { algorithm, message_type, bytes }
            }
        };
        let message = match key_type.kind {
            KeyKind::Ecdsa(hash_of_curve) if message.message_type == MessageType::Digest => {
                fit_to_curve(message.bytes, hash_of_curve)?
            }
            _ => message,
        };
        Ok(SignRequest { private_key: self.private_key, message })
    }
}

impl Input {
    fn message(algorithm: SigningAlgorithm, may_send_whole: bool) -> Result<Self> {
        let prehash = Prehash::new(algorithm).map_err(hashing_failed)?;
        Ok(Self::Message { algorithm, prehash, may_send_whole })
    }
}

fn whole_message(algorithm: SigningAlgorithm, bytes: Vec<u8>) -> Message {
    Message { algorithm, message_type: MessageType::Raw, bytes }
}

fn digest_message(algorithm: SigningAlgorithm, digest: Vec<u8>) -> Message {
    Message { algorithm, message_type: MessageType::Digest, bytes: digest }
}

fn parse_digest_info(data: &[u8], key_type: KeyType) -> Result<Message> {
    let fits_modulus = data.len() + MIN_PADDING_LEN <= key_type.signature_len;
    require!(fits_modulus, CKR_DATA_LEN_RANGE, "the data is too long for the modulus");
    let message = Hash::ALL.into_iter().find_map(|hash| {
        let digest = data.strip_prefix(hash.digest_info_prefix())?;
        let is_whole = digest.len() == hash.digest_len();
        is_whole.then(|| digest_message(hash.with_pkcs1(), digest.to_vec()))
    });
    message.ok_or_else(|| {
        failure!(
            CKR_DATA_INVALID,
            "CKM_RSA_PKCS signs only a DigestInfo of SHA-256, SHA-384 or SHA-512, and not one of \
                 SHA-1 or other data"
        )
    })
}

/// Sign takes only digests as long as those of the curve's own hash. ECDSA reads the leftmost bits
/// of a digest as a number, so cutting a longer one or padding a shorter one changes nothing.
fn fit_to_curve(mut digest: Vec<u8>, hash_of_curve: Hash) -> Result<Message> {
    let wanted_len = hash_of_curve.digest_len();
    require!(
        digest.len() >= MIN_ECDSA_DIGEST_LEN,
        CKR_DATA_LEN_RANGE,
        "a digest of {} bytes is too short; use SHA-256 and not SHA-1",
        digest.len()
    );
    // P-521 reads 521 bits, which is more than its hash has.
    require!(
        hash_of_curve != Hash::Sha512 || digest.len() <= wanted_len,
        CKR_DATA_LEN_RANGE,
        "a digest for P-521 has at most 64 bytes"
    );
    digest.truncate(wanted_len);
    let padding = vec![0; wanted_len - digest.len()];
    Ok(digest_message(hash_of_curve.with_ecdsa(), [padding, digest].concat()))
}

fn hashing_failed(error: impl std::error::Error) -> Failure {
    failure!(CKR_FUNCTION_FAILED, "hash the data: {error}")
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use cryptoki_sys::*;
    use keystead_crypto::material::KeyMaterial;
    use keystead_pkcs11_file::Key;
    use keystead_types::KeySpec;
    use serde_json::json;

    use super::*;
    use crate::mechanism::Parameter;

    const ARN: &str = "arn:aws:kms:eu-central-1:111122223333:key/1";

    fn private_key_of(material: &KeyMaterial) -> Arc<PrivateKey> {
        let public_key = material.public_key().unwrap();
        let key = Key::new("release", ARN, public_key.spec(), public_key.der()).unwrap();
        Arc::new(PrivateKey::new(key).unwrap())
    }

    fn request_for(
        private_key: &Arc<PrivateKey>,
        id: CK_MECHANISM_TYPE,
        data: &[u8],
    ) -> SignRequest {
        let mechanism = Mechanism { id, parameter: Parameter::None };
        let mut signing = Signing::begin(private_key.clone(), &mechanism).unwrap();
        data.chunks(1000).for_each(|part| signing.update(part).unwrap());
        signing.into_request().unwrap()
    }

    fn sign_as_node(request: &SignRequest, material: &KeyMaterial) -> Result<Vec<u8>> {
        let Message { algorithm, message_type, bytes } = &request.message;
        let signature = material.sign(*algorithm, *message_type, bytes).unwrap();
        request.signature_in(&json!({ "Signature": STANDARD.encode(signature) }))
    }

    #[test]
    fn only_a_message_that_sign_takes_is_sent_whole() {
        let material = KeyMaterial::generate(KeySpec::EccNistP256).unwrap();
        for (mechanism, len, message_type) in [
            (CKM_ECDSA_SHA256, 0, MessageType::Digest),
            (CKM_ECDSA_SHA256, 4096, MessageType::Raw),
            (CKM_ECDSA_SHA256, 4097, MessageType::Digest),
            (CKM_ECDSA_SHA384, 100, MessageType::Digest),
        ] {
            let request = request_for(&private_key_of(&material), mechanism, &vec![7; len]);
            assert_eq!(request.message.message_type, message_type, "{len} bytes");
            assert_eq!(sign_as_node(&request, &material).unwrap().len(), 64);
        }
    }

    #[test]
    fn no_signature_of_another_key_is_returned() {
        let of_file = KeyMaterial::generate(KeySpec::EccNistEdwards25519).unwrap();
        let of_cluster = KeyMaterial::generate(KeySpec::EccNistEdwards25519).unwrap();
        let private_key = private_key_of(&of_file);
        for _ in 0..2 {
            let request = request_for(&private_key, CKM_EDDSA, b"firmware");
            assert_eq!(sign_as_node(&request, &of_cluster).unwrap_err().code, CKR_FUNCTION_FAILED);
        }
    }
}
