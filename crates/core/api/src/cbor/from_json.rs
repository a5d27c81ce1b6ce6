//! Translates a response from JSON to CBOR in one pass. Lists and maps have indefinite lengths.

use std::convert::Infallible;
use std::fmt;

use bytes::Bytes;
use minicbor::{Encode, Encoder};
use serde::Deserializer;
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};

use super::{Schema, TIMESTAMP_TAG};
use crate::shape::Kind;

/// Fails if the text is not JSON, or if a blob in it is not base64.
pub fn from_json(json: &[u8], schema: Schema) -> serde_json::Result<Bytes> {
    let mut cbor = Encoder::new(Vec::with_capacity(json.len()));
    let mut reader = serde_json::Deserializer::from_slice(json);
    Translator { cbor: &mut cbor, schema }.deserialize(&mut reader)?;
    reader.end()?;
    Ok(cbor.into_writer().into())
}

struct Translator<'a> {
    cbor: &'a mut Encoder<Vec<u8>>,
    schema: Schema,
}

impl Translator<'_> {
    fn nested(&mut self, schema: Schema) -> Translator<'_> {
        Translator { cbor: self.cbor, schema }
    }

    fn number<E: de::Error>(self, number: impl Encode<()>) -> Result<(), E> {
        if matches!(self.schema, Schema::Of(Kind::Timestamp)) {
            self.cbor.tag(TIMESTAMP_TAG).map_err(E::custom)?;
        }
        written(self.cbor.encode(number))
    }
}

fn written<T, E: de::Error>(
    result: Result<T, minicbor::encode::Error<Infallible>>,
) -> Result<(), E> {
    result.map(drop).map_err(E::custom)
}

impl<'de> DeserializeSeed<'de> for Translator<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Translator<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        written(self.cbor.null())
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        written(self.cbor.bool(value))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<(), E> {
        self.number(number)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<(), E> {
        self.number(number)
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<(), E> {
        self.number(number)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<(), E> {
        if !self.schema.is_blob() {
            return written(self.cbor.str(text));
        }
        let bytes = base64_simd::STANDARD.decode_to_vec(text).map_err(E::custom)?;
        written(self.cbor.bytes(&bytes))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<(), A::Error> {
        let item = self.schema.of_item();
        written::<_, A::Error>(self.cbor.begin_array())?;
        while list.next_element_seed(self.nested(item))?.is_some() {}
        written(self.cbor.end())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        written::<_, A::Error>(self.cbor.begin_map())?;
        while let Some(name) = map.next_key::<String>()? {
            written::<_, A::Error>(self.cbor.str(&name))?;
            let member = self.schema.of_member(&name);
            map.next_value_seed(self.nested(member))?;
        }
        written(self.cbor.end())
    }
}
