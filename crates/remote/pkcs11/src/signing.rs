//! One signing operation: it turns the host's data into the input of Sign, and checks the result.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::ecdsa_encoding;
use keystead_crypto::prehash::Prehash;
use keystead_pkcs11_file::Key;
use keystead_types::{MessageType, SigningAlgorithm};
use serde_json::{Value, json};

use crate::failure::{Failure, Result, failure, require};
use crate::fork;
use crate::mechanism::{Hash, KeyKind, KeyType, Mechanism, Scheme};

/// Sign takes a message of 1 to so many bytes.
const MAX_MESSAGE_LEN: usize = 4096;
/// The length of SHA-224. A shorter digest, such as one of SHA-1, allows collisions.
const MIN_ECDSA_DIGEST_LEN: usize = 28;
/// The shortest padding of PKCS #1 v1.5.
const MIN_PADDING_LEN: usize = 11;

pub struct Signing {
    key: Arc<Key>,
    key_type: KeyType,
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

/// The input of Sign.
struct SignRequest {
    algorithm: SigningAlgorithm,
    message_type: MessageType,
    message: Vec<u8>,
}

impl Signing {
    pub fn begin(key: Arc<Key>, key_type: KeyType, mechanism: &Mechanism) -> Result<Self> {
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
        Ok(Self { key, key_type, input, start_of_data: Vec::new() })
    }

    pub fn signature_len(&self) -> usize {
        self.key_type.signature_len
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

    /// Returns the signature. `call_sign` gets the key's Region and the input of Sign.
    pub fn finish(self, call_sign: impl FnOnce(&str, Value) -> Result<Value>) -> Result<Vec<u8>> {
        let key = self.key.clone();
        let key_type = self.key_type;
        let signature = self.into_request().and_then(|request| {
            let output = call_sign(key.region(), request.to_json(&key))?;
            request.verified_signature(&key, key_type, &output)
        });
        signature.map_err(|Failure { code, cause }| Failure {
            code,
            cause: cause.map(|cause| format!("key {}: {cause}", key.label())),
        })
    }

    fn into_request(self) -> Result<SignRequest> {
        let data = self.start_of_data;
        let fits = (1..=MAX_MESSAGE_LEN).contains(&data.len());
        let request = match self.input {
            Input::DigestInfo => SignRequest::of_digest_info(&data, self.key_type)?,
            Input::PssDigest(hash) => {
                require!(
                    data.len() == hash.digest_len(),
                    CKR_DATA_LEN_RANGE,
                    "the digest has {} bytes, but the parameter's hash has {}",
                    data.len(),
                    hash.digest_len()
                );
                SignRequest::of_digest(hash.with_pss(), data)
            }
            // `fit_to_curve` chooses the algorithm.
            Input::EcdsaDigest => SignRequest::of_digest(SigningAlgorithm::EcdsaSha256, data),
            Input::Ed25519Message => {
                require!(
                    fits,
                    CKR_DATA_LEN_RANGE,
                    "the cluster signs no empty message with Ed25519"
                );
                SignRequest::of_message(SigningAlgorithm::Ed25519Sha512, data)
            }
            Input::Message { algorithm, may_send_whole: true, .. } if fits => {
                SignRequest::of_message(algorithm, data)
            }
            Input::Message { algorithm, prehash, .. } => {
                let (message_type, message) = prehash.finish().map_err(hashing_failed)?;
                SignRequest { algorithm, message_type, message }
            }
        };
        match self.key_type.kind {
            KeyKind::Ecdsa(hash_of_curve) if request.message_type == MessageType::Digest => {
                SignRequest::fit_to_curve(request.message, hash_of_curve)
            }
            _ => Ok(request),
        }
    }
}

impl Input {
    fn message(algorithm: SigningAlgorithm, may_send_whole: bool) -> Result<Self> {
        let prehash = Prehash::new(algorithm).map_err(hashing_failed)?;
        Ok(Self::Message { algorithm, prehash, may_send_whole })
    }
}

impl SignRequest {
    fn of_message(algorithm: SigningAlgorithm, message: Vec<u8>) -> Self {
        Self { algorithm, message_type: MessageType::Raw, message }
    }

    fn of_digest(algorithm: SigningAlgorithm, digest: Vec<u8>) -> Self {
        Self { algorithm, message_type: MessageType::Digest, message: digest }
    }

    fn of_digest_info(data: &[u8], key_type: KeyType) -> Result<Self> {
        let fits_modulus = data.len() + MIN_PADDING_LEN <= key_type.signature_len;
        require!(fits_modulus, CKR_DATA_LEN_RANGE, "the data is too long for the modulus");
        let request = Hash::ALL.into_iter().find_map(|hash| {
            let digest = data.strip_prefix(hash.digest_info_prefix())?;
            let is_whole = digest.len() == hash.digest_len();
            is_whole.then(|| Self::of_digest(hash.with_pkcs1(), digest.to_vec()))
        });
        request.ok_or_else(|| {
            failure!(
                CKR_DATA_INVALID,
                "CKM_RSA_PKCS signs only a DigestInfo of SHA-256, SHA-384 or SHA-512, and not one of \
                 SHA-1 or other data"
            )
        })
    }

    /// Sign takes only digests as long as those of the curve's own hash. ECDSA reads the leftmost bits
    /// of a digest as a number, so cutting a longer one or padding a shorter one changes nothing.
    fn fit_to_curve(mut digest: Vec<u8>, hash_of_curve: Hash) -> Result<Self> {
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
        Ok(Self::of_digest(hash_of_curve.with_ecdsa(), [padding, digest].concat()))
    }

    fn to_json(&self, key: &Key) -> Value {
        json!({
            "KeyId": key.arn(),
            "SigningAlgorithm": self.algorithm.as_str(),
            "MessageType": self.message_type.as_str(),
            "Message": STANDARD.encode(&self.message),
        })
    }

    /// Vault's transit API can rotate a signing key, and Sign does not tell which version it has used.
    /// So only this check keeps a host from shipping a signature that its certificate does not verify.
    fn verified_signature(&self, key: &Key, key_type: KeyType, output: &Value) -> Result<Vec<u8>> {
        let signature = output["Signature"].as_str().and_then(|text| STANDARD.decode(text).ok());
        let signature = signature.filter(|signature| {
            let _busy = fork::Busy::begin();
            let public_key = key.public_key();
            public_key.verify(self.algorithm, self.message_type, &self.message, signature).is_ok()
        });
        let encoded = signature.and_then(|signature| match key_type.kind {
            KeyKind::Ecdsa(_) => ecdsa_encoding::to_fixed(&signature, key_type.signature_len / 2),
            _ => Some(signature),
        });
        encoded.filter(|signature| signature.len() == key_type.signature_len).ok_or_else(|| {
            failure!(
                CKR_FUNCTION_FAILED,
                "the cluster's signature does not match the public key in the module's file; if the \
                 key was rotated, run `keystead pkcs11 setup` again"
            )
        })
    }
}

fn hashing_failed(error: impl std::error::Error) -> Failure {
    failure!(CKR_FUNCTION_FAILED, "hash the data: {error}")
}

#[cfg(test)]
mod tests {
    use cryptoki_sys::*;
    use keystead_crypto::material::KeyMaterial;
    use keystead_types::KeySpec;

    use super::*;
    use crate::mechanism::Parameter;

    const ARN: &str = "arn:aws:kms:eu-central-1:111122223333:key/1";

    fn begin(material: &KeyMaterial, id: CK_MECHANISM_TYPE) -> Signing {
        let public_key = material.public_key().unwrap();
        let key = Key::new("release", ARN, public_key.spec(), public_key.der()).unwrap();
        let key_type = KeyType::of(public_key.spec()).unwrap();
        Signing::begin(Arc::new(key), key_type, &Mechanism { id, parameter: Parameter::None })
            .unwrap()
    }

    /// Signs as a node does, and returns the signature with the type of the message that was sent.
    fn finish(signing: Signing, material: &KeyMaterial) -> Result<(Vec<u8>, String)> {
        let mut sent_type = String::new();
        let signature = signing.finish(|_, input| {
            let member = |name: &str| input[name].as_str().unwrap();
            sent_type = member("MessageType").to_owned();
            let algorithm = member("SigningAlgorithm").parse().unwrap();
            let message = STANDARD.decode(member("Message")).unwrap();
            let signature = material.sign(algorithm, sent_type.parse().unwrap(), &message).unwrap();
            Ok(json!({ "Signature": STANDARD.encode(signature) }))
        })?;
        Ok((signature, sent_type))
    }

    #[test]
    fn only_a_message_that_sign_takes_is_sent_whole() {
        let material = KeyMaterial::generate(KeySpec::EccNistP256).unwrap();
        for (mechanism, len, expected_type) in [
            (CKM_ECDSA_SHA256, 0, "DIGEST"),
            (CKM_ECDSA_SHA256, 4096, "RAW"),
            (CKM_ECDSA_SHA256, 4097, "DIGEST"),
            (CKM_ECDSA_SHA384, 100, "DIGEST"),
        ] {
            let mut signing = begin(&material, mechanism);
            vec![7; len].chunks(1000).for_each(|part| signing.update(part).unwrap());
            let (signature, sent_type) = finish(signing, &material).unwrap();
            assert_eq!((signature.len(), sent_type.as_str()), (64, expected_type), "{len} bytes");
        }
    }

    #[test]
    fn the_signature_of_a_rotated_key_is_withheld() {
        let first_version = KeyMaterial::generate(KeySpec::EccNistEdwards25519).unwrap();
        let second_version = KeyMaterial::generate(KeySpec::EccNistEdwards25519).unwrap();
        let mut signing = begin(&first_version, CKM_EDDSA);
        signing.update(b"firmware").unwrap();
        assert_eq!(finish(signing, &second_version).unwrap_err().code, CKR_FUNCTION_FAILED);
    }
}
