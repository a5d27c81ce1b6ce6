//! Splits a managed object into its secret and its frame, and joins them again.
//!
//! The frame is the object's structure with an empty value in place of the secret. Only the secret is
//! encrypted under the KMS key.

use keystead_crypto::digest::sha256;
use keystead_crypto::rsa_encoding;
use keystead_kmip_wire::codes::{ObjectType, Reason, algorithm, key_format};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value, decode_all, encode_all};
use keystead_state_machine::{KMIP_CERTIFICATES_VERSION, View};

use crate::attributes::{Attribute, Attributes};
use crate::fault::Fault;
use crate::fields::{Fields, wrong_type};

const SHA_256: u32 = 6;
const PASSWORD: u32 = 1;
/// The digest of a shorter secret could be searched for.
const MIN_DIGESTED_BYTES: usize = 16;
const MAX_FRAME_BYTES: usize = 2048;

#[derive(Clone)]
pub(crate) struct Frame {
    pub object_type: ObjectType,
    value: Value,
}

pub(crate) fn tag_of(object_type: ObjectType) -> u32 {
    match object_type {
        ObjectType::Certificate => tags::CERTIFICATE,
        ObjectType::SymmetricKey => tags::SYMMETRIC_KEY,
        ObjectType::PublicKey => tags::PUBLIC_KEY,
        ObjectType::PrivateKey => tags::PRIVATE_KEY,
        ObjectType::SecretData => tags::SECRET_DATA,
        ObjectType::OpaqueObject => tags::OPAQUE_OBJECT,
    }
}

/// Returns the tags of the type and of the value, for an object that has no Key Block.
fn plain_fields(object_type: ObjectType) -> Option<(u32, u32)> {
    match object_type {
        ObjectType::Certificate => Some((tags::CERTIFICATE_TYPE, tags::CERTIFICATE_VALUE)),
        ObjectType::OpaqueObject => Some((tags::OPAQUE_DATA_TYPE, tags::OPAQUE_DATA_VALUE)),
        _ => None,
    }
}

/// Whether every member can read such an object.
pub(crate) fn can_store(object_type: ObjectType, view: &View) -> bool {
    object_type != ObjectType::Certificate || view.cluster_version() >= KMIP_CERTIFICATES_VERSION
}

impl Frame {
    /// Returns the frame of a key that Keystead generates.
    pub fn of_new_key(object_type: ObjectType, format: u32, (algorithm, bits): (u32, i32)) -> Self {
        let block = [
            Item::enumeration(tags::KEY_FORMAT_TYPE, format),
            Item::structure(tags::KEY_VALUE, [Item::bytes(tags::KEY_MATERIAL, [])]),
            Item::enumeration(tags::CRYPTOGRAPHIC_ALGORITHM, algorithm),
            Item::integer(tags::CRYPTOGRAPHIC_LENGTH, bits),
        ];
        Self { object_type, value: Value::Structure(vec![Item::structure(tags::KEY_BLOCK, block)]) }
    }

    pub fn from_stored(item: Item) -> Option<Self> {
        let object_type = ObjectType::ALL.iter().copied().find(|one| tag_of(*one) == item.tag)?;
        Some(Self { object_type, value: item.value })
    }

    pub fn to_stored(&self) -> Item {
        Item::new(tag_of(self.object_type), self.value.clone())
    }

    /// Takes Object Type and the managed object out of a payload. Returns the frame and the secret.
    pub fn split(payload: &mut Fields) -> Result<(Self, Vec<u8>), Fault> {
        let object_type = payload.required(tags::OBJECT_TYPE, Fields::enumeration)?;
        let object_type = ObjectType::from_code(object_type).ok_or_else(|| {
            Fault::unsupported(
                "Keystead stores symmetric, public and private keys, secret data, certificates and opaque objects.",
            )
        })?;
        let value = payload.required(tag_of(object_type), Fields::take)?;
        let mut frame = Self { object_type, value };
        frame.check_fields()?;
        let secret =
            match frame.place_of_secret().ok_or_else(|| Fault::missing(tags::KEY_MATERIAL))? {
                Value::Bytes(bytes) => std::mem::take(bytes),
                Value::Structure(items) => encode_all(&std::mem::take(items)),
                _ => return Err(wrong_type(tags::KEY_MATERIAL)),
            };
        if frame.to_stored().encode().len() > MAX_FRAME_BYTES {
            return Err(Fault::invalid("Key Wrapping Data has more than 2 KiB."));
        }
        Ok((frame, secret))
    }

    /// Fails if a member could not read this object. Its Locate would then fail for all objects.
    pub fn check_cluster_version(&self, view: &View) -> Result<(), Fault> {
        if can_store(self.object_type, view) {
            return Ok(());
        }
        Err(Fault::unsupported(format!(
            "Certificates need cluster version {KMIP_CERTIFICATES_VERSION}. Upgrade all members first."
        )))
    }

    /// The frame is stored without the KMS key, so it must have no place for a second secret.
    fn check_fields(&self) -> Result<(), Fault> {
        let mut object = Fields::of(self.to_stored())?;
        if let Some((type_tag, value_tag)) = plain_fields(self.object_type) {
            object.required(type_tag, Fields::enumeration)?;
            object.required(value_tag, Fields::bytes)?;
            return object.finish();
        }
        if self.object_type == ObjectType::SecretData {
            object.required(tags::SECRET_DATA_TYPE, Fields::enumeration)?;
        }
        let mut block = object.required(tags::KEY_BLOCK, Fields::structure)?;
        block.required(tags::KEY_FORMAT_TYPE, Fields::enumeration)?;
        block.enumeration(tags::KEY_COMPRESSION_TYPE)?;
        block.enumeration(tags::CRYPTOGRAPHIC_ALGORITHM)?;
        block.integer(tags::CRYPTOGRAPHIC_LENGTH)?;
        block.structure(tags::KEY_WRAPPING_DATA)?;
        match block.take(tags::KEY_VALUE)? {
            None => {
                return Err(Fault::unsupported("Keystead stores no object without a Key Value."));
            }
            // This is a wrapped key.
            Some(Value::Bytes(_)) => {}
            Some(value) => {
                let mut value = Fields::of(Item::new(tags::KEY_VALUE, value))?;
                value.required(tags::KEY_MATERIAL, Fields::take)?;
                value.finish()?;
            }
        }
        block.finish().and(object.finish())
    }

    fn place_of_secret(&mut self) -> Option<&mut Value> {
        if let Some((_, value_tag)) = plain_fields(self.object_type) {
            return self.value.child_mut(value_tag);
        }
        match self.value.child_mut(tags::KEY_BLOCK)?.child_mut(tags::KEY_VALUE)? {
            wrapped @ Value::Bytes(_) => Some(wrapped),
            value => value.child_mut(tags::KEY_MATERIAL),
        }
    }

    fn in_block(&self, tag: u32) -> Option<&Value> {
        self.value.child(tags::KEY_BLOCK)?.child(tag)
    }

    fn format(&self) -> Option<u32> {
        self.in_block(tags::KEY_FORMAT_TYPE)?.as_enumeration()
    }

    pub fn is_wrapped(&self) -> bool {
        self.in_block(tags::KEY_WRAPPING_DATA).is_some()
    }

    /// Adds the attributes that follow from the object: its algorithm and length, or its type of
    /// certificate, and its digest.
    pub fn describe(&self, secret: &[u8], attributes: &mut Attributes) -> Result<(), Fault> {
        for tag in [tags::CRYPTOGRAPHIC_ALGORITHM, tags::CRYPTOGRAPHIC_LENGTH] {
            if let Some(value) = self.in_block(tag) {
                attributes.add_unless_repeated(Attribute::standard(tag, value.clone()))?;
            }
        }
        if let Some(value) = self.value.child(tags::CERTIFICATE_TYPE) {
            let attribute = Attribute::standard(tags::CERTIFICATE_TYPE, value.clone());
            attributes.add_unless_repeated(attribute)?;
        }
        // Attributes can be read without the KMS key, and the digest of a password would give it away.
        let is_password =
            self.value.child(tags::SECRET_DATA_TYPE) == Some(&Value::Enumeration(PASSWORD));
        if is_password || secret.len() < MIN_DIGESTED_BYTES || self.is_wrapped() {
            return Ok(());
        }
        let digest = match self.key_material(secret)? {
            Value::Bytes(_) => sha256(secret),
            // The encoding of a transparent key adds a header, and padding.
            _ if secret.len() < MIN_DIGESTED_BYTES + 8 => return Ok(()),
            structure => sha256(&Item::new(tags::KEY_MATERIAL, structure).encode()),
        };
        let format = self.format().map(|format| Item::enumeration(tags::KEY_FORMAT_TYPE, format));
        let digest = [
            Item::enumeration(tags::HASHING_ALGORITHM, SHA_256),
            Item::bytes(tags::DIGEST_VALUE, digest),
        ];
        attributes.set(tags::DIGEST, Value::Structure(digest.into_iter().chain(format).collect()));
        Ok(())
    }

    /// Returns the secret as a value of the type that it was registered with.
    fn key_material(&self, secret: &[u8]) -> Result<Value, Fault> {
        match self.clone().place_of_secret() {
            Some(Value::Structure(_)) => {
                decode_all(secret).map(Value::Structure).map_err(|_| Fault::internal())
            }
            _ => Ok(Value::Bytes(secret.to_vec())),
        }
    }

    /// Returns the bytes of a symmetric key or of secret data, unless they are wrapped.
    pub fn raw_key(&self, secret: &[u8]) -> Option<Vec<u8>> {
        let material = self.key_material(secret).ok().filter(|_| !self.is_wrapped())?;
        let is_symmetric =
            matches!(self.object_type, ObjectType::SymmetricKey | ObjectType::SecretData);
        let value = match self.format().filter(|_| is_symmetric)? {
            key_format::RAW | key_format::OPAQUE => &material,
            key_format::TRANSPARENT_SYMMETRIC_KEY => material.child(tags::KEY)?,
            _ => return None,
        };
        if let Value::Bytes(bytes) = value { Some(bytes.clone()) } else { None }
    }

    /// Returns the managed object, in the format that it was stored in or in the one that is `wanted`.
    pub fn join(mut self, secret: &[u8], wanted: Option<u32>) -> Result<Item, Fault> {
        let material = match wanted.filter(|wanted| self.format() != Some(*wanted)) {
            None => self.key_material(secret)?,
            Some(wanted) => {
                let converted = self.convert(secret, wanted).ok_or_else(|| {
                    let text = "Keystead cannot give this object in that Key Format Type.";
                    Fault::new(Reason::KeyFormatTypeNotSupported, text)
                })?;
                let block = self.value.child_mut(tags::KEY_BLOCK);
                let format = block.and_then(|block| block.child_mut(tags::KEY_FORMAT_TYPE));
                *format.ok_or_else(Fault::internal)? = Value::Enumeration(wanted);
                converted
            }
        };
        *self.place_of_secret().ok_or_else(Fault::internal)? = material;
        Ok(Item::new(tag_of(self.object_type), self.value))
    }

    fn convert(&self, secret: &[u8], wanted: u32) -> Option<Value> {
        use ObjectType::{PrivateKey, PublicKey, SymmetricKey};
        use key_format::{OPAQUE, PKCS1, PKCS8, RAW, TRANSPARENT_SYMMETRIC_KEY, X509};
        let is_rsa = self.in_block(tags::CRYPTOGRAPHIC_ALGORITHM)
            == Some(&Value::Enumeration(algorithm::RSA));
        let format = self.format().filter(|_| !self.is_wrapped())?;
        let bytes = match (self.object_type, format, wanted) {
            (_, _, RAW | OPAQUE) => self.raw_key(secret)?,
            (SymmetricKey, _, TRANSPARENT_SYMMETRIC_KEY) => {
                return Some(Value::Structure(vec![Item::bytes(tags::KEY, self.raw_key(secret)?)]));
            }
            (PrivateKey, PKCS1, PKCS8) if is_rsa => rsa_encoding::pkcs8_of_pkcs1(secret).to_vec(),
            (PrivateKey, PKCS8, PKCS1) => rsa_encoding::pkcs1_of_pkcs8(secret)?.to_vec(),
            (PublicKey, PKCS1, X509) if is_rsa => rsa_encoding::spki_of_pkcs1(secret),
            (PublicKey, X509, PKCS1) => rsa_encoding::pkcs1_of_spki(secret)?.to_vec(),
            _ => return None,
        };
        Some(Value::Bytes(bytes))
    }
}

#[cfg(test)]
mod tests;
