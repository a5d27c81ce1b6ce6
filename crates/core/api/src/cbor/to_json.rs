//! Translates a request from CBOR to JSON. A length that the input claims never reserves memory.

use std::borrow::Cow;

use minicbor::Decoder;
use minicbor::data::Type;

use super::{Schema, TIMESTAMP_TAG};
use crate::json_text::{push_string, push_with_serde};
use crate::shape::Kind;
use crate::{Error, ErrorCode};

const MAX_DEPTH: usize = 32;

/// Stands for a value whose type does not fit its member, although its JSON form would. No member
/// takes this, so the decoder names the member in its error, or ignores an unknown member.
const WRONG_TYPE: &[u8] = b"[[[]]]";

/// Why a body is refused. No variant quotes the body, which may hold a plaintext.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CborError {
    #[error("The request body is not valid CBOR: it ends too early.")]
    Cut,
    #[error("The request body is not valid CBOR of Smithy RPC v2: byte {0}.")]
    Invalid(usize),
    #[error("The request body must be one CBOR map.")]
    NotOneMap,
    #[error("The request body is nested more than {} levels deep.", MAX_DEPTH)]
    TooDeep,
    #[error("The request would be larger than {0} KiB as JSON.")]
    TooLarge(usize),
}

impl From<minicbor::decode::Error> for CborError {
    fn from(error: minicbor::decode::Error) -> Self {
        match error.is_end_of_input() {
            true => Self::Cut,
            false => Self::Invalid(error.position().unwrap_or_default()),
        }
    }
}

impl From<CborError> for Error {
    fn from(error: CborError) -> Self {
        let code = match error {
            CborError::TooLarge(_) => ErrorCode::RequestEntityTooLarge,
            _ => ErrorCode::SerializationException,
        };
        Self::new(code, error.to_string())
    }
}

/// Returns a JSON object of at most `max_kib` KiB. An empty body means `{}`.
pub fn to_json(body: &[u8], schema: Schema, max_kib: usize) -> Result<Vec<u8>, CborError> {
    if body.is_empty() {
        return Ok(b"{}".to_vec());
    }
    let cbor = Decoder::new(body);
    if !matches!(cbor.datatype()?, Type::Map | Type::MapIndef) {
        return Err(CborError::NotOneMap);
    }
    let mut translator = Translator { cbor, json: Vec::with_capacity(512), max_kib };
    translator.value(schema, 0)?;
    match translator.cbor.position() == body.len() {
        true => Ok(translator.json),
        false => Err(CborError::NotOneMap),
    }
}

struct Translator<'a> {
    cbor: Decoder<'a>,
    json: Vec<u8>,
    max_kib: usize,
}

impl<'a> Translator<'a> {
    fn value(&mut self, schema: Schema, depth: usize) -> Result<(), CborError> {
        let (found, start) = (self.cbor.datatype()?, self.json.len());
        match found {
            Type::Map | Type::MapIndef | Type::Array | Type::ArrayIndef if depth == MAX_DEPTH => {
                return Err(CborError::TooDeep);
            }
            Type::Map | Type::MapIndef => self.map(schema, depth + 1)?,
            Type::Array | Type::ArrayIndef => self.list(schema.of_item(), depth + 1)?,
            Type::String | Type::StringIndef => {
                self.text()?;
            }
            Type::Bytes | Type::BytesIndef => self.blob()?,
            Type::Bool => push_with_serde(&mut self.json, &self.cbor.bool()?),
            Type::Null | Type::Undefined => {
                self.take::<1>()?;
                self.json.extend_from_slice(b"null");
            }
            Type::Tag => self.timestamp()?,
            _ => self.number()?,
        }
        if !may_fit(found, schema) {
            self.json.truncate(start);
            self.json.extend_from_slice(WRONG_TYPE);
        }
        self.check_room(0)
    }

    fn map(&mut self, schema: Schema, depth: usize) -> Result<(), CborError> {
        let mut remaining = self.cbor.map()?;
        self.json.push(b'{');
        while self.has_next(&mut remaining)? {
            let name = self.text()?;
            self.json.push(b':');
            self.value(schema.of_member(&name), depth)?;
            self.json.push(b',');
        }
        self.close(b'}');
        Ok(())
    }

    fn list(&mut self, item: Schema, depth: usize) -> Result<(), CborError> {
        let mut remaining = self.cbor.array()?;
        self.json.push(b'[');
        while self.has_next(&mut remaining)? {
            self.value(item, depth)?;
            self.json.push(b',');
        }
        self.close(b']');
        Ok(())
    }

    /// `remaining` is `None` for a collection of indefinite length, which ends with a break.
    fn has_next(&mut self, remaining: &mut Option<u64>) -> Result<bool, CborError> {
        match remaining {
            Some(0) => Ok(false),
            Some(count) => {
                *count -= 1;
                Ok(true)
            }
            None if self.cbor.datatype()? == Type::Break => self.take::<1>().map(|_| false),
            None => Ok(true),
        }
    }

    fn close(&mut self, bracket: u8) {
        self.json.pop_if(|last| *last == b',');
        self.json.push(bracket);
    }

    fn text(&mut self) -> Result<Cow<'a, str>, CborError> {
        let mut text = Cow::Borrowed("");
        for chunk in self.cbor.str_iter()? {
            text += chunk?;
        }
        // A control character takes up to six bytes, so a text can be far longer in JSON.
        let needs_six = |byte: &u8| *byte < b' ' && !b"\x08\t\n\x0c\r".contains(byte);
        self.check_room(text.len() + 5 * text.bytes().filter(needs_six).count())?;
        push_string(&mut self.json, &text);
        Ok(text)
    }

    fn blob(&mut self) -> Result<(), CborError> {
        let mut bytes = Vec::new();
        for chunk in self.cbor.bytes_iter()? {
            bytes.extend_from_slice(chunk?);
        }
        self.check_room(bytes.len() / 3 * 4)?;
        self.json.push(b'"');
        base64_simd::STANDARD.encode_append(bytes, &mut self.json);
        self.json.push(b'"');
        Ok(())
    }

    fn timestamp(&mut self) -> Result<(), CborError> {
        let position = self.cbor.position();
        match self.cbor.tag()? == TIMESTAMP_TAG {
            true => self.number(),
            false => Err(CborError::Invalid(position)),
        }
    }

    fn number(&mut self) -> Result<(), CborError> {
        let number = match self.cbor.datatype()? {
            Type::F16 => {
                let [_, high, low] = self.take::<3>()?;
                from_half_precision(u16::from_be_bytes([high, low]))
            }
            Type::F32 | Type::F64 => self.cbor.f64()?,
            _ => {
                push_with_serde(&mut self.json, &i128::from(self.cbor.int()?));
                return Ok(());
            }
        };
        match number.is_finite() {
            true => push_with_serde(&mut self.json, &number),
            false => self.json.extend_from_slice(WRONG_TYPE),
        }
        Ok(())
    }

    fn take<const N: usize>(&mut self) -> Result<[u8; N], CborError> {
        let position = self.cbor.position();
        let rest = self.cbor.input().get(position..).unwrap_or_default();
        let bytes = *rest.first_chunk::<N>().ok_or(CborError::Cut)?;
        self.cbor.set_position(position + N);
        Ok(bytes)
    }

    fn check_room(&self, bytes: usize) -> Result<(), CborError> {
        match self.json.len() + bytes > self.max_kib * 1024 {
            true => Err(CborError::TooLarge(self.max_kib)),
            false => Ok(()),
        }
    }
}

/// Checks the types that look alike in JSON. The decoder of JSON checks the others.
fn may_fit(found: Type, schema: Schema) -> bool {
    match found {
        Type::String | Type::StringIndef => !schema.is_blob(),
        Type::Bytes | Type::BytesIndef => schema.is_blob(),
        Type::Tag => matches!(schema, Schema::Of(Kind::Timestamp) | Schema::ByName(_)),
        _ => true,
    }
}

/// Converts a 16-bit float of IEEE 754. The infinities become NaN.
fn from_half_precision(bits: u16) -> f64 {
    let (exponent, fraction) = ((bits >> 10) & 0x1f, u64::from(bits & 0x3ff));
    let smallest_steps = match exponent {
        0 => fraction,
        31 => return f64::NAN,
        _ => (fraction + 1024) << (exponent - 1),
    };
    let magnitude = smallest_steps as f64 / f64::from(1_u32 << 24);
    if bits >> 15 == 0 { magnitude } else { -magnitude }
}
