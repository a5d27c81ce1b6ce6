//! Vault's options for signatures, and the parameters of Sign and Verify that stand for them.

use bytes::Bytes;
use keystead_api::kms;
use keystead_crypto::digest::NamedHash;
use keystead_crypto::public_key::SaltLength;

use crate::fault::Fault;
use crate::fields::{Field, Fields, belongs_in_body};
use crate::key_types::Sha2;
use crate::macs::{Hmac, differs_from_batch};
use crate::parameters;
use crate::versioned::Alphabet;

/// Vault Enterprise takes `prehashed` for Ed25519ph, and other servers ignore it.
const PREHASHED_ED25519: &str = "prehashed has no effect with Ed25519: the key has signed the input as it is, without Ed25519ph";
const PSS: &str = "PSS";

/// The options that a request or an item has.
pub(crate) struct Options {
    /// The padding for RSA, as in the names of AWS's algorithms.
    padding: Option<&'static str>,
    is_prehashed: Option<bool>,
    is_jws: Option<bool>,
    salt: Option<SaltLength>,
}

impl Options {
    pub fn read(given: parameters::SigningOptions) -> Result<Self, Fault> {
        given.signature_context.refuse("the signature would be valid for every context")?;
        let is_jws = match given.marshaling_algorithm.word()?.as_deref() {
            None => None,
            Some(name @ ("asn1" | "jws")) => Some(name == "jws"),
            Some(_) => return Err(Fault::invalid("marshaling_algorithm must be asn1 or jws")),
        };
        let padding = match given.signature_algorithm.word()?.as_deref() {
            None => None,
            Some("pss") => Some(PSS),
            Some("pkcs1v15") => Some("PKCS1_V1_5"),
            Some(_) => return Err(Fault::invalid("signature_algorithm must be pss or pkcs1v15")),
        };
        let (is_prehashed, salt) = (given.prehashed.flag()?, read_salt(given.salt_length)?);
        Ok(Self { padding, is_prehashed, is_jws, salt })
    }

    /// Fails if this item contradicts its batch in an option that applies to every signature.
    pub fn check_in_batch(&self, batch: &Self) -> Result<(), Fault> {
        if self.is_jws.is_some_and(|own| own != batch.is_jws.unwrap_or_default()) {
            return Err(differs_from_batch("marshaling_algorithm"));
        }
        Ok(())
    }

    pub fn alphabet(&self) -> Alphabet {
        if self.is_jws == Some(true) { Alphabet::Jws } else { Alphabet::Standard }
    }

    pub fn salt(&self) -> SaltLength {
        self.salt.unwrap_or(SaltLength::Any)
    }

    fn is_prehashed(&self) -> bool {
        self.is_prehashed == Some(true)
    }

    fn padding(&self) -> &'static str {
        self.padding.unwrap_or(PSS)
    }
}

/// The two numbers below 1 are Go's names for the two words.
fn read_salt(field: Field) -> Result<Option<SaltLength>, Fault> {
    let parse = |text: String| match text.to_ascii_lowercase().as_str() {
        "auto" | "0" => Ok(SaltLength::Any),
        "hash" | "-1" => Ok(SaltLength::Hash),
        number => number.parse().map(SaltLength::Bytes),
    };
    let salt = field.or_from_query().word()?.map(parse).transpose();
    salt.map_err(|_| Fault::invalid("salt_length must be auto, hash or a number of bytes"))
}

/// The names of the options that a request has in its query, where they have no effect. Each is
/// refused only where it would apply.
pub(crate) struct MisplacedOptions {
    pub hash: Option<&'static str>,
    pub marshaling: Option<&'static str>,
    prehashed: Option<&'static str>,
    padding: Option<&'static str>,
}

impl MisplacedOptions {
    pub fn take(
        fields: &mut Fields,
        hashing: &mut parameters::HashOptions,
        signing: &mut parameters::SigningOptions,
    ) -> Self {
        let older_name = fields.ignore_in_query(&mut hashing.algorithm);
        Self {
            hash: fields.ignore_in_query(&mut hashing.hash_algorithm).or(older_name),
            marshaling: fields.ignore_in_query(&mut signing.marshaling_algorithm),
            prehashed: fields.ignore_in_query(&mut signing.prehashed),
            padding: fields.ignore_in_query(&mut signing.signature_algorithm),
        }
    }

    /// Returns the refusal that depends on the type of the key for a signature.
    pub fn refusal(&self, scheme: &Scheme<'_>) -> Option<Fault> {
        let of_digest = self.hash.or(self.prehashed).filter(|_| !scheme.is_ed25519());
        of_digest.or(self.padding.filter(|_| scheme.is_rsa())).map(belongs_in_body)
    }
}

/// The options of a request, with the type of its key.
pub(crate) struct Scheme<'a> {
    /// `None` if there is no such key.
    pub key_type: Option<&'static str>,
    pub hash: Sha2,
    pub options: &'a Options,
}

impl Scheme<'_> {
    pub fn algorithm(&self) -> Option<i32> {
        let name = match self.key_type {
            Some("ed25519") => "ED25519_SHA_512".to_owned(),
            // `refusal` refuses a hash function that AWS does not have for RSA.
            _ if self.is_rsa() => {
                format!("RSASSA_{}_SHA_{}", self.options.padding(), self.hash.bits.max(256))
            }
            _ => format!("ECDSA_SHA_{}", self.curve().map_or(256, |(bits, _)| bits)),
        };
        kms::SigningAlgorithmSpec::from_text(&name).map(Into::into)
    }

    /// AWS has one hash function for each curve, and Vault has all. ECDSA signs the leftmost bits of
    /// a digest as a number, so a digest that is cut, or padded with zeros, gives the same signature.
    pub fn input(&self, message: Bytes) -> (kms::MessageType, Bytes) {
        let is_prehashed = self.options.is_prehashed() && !self.is_ed25519();
        let of_curve = self.curve().map(|(bits, _)| bits).filter(|bits| *bits != self.hash.bits);
        let (Some(bits), Some(function)) = (of_curve, NamedHash::find(self.hash.name)) else {
            let kind = if is_prehashed { kms::MessageType::Digest } else { kms::MessageType::Raw };
            return (kind, message);
        };
        let digest = match is_prehashed {
            // KMS refuses it, unless it has the length that the curve needs.
            true if message.len() != self.hash.bits / 8 => {
                return (kms::MessageType::Digest, message);
            }
            true => message.to_vec(),
            false => function.digest(&message),
        };
        let kept = &digest[..digest.len().min(bits / 8)];
        (kms::MessageType::Digest, [&vec![0; bits / 8 - kept.len()], kept].concat().into())
    }

    /// Returns the length of r and of s, if the signature is one of ECDSA in the form of JWS.
    pub fn fixed_number_len(&self) -> Option<usize> {
        self.curve().filter(|_| self.options.is_jws == Some(true)).map(|(_, len)| len)
    }

    pub fn refusal(&self, item: &Options, has_other_hash: bool) -> Option<Fault> {
        let has_other_padding = item.padding.is_some_and(|own| own != self.options.padding());
        let has_other_salt = item.salt.is_some_and(|own| own != self.options.salt());
        let has_other_form =
            item.is_prehashed.is_some_and(|own| own != self.options.is_prehashed());
        match self.key_type? {
            "ed25519" => None,
            _ if has_other_form => Some(differs_from_batch("prehashed")),
            _ if has_other_hash => Some(differs_from_batch(Hmac::OPTIONS)),
            _ if !self.is_rsa() => None,
            _ if self.hash.bits < 256 => Some(Fault::invalid(format!(
                "for RSA, {} must be sha2-256, sha2-384 or sha2-512",
                Hmac::OPTIONS
            ))),
            _ if has_other_padding => Some(differs_from_batch("signature_algorithm")),
            _ => (has_other_salt && self.is_pss()).then(|| differs_from_batch("salt_length")),
        }
    }

    pub fn refusal_to_sign(&self) -> Option<Fault> {
        let SaltLength::Bytes(asked) = self.options.salt() else { return None };
        let len = self.hash.bits / 8;
        (self.is_pss() && usize::from(asked) != len)
            .then(|| Fault::invalid(format!("to sign, salt_length must be auto, hash or {len}")))
    }

    /// The warning reveals the key's type, so only the reply with a new signature may have it.
    pub fn warning(&self, item: &Options) -> Option<&'static str> {
        let is_prehashed = self.options.is_prehashed() || item.is_prehashed();
        (is_prehashed && self.is_ed25519()).then_some(PREHASHED_ED25519)
    }

    fn is_ed25519(&self) -> bool {
        self.key_type == Some("ed25519")
    }

    fn is_rsa(&self) -> bool {
        self.key_type.is_some_and(|kind| kind.starts_with("rsa"))
    }

    fn is_pss(&self) -> bool {
        self.is_rsa() && self.options.padding() == PSS
    }

    /// Returns the bits of the digest that AWS signs on the curve, and the bytes of its order.
    fn curve(&self) -> Option<(usize, usize)> {
        match self.key_type? {
            "ecdsa-p256" | "ECC_SECG_P256K1" => Some((256, 32)),
            "ecdsa-p384" => Some((384, 48)),
            "ecdsa-p521" => Some((512, 66)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prehashed_applies_to_every_key_but_ed25519() {
        let [batch, item] = [true, false].map(|flag| {
            Options::read(Fields::of(json!({ "prehashed": flag })).unwrap().take()).unwrap()
        });
        for (key_type, applies) in [("ed25519", false), ("ecdsa-p256", true), ("rsa-2048", true)] {
            let hash = Sha2::find(None).unwrap();
            let scheme = Scheme { key_type: Some(key_type), hash, options: &batch };
            let (kind, _) = scheme.input(Bytes::from_static(&[7; 32]));
            assert_eq!(kind == kms::MessageType::Digest, applies, "{key_type}");
            assert!(scheme.refusal(&batch, false).is_none(), "{key_type}");
            assert_eq!(scheme.refusal(&item, false).is_some(), applies, "{key_type}");
            assert_eq!(scheme.warning(&item).is_none(), applies, "{key_type}");
        }
    }
}
