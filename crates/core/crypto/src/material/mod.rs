//! Key material: the secret bits of a KMS key.

mod binding;
mod operations;
mod pair;

use keystead_types::{KeyId, KeySpec, MaterialId};
use zeroize::Zeroizing;

use crate::error::DecryptError;
use crate::memory::LockedBytes;
use crate::public_key::PublicKey;
use crate::secret::Key32;
use crate::vault::VaultKey;
use crate::{ber, digest, kbkdf};

pub use self::binding::MaterialBinding;
pub use self::pair::DataKeyPair;
pub use crate::error::MaterialError;
pub use crate::key_types::{EcKey, Ed25519Key, HmacKey, MlDsaKey, MlKemKey, RsaKey};

const ID_LABEL: &str = "keystead.v1.material-id";

/// The secret of one version of a key, in locked memory. Also holds the key as parsed by AWS-LC,
/// so that operations do not parse it again.
#[derive(Debug)]
pub enum KeyMaterial {
    /// The 256 bits of a `SYMMETRIC_DEFAULT` key.
    Symmetric(Key32),
    Hmac(HmacKey),
    Rsa(RsaKey),
    /// A private key of a NIST curve or of secp256k1.
    Ec(EcKey),
    Ed25519(Ed25519Key),
    MlDsa(MlDsaKey),
    MlKem(MlKemKey),
    /// An earlier version of a `SYMMETRIC_DEFAULT` key that came from Vault.
    Vault(VaultKey),
}

/// The type tags that begin encoded key material. Never change or reuse a value.
mod kind {
    pub(super) const SYMMETRIC: u8 = 1;
    pub(super) const HMAC: u8 = 2;
    pub(super) const RSA: u8 = 3;
    pub(super) const EC: u8 = 4;
    pub(super) const ED25519: u8 = 5;
    pub(super) const ML_DSA: u8 = 6;
    pub(super) const ML_KEM: u8 = 7;
    pub(super) const VAULT: u8 = 8;
}

impl KeyMaterial {
    /// Generates random key material. RSA takes from tenths of a second to seconds of CPU time.
    pub fn generate(spec: KeySpec) -> Result<Self, MaterialError> {
        match kind_of(spec)? {
            kind::SYMMETRIC => Ok(Self::Symmetric(Key32::generate()?)),
            kind::HMAC => HmacKey::generate(spec).map(Self::Hmac),
            kind::RSA => RsaKey::generate(spec).map(Self::Rsa),
            kind::EC => EcKey::generate(spec).map(Self::Ec),
            kind::ED25519 => Ed25519Key::generate().map(Self::Ed25519),
            kind::ML_DSA => MlDsaKey::generate(spec).map(Self::MlDsa),
            _ => MlKemKey::generate(spec).map(Self::MlKem),
        }
    }

    /// Imports key material in AWS's formats. Only these kinds can be imported:
    /// - symmetric: 32 bytes;
    /// - HMAC: from the hash length up to [`MAX_HMAC_KEY_LEN`](crate::spec::MAX_HMAC_KEY_LEN);
    /// - RSA, Ed25519 and elliptic curves (RFC 5915 with a named curve): PKCS#8, in BER or DER.
    pub fn import(spec: KeySpec, bytes: &[u8]) -> Result<Self, MaterialError> {
        let kind = kind_of(spec)?;
        match kind {
            kind::SYMMETRIC | kind::HMAC => Self::from_secret(spec, kind, bytes),
            kind::RSA => RsaKey::import(spec, &to_der(bytes)?).map(Self::Rsa),
            kind::EC => EcKey::import(spec, &to_der(bytes)?).map(Self::Ec),
            kind::ED25519 => Ed25519Key::import(&to_der(bytes)?).map(Self::Ed25519),
            _ => Err(MaterialError::Unsupported(spec)),
        }
    }

    /// Imports fixed test key material, for development nodes only. Like [`import`](Self::import),
    /// but also accepts what KMS emulators do: secrets of any length, EC keys in SEC 1 format, RSA
    /// keys in PKCS#1 format, and ML-DSA keys in PKCS#8.
    pub fn from_fixture(spec: KeySpec, bytes: &[u8]) -> Result<Self, MaterialError> {
        /// The smallest hash block. HMAC zero-pads keys to a block, so padding here changes no MAC.
        const BLOCK_LEN: usize = 64;
        match kind_of(spec)? {
            _ if bytes.is_empty() => Err(MaterialError::Malformed),
            kind::SYMMETRIC if bytes.len() != 32 => Self::import(spec, &digest::sha256(bytes)),
            kind::HMAC if bytes.len() < BLOCK_LEN => {
                Self::import(spec, &Zeroizing::new([bytes, &[0; BLOCK_LEN]].concat())[..BLOCK_LEN])
            }
            kind::EC => EcKey::from_pkcs8_or_sec1(spec, bytes).map(Self::Ec),
            kind::RSA => Self::import(spec, bytes)
                .or_else(|_| Self::import(spec, &RsaKey::pkcs1_to_pkcs8(bytes)?)),
            kind @ kind::ML_DSA => {
                // The PKCS#8 of these keys ends with their seed.
                let seed = bytes.last_chunk::<32>().ok_or(MaterialError::Malformed)?;
                let key = Self::from_secret(spec, kind, seed)?;
                let is_same = key.pkcs8()?.is_some_and(|encoded| *encoded == bytes);
                if is_same { Ok(key) } else { Err(MaterialError::Malformed) }
            }
            _ => Self::import(spec, bytes),
        }
    }

    pub fn is_importable(spec: KeySpec) -> bool {
        let kind = kind_of(spec);
        matches!(kind, Ok(kind::SYMMETRIC | kind::HMAC | kind::RSA | kind::EC | kind::ED25519))
    }

    /// Encodes the key material for wrapping: one byte for the kind, then the secret (see
    /// `docs/guarantees/cryptography.md`). The result is not encrypted.
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        let secret = self.secret();
        let mut bytes = Zeroizing::new(Vec::with_capacity(1 + secret.len()));
        bytes.push(self.kind());
        bytes.extend_from_slice(secret);
        bytes
    }

    /// Decodes the output of [`encode`](Self::encode), which must be key material of `spec`.
    pub fn decode(spec: KeySpec, bytes: &[u8]) -> Result<Self, DecryptError> {
        let (&kind, secret) = bytes.split_first().ok_or(DecryptError)?;
        let usual_kind = if kind == kind::VAULT { kind::SYMMETRIC } else { kind };
        if kind_of(spec) != Ok(usual_kind) {
            return Err(DecryptError);
        }
        Self::from_secret(spec, kind, secret).map_err(|_| DecryptError)
    }

    pub fn spec(&self) -> KeySpec {
        match self {
            Self::Symmetric(_) | Self::Vault(_) => KeySpec::SymmetricDefault,
            Self::Hmac(key) => key.spec(),
            Self::Rsa(key) => key.public().spec(),
            Self::Ec(key) => key.public().spec(),
            Self::Ed25519(key) => key.public_key().spec(),
            Self::MlDsa(key) => key.public().spec(),
            Self::MlKem(key) => key.public_key().spec(),
        }
    }

    /// Derives the id of this key material for the key `key_id`. The same key and material always
    /// give the same id. The id reveals nothing about the secret.
    ///
    /// # Errors
    /// [`MaterialError::Unsupported`] if the material is not of this spec.
    pub fn id(&self, key_id: &KeyId, spec: KeySpec) -> Result<MaterialId, MaterialError> {
        if self.spec() != spec {
            return Err(MaterialError::Unsupported(spec));
        }
        let flags = [u8::from(key_id.is_multi_region())];
        let context: [&[u8]; 3] = [key_id.bytes(), &flags, &spec.code().to_be_bytes()];
        let mut id = [0; 32];
        match self {
            Self::Symmetric(key) => kbkdf::derive(key.expose(), ID_LABEL, &context, &mut id)?,
            _ => kbkdf::derive(&*self.fingerprint(), ID_LABEL, &context, &mut id)?,
        }
        Ok(MaterialId::new(id))
    }

    /// Returns the secret of a symmetric key, or `None` for other kinds.
    pub fn symmetric_key(&self) -> Option<&Key32> {
        match self {
            Self::Symmetric(key) => Some(key),
            _ => None,
        }
    }

    /// Returns the public key of an asymmetric key, or `None` for other kinds.
    pub fn public_key(&self) -> Option<&PublicKey> {
        match self {
            Self::Symmetric(_) | Self::Hmac(_) | Self::Vault(_) => None,
            Self::Rsa(key) => Some(key.public()),
            Self::Ec(key) => Some(key.public()),
            Self::Ed25519(key) => Some(key.public_key()),
            Self::MlDsa(key) => Some(key.public()),
            Self::MlKem(key) => Some(key.public_key()),
        }
    }

    /// Returns the hash from which the material id is derived. For an asymmetric key it covers the
    /// public key, because a private key has many encodings. Without the hash, HMAC keys that
    /// differ only in trailing zeros would get the same id, because the KDF zero-pads its key.
    fn fingerprint(&self) -> Zeroizing<[u8; 48]> {
        let same = match self.public_key() {
            Some(key) => Zeroizing::new([&[self.kind()], key.der()].concat()),
            None => self.encode(),
        };
        Zeroizing::new(digest::sha384(&same))
    }

    fn from_secret(spec: KeySpec, kind: u8, secret: &[u8]) -> Result<Self, MaterialError> {
        let key32 = || {
            let key = secret.try_into().map_err(|_| MaterialError::Malformed)?;
            Ok::<_, MaterialError>(Key32::from_bytes(key)?)
        };
        match kind {
            kind::SYMMETRIC => key32().map(Self::Symmetric),
            kind::HMAC => HmacKey::from_bytes(spec, secret).map(Self::Hmac),
            kind::RSA => RsaKey::from_stored(spec, secret).map(Self::Rsa),
            kind::EC => EcKey::from_stored(spec, secret).map(Self::Ec),
            kind::ED25519 => Ed25519Key::from_seed(key32()?).map(Self::Ed25519),
            kind::ML_DSA => MlDsaKey::from_seed(spec, key32()?).map(Self::MlDsa),
            kind::VAULT => VaultKey::from_secret(secret).map(Self::Vault),
            _ => {
                let seed = LockedBytes::copy_of(secret)?;
                MlKemKey::from_seed(spec, seed).map(Self::MlKem)
            }
        }
    }

    fn kind(&self) -> u8 {
        match self {
            Self::Symmetric(_) => kind::SYMMETRIC,
            Self::Hmac(_) => kind::HMAC,
            Self::Rsa(_) => kind::RSA,
            Self::Ec(_) => kind::EC,
            Self::Ed25519(_) => kind::ED25519,
            Self::MlDsa(_) => kind::ML_DSA,
            Self::MlKem(_) => kind::ML_KEM,
            Self::Vault(_) => kind::VAULT,
        }
    }

    fn secret(&self) -> &[u8] {
        match self {
            Self::Symmetric(key) => key.expose(),
            Self::Hmac(key) => key.secret(),
            Self::Rsa(key) => key.secret(),
            Self::Ec(key) => key.secret(),
            Self::Ed25519(key) => key.secret(),
            Self::MlDsa(key) => key.secret(),
            Self::MlKem(key) => key.secret(),
            Self::Vault(key) => key.secret(),
        }
    }
}

fn to_der(pkcs8: &[u8]) -> Result<Zeroizing<Vec<u8>>, MaterialError> {
    ber::pkcs8_to_der(pkcs8).ok_or(MaterialError::Malformed)
}

/// Returns the type tag of key material of `spec`.
fn kind_of(spec: KeySpec) -> Result<u8, MaterialError> {
    match spec {
        KeySpec::SymmetricDefault => Ok(kind::SYMMETRIC),
        KeySpec::Hmac224 | KeySpec::Hmac256 | KeySpec::Hmac384 | KeySpec::Hmac512 => Ok(kind::HMAC),
        KeySpec::Rsa2048 | KeySpec::Rsa3072 | KeySpec::Rsa4096 => Ok(kind::RSA),
        KeySpec::EccNistP256
        | KeySpec::EccNistP384
        | KeySpec::EccNistP521
        | KeySpec::EccSecgP256k1 => Ok(kind::EC),
        KeySpec::EccNistEdwards25519 => Ok(kind::ED25519),
        KeySpec::MlDsa44 | KeySpec::MlDsa65 | KeySpec::MlDsa87 => Ok(kind::ML_DSA),
        KeySpec::MlKem512 | KeySpec::MlKem768 | KeySpec::MlKem1024 => Ok(kind::ML_KEM),
        KeySpec::Sm2 => Err(MaterialError::Unsupported(spec)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn material_id_changes_with_the_secret_or_key_id_or_multi_region_flag() {
        let material = |byte| KeyMaterial::Symmetric(Key32::from_bytes(&[byte; 32]).unwrap());
        let id = |material: &KeyMaterial, key: KeyId| {
            material.id(&key, KeySpec::SymmetricDefault).unwrap()
        };
        let (key, other) = (KeyId::new([1; 16], false), KeyId::new([2; 16], false));
        let first = id(&material(7), key);
        assert_eq!(first, id(&material(7), key));
        assert_ne!(first, id(&material(8), key));
        assert_ne!(first, id(&material(7), other));
        assert_ne!(first, id(&material(7), KeyId::new([1; 16], true)));
    }

    #[test]
    fn unsupported_or_mismatched_specs_are_rejected() {
        assert_eq!(
            KeyMaterial::generate(KeySpec::Sm2).unwrap_err(),
            MaterialError::Unsupported(KeySpec::Sm2)
        );
        let material = KeyMaterial::generate(KeySpec::SymmetricDefault).unwrap();
        assert!(material.id(&KeyId::new([1; 16], false), KeySpec::Hmac256).is_err());
        let encoded = material.encode();
        assert!(KeyMaterial::decode(KeySpec::SymmetricDefault, &encoded).is_ok());
        assert!(KeyMaterial::decode(KeySpec::Hmac256, &encoded).is_err());
        assert!(KeyMaterial::decode(KeySpec::SymmetricDefault, &encoded[..32]).is_err());
        assert!(KeyMaterial::decode(KeySpec::SymmetricDefault, &[]).is_err());
    }

    #[test]
    fn debug_redacts_key_material() {
        let material = KeyMaterial::Symmetric(Key32::from_bytes(&[0xab; 32]).unwrap());
        assert_eq!(format!("{material:?}"), "Symmetric(Key32(..))");
    }
}
