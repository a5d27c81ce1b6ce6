//! The header of a message, without its authentication tag.

use std::collections::BTreeMap;
use std::io::Read;

use crate::error::Error;

pub type EncryptionContext = BTreeMap<String, String>;

/// Each encrypted data key can cost a call to KMS.
pub const MAX_DATA_KEYS: usize = 100;
/// The name of the pair in the encryption context that has the public key of a signed message.
pub(crate) const PUBLIC_KEY_NAME: &str = "aws-crypto-public-key";

const VERSION: u8 = 2;
/// The version and the type with which a message of version 1 begins.
const VERSION_1: [u8; 2] = [1, 0x80];
/// `AES_256_GCM_HKDF_SHA512_COMMIT_KEY`
const UNSIGNED_SUITE: [u8; 2] = [0x04, 0x78];
/// `AES_256_GCM_HKDF_SHA512_COMMIT_KEY_ECDSA_P384`
const SIGNED_SUITE: [u8; 2] = [0x05, 0x78];
/// How messages of these suites, and those of version 1, begin in base64.
const BASE64_STARTS: [&[u8; 3]; 3] = [b"AgR", b"AgV", b"AYA"];
const NOT_FRAMED: u8 = 1;
const FRAMED: u8 = 2;

/// The data key of a message, encrypted under one wrapping key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncryptedDataKey {
    /// `aws-kms` for a KMS key.
    pub provider: String,
    /// The ARN, for a KMS key.
    pub provider_info: Vec<u8>,
    pub ciphertext: Vec<u8>,
}

pub(crate) struct Header {
    pub is_signed: bool,
    pub message_id: [u8; 32],
    pub context: EncryptionContext,
    pub data_keys: Vec<EncryptedDataKey>,
    /// The plaintext bytes in a frame; 0 in a message without frames.
    pub frame_len: u32,
    pub commitment: [u8; 32],
}

/// Whether a file that begins with these bytes looks like a message.
pub fn is_message(start: &[u8]) -> bool {
    matches!(start, [VERSION, high, low, ..] if [UNSIGNED_SUITE, SIGNED_SUITE].contains(&[*high, *low]))
}

pub(crate) fn suite_id(is_signed: bool) -> [u8; 2] {
    if is_signed { SIGNED_SUITE } else { UNSIGNED_SUITE }
}

impl Header {
    pub fn encode(&self) -> Result<Vec<u8>, Error> {
        let mut bytes = [&[VERSION][..], &suite_id(self.is_signed), &self.message_id].concat();
        write_field(&mut bytes, &encode_context(&self.context)?)?;
        write_len(&mut bytes, self.data_keys.len())?;
        for key in &self.data_keys {
            let fields = [key.provider.as_bytes(), &key.provider_info, &key.ciphertext];
            fields.into_iter().try_for_each(|field| write_field(&mut bytes, field))?;
        }
        bytes.push(FRAMED);
        bytes.extend(self.frame_len.to_be_bytes());
        bytes.extend(self.commitment);
        Ok(bytes)
    }

    /// Reads a header. Also returns its bytes, which the tag authenticates.
    pub fn read(input: impl Read) -> Result<(Self, Vec<u8>), Error> {
        let mut fields = FieldReader { input, bytes: Vec::new() };
        let start = fields.array::<3>().map_err(|error| match error {
            Error::Truncated => Error::NotAMessage,
            other => other,
        })?;
        if start.starts_with(&VERSION_1) {
            let text = "the file has version 1 of the AWS Encryption SDK's format, without key \
                        commitment; decrypt it with aws-encryption-cli";
            return Err(Error::Unsupported(text.into()));
        }
        if BASE64_STARTS.contains(&&start) {
            let text = "the file looks like a message in base64; decode it with `base64 --decode`";
            return Err(Error::Unsupported(text.into()));
        }
        if !is_message(&start) {
            return Err(Error::NotAMessage);
        }
        let message_id = fields.array()?;
        let context = decode_context(&fields.field()?)
            .ok_or_else(|| Error::damaged("its encryption context is malformed"))?;
        let data_keys = fields.data_keys()?;
        let ([content_type], frame_len) = (fields.array()?, u32::from_be_bytes(fields.array()?));
        if content_type != if frame_len == 0 { NOT_FRAMED } else { FRAMED } {
            return Err(Error::damaged("its header is malformed"));
        }
        let (is_signed, commitment) = (start.ends_with(&SIGNED_SUITE), fields.array()?);
        Ok((
            Self { is_signed, message_id, context, data_keys, frame_len, commitment },
            fields.bytes,
        ))
    }
}

pub(crate) fn encode_context(context: &EncryptionContext) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    if !context.is_empty() {
        write_len(&mut bytes, context.len())?;
    }
    for (name, value) in context {
        write_field(&mut bytes, name.as_bytes())?;
        write_field(&mut bytes, value.as_bytes())?;
    }
    checked_len(bytes.len())?;
    Ok(bytes)
}

fn decode_context(bytes: &[u8]) -> Option<EncryptionContext> {
    let mut fields = FieldReader { input: bytes, bytes: Vec::new() };
    let count = if bytes.is_empty() { 0 } else { fields.len().ok()? };
    let mut text = || String::from_utf8(fields.field().ok()?).ok();
    let context: EncryptionContext =
        (0..count).map(|_| text().zip(text())).collect::<Option<_>>()?;
    (context.len() == count && fields.input.is_empty()).then_some(context)
}

fn checked_len(len: usize) -> Result<u16, Error> {
    let text = "the encryption context is larger than 65,535 bytes";
    u16::try_from(len).map_err(|_| Error::Unsupported(text.into()))
}

fn write_len(bytes: &mut Vec<u8>, len: usize) -> Result<(), Error> {
    bytes.extend(checked_len(len)?.to_be_bytes());
    Ok(())
}

/// Appends a length of two bytes, and then `field`.
pub(crate) fn write_field(bytes: &mut Vec<u8>, field: &[u8]) -> Result<(), Error> {
    write_len(bytes, field.len())?;
    bytes.extend(field);
    Ok(())
}

/// Reads the fields of a header, and keeps all bytes that it has read.
struct FieldReader<R> {
    input: R,
    bytes: Vec<u8>,
}

impl<R: Read> FieldReader<R> {
    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), Error> {
        self.input.read_exact(buffer).map_err(Error::of_read)?;
        self.bytes.extend(&*buffer);
        Ok(())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        let mut array = [0; N];
        self.fill(&mut array).map(|()| array)
    }

    fn len(&mut self) -> Result<usize, Error> {
        Ok(u16::from_be_bytes(self.array()?).into())
    }

    fn field(&mut self) -> Result<Vec<u8>, Error> {
        let mut field = vec![0; self.len()?];
        self.fill(&mut field).map(|()| field)
    }

    fn data_keys(&mut self) -> Result<Vec<EncryptedDataKey>, Error> {
        let count = self.len()?;
        if !(1..=MAX_DATA_KEYS).contains(&count) {
            let text = format!("the file names {count} keys; 1 to {MAX_DATA_KEYS} are possible");
            return Err(Error::Unsupported(text));
        }
        let mut read_key = || {
            let provider = String::from_utf8_lossy(&self.field()?).into_owned();
            Ok(EncryptedDataKey {
                provider,
                provider_info: self.field()?,
                ciphertext: self.field()?,
            })
        };
        (0..count).map(|_| read_key()).collect()
    }
}
