//! The Key Wrapping Specification of Get: wraps a key under a stored AES key of the same client.

use keystead_crypto::client_cipher;
use keystead_kmip_wire::codes::{Reason, algorithm};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};

use super::aes_key::{self, Purpose};
use super::call::{Call, id_item};
use crate::attributes::{Attribute, attributes_named, take_attribute_names};
use crate::fault::Fault;
use crate::fields::Fields;

const METHOD_ENCRYPT: u32 = 1;
const NO_ENCODING: u32 = 1;
const TTLV_ENCODING: u32 = 2;
const NO_PADDING: u32 = 1;
/// The values of Block Cipher Mode for RFC 5649 and RFC 3394.
const AES_KEY_WRAP_PADDING: u32 = 12;
const NIST_KEY_WRAP: u32 = 13;

pub(super) struct Wrapping {
    key_id: String,
    parameters: Option<Value>,
    /// These attributes are wrapped together with the key.
    attribute_names: Vec<String>,
    encoding: Option<u32>,
}

impl Wrapping {
    pub fn read(mut fields: Fields) -> Result<Self, Fault> {
        if fields.enumeration(tags::WRAPPING_METHOD)? != Some(METHOD_ENCRYPT) {
            let text = "A Key Wrapping Specification needs the Wrapping Method Encrypt.";
            return Err(Fault::unsupported(text));
        }
        let mut key = fields.required(tags::ENCRYPTION_KEY_INFORMATION, Fields::structure)?;
        let wrapping = Self {
            key_id: key.required(tags::UNIQUE_IDENTIFIER, Fields::text)?,
            parameters: key.take(tags::CRYPTOGRAPHIC_PARAMETERS)?,
            attribute_names: take_attribute_names(&mut fields)?,
            encoding: fields.enumeration(tags::ENCODING_OPTION)?,
        };
        key.finish().and(fields.finish())?;
        match wrapping.encoding {
            Some(NO_ENCODING) if wrapping.has_attributes() => Err(needs_encoding()),
            None | Some(NO_ENCODING | TTLV_ENCODING) => Ok(wrapping),
            Some(_) => Err(Fault::invalid("The Encoding Option is unknown.")),
        }
    }

    pub fn has_attributes(&self) -> bool {
        !self.attribute_names.is_empty()
    }

    /// Wraps the Key Value of a managed object that has these attributes.
    pub async fn apply(
        self,
        call: &Call<'_>,
        managed: &mut Item,
        attributes: &[Attribute],
    ) -> Result<(), Fault> {
        let block = managed.value.child_mut(tags::KEY_BLOCK);
        let block = block.filter(|block| block.child(tags::KEY_WRAPPING_DATA).is_none());
        let Some(Value::Structure(block)) = block else { return Err(not_wrappable()) };
        let key_value = block.iter_mut().find(|field| field.tag == tags::KEY_VALUE);
        let key_value = &mut key_value.ok_or_else(Fault::internal)?.value;
        let plaintext = self.plaintext(key_value, attributes)?;
        let (wrapped, mode) = self.wrap(call, &plaintext).await?;
        *key_value = match self.encoding {
            // PyKMIP, which VAST uses, reads a Key Value only as a structure. It speaks 1.2 or later.
            Some(NO_ENCODING) if call.minor >= 2 => {
                Value::Structure(vec![Item::bytes(tags::KEY_MATERIAL, wrapped)])
            }
            _ => Value::Bytes(wrapped),
        };
        block.push(self.wrapping_data(mode));
        Ok(())
    }

    fn plaintext(&self, key_value: &Value, attributes: &[Attribute]) -> Result<Vec<u8>, Fault> {
        match (self.encoding, key_value.child(tags::KEY_MATERIAL).ok_or_else(not_wrappable)?) {
            (Some(NO_ENCODING), Value::Bytes(bytes)) => Ok(bytes.clone()),
            (Some(NO_ENCODING), _) => Err(needs_encoding()),
            _ => {
                let mut fields = key_value.children().to_vec();
                fields.extend(attributes_named(attributes, &self.attribute_names));
                Ok(Item::structure(tags::KEY_VALUE, fields).encode())
            }
        }
    }

    /// Returns the wrapped bytes and their Block Cipher Mode.
    async fn wrap(&self, call: &Call<'_>, plaintext: &[u8]) -> Result<(Vec<u8>, u32), Fault> {
        let fetched = aes_key::fetch(call, &self.key_id, Purpose::WrapKey).await;
        let (object, key) = fetched.map_err(|fault| match fault.reason {
            // The client must not conclude that the key which it wants is gone.
            Reason::ItemNotFound => {
                Fault::new(Reason::IllegalOperation, "The wrapping key does not exist.")
            }
            _ => Fault { message: format!("Wrapping key: {fault}"), ..fault },
        })?;
        let parameters =
            self.parameters.as_ref().or(object.attributes.get(tags::CRYPTOGRAPHIC_PARAMETERS));
        let mode = parameters.map_or(Ok(NIST_KEY_WRAP), mode_of)?;
        let is_padded = mode == AES_KEY_WRAP_PADDING;
        if ![16, 32].contains(&key.len()) {
            return Err(Fault::unsupported("A wrapping key has 128 or 256 bits."));
        }
        let has_whole_blocks = plaintext.len() >= 16 && plaintext.len().is_multiple_of(8);
        if !is_padded && !has_whole_blocks {
            let text = "NISTKeyWrap takes two or more blocks of 8 bytes. Use AESKeyWrapPadding.";
            return Err(Fault::invalid(text));
        }
        let wrapped = client_cipher::wrap_key(&key, plaintext, is_padded);
        Ok((wrapped.map_err(|_| Fault::internal())?, mode))
    }

    /// It names the mode also if the request did not, because PyKMIP fails without parameters.
    fn wrapping_data(&self, mode: u32) -> Item {
        let mode = Item::enumeration(tags::BLOCK_CIPHER_MODE, mode);
        let key = [id_item(&self.key_id), Item::structure(tags::CRYPTOGRAPHIC_PARAMETERS, [mode])];
        let mut fields = vec![
            Item::enumeration(tags::WRAPPING_METHOD, METHOD_ENCRYPT),
            Item::structure(tags::ENCRYPTION_KEY_INFORMATION, key),
        ];
        fields.extend(self.encoding.map(|code| Item::enumeration(tags::ENCODING_OPTION, code)));
        Item::structure(tags::KEY_WRAPPING_DATA, fields)
    }
}

fn mode_of(parameters: &Value) -> Result<u32, Fault> {
    let mut fields = Fields::of(Item::new(tags::CRYPTOGRAPHIC_PARAMETERS, parameters.clone()))?;
    aes_key::ignore_other_parameters(&mut fields);
    let cipher = fields.enumeration(tags::CRYPTOGRAPHIC_ALGORITHM)?.unwrap_or(algorithm::AES);
    let mode = fields.enumeration(tags::BLOCK_CIPHER_MODE)?.unwrap_or(NIST_KEY_WRAP);
    match (cipher, mode, fields.enumeration(tags::PADDING_METHOD)?.unwrap_or(NO_PADDING)) {
        (algorithm::AES, NIST_KEY_WRAP | AES_KEY_WRAP_PADDING, NO_PADDING) => {
            fields.finish().map(|()| mode)
        }
        _ => Err(Fault::unsupported(
            "Keystead wraps with NISTKeyWrap or AESKeyWrapPadding, and no Padding Method.",
        )),
    }
}

fn needs_encoding() -> Fault {
    let text = "Attributes and transparent keys can only be wrapped with TTLV Encoding.";
    Fault::new(Reason::EncodingOptionError, text)
}

fn not_wrappable() -> Fault {
    let text =
        "A certificate, an opaque object, or a key that was registered wrapped, cannot be wrapped.";
    Fault::new(Reason::IllegalOperation, text)
}
