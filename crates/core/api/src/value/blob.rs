//! Binary values, which JSON and XML carry as padded base64.

use std::fmt;

use base64::display::Base64Display;
use base64::engine::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::de::{self, Visitor};
use serde::{Deserializer, Serializer};

use super::Value;
use crate::query::Xml;
use crate::shape::ValueShape;
use crate::violations::Violations;

impl Value for Bytes {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        _: &'static ValueShape,
        violations: &mut Violations,
    ) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Base64Visitor { violations })
    }

    fn write<S: Serializer>(&self, _: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(self, &STANDARD))
    }

    fn push_json(&self, _: &ValueShape, json: &mut Vec<u8>) {
        json.push(b'"');
        base64_simd::STANDARD.encode_append(self, json);
        json.push(b'"');
    }

    fn write_xml(&self, _: &ValueShape, xml: &mut Xml) {
        xml.push_escaped(&STANDARD.encode(self));
    }

    fn check(&self, shape: &ValueShape, violations: &mut Violations) {
        violations.check_length(shape, self.len(), None);
    }

    fn fmt_debug(&self, _: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Reads base64, strictly: no white space, no missing padding, no stray bits.
struct Base64Visitor<'a> {
    violations: &'a mut Violations,
}

impl Visitor<'_> for Base64Visitor<'_> {
    type Value = Bytes;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string of base64")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Bytes, E> {
        let bytes = base64_simd::STANDARD
            .decode_to_vec(text)
            .map_err(|_| self.violations.fail_decoding("Invalid base64"))?;
        Ok(bytes.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Earlier releases read with the crate `base64`.
    #[test]
    fn both_libraries_accept_the_same_texts() {
        for (start, length) in
            [0, 64].into_iter().flat_map(|start| (0..=5).map(move |length| (start, length)))
        {
            for number in 0..7_usize.pow(length) {
                let end = (0..length).map(|at| b"ABEQ= -"[number / 7_usize.pow(at) % 7]);
                let text = Vec::from_iter(std::iter::repeat_n(b'/', start).chain(end));
                assert_eq!(
                    base64_simd::STANDARD.decode_to_vec(&text).ok(),
                    STANDARD.decode(&text).ok(),
                    "{text:?}"
                );
            }
        }
    }
}
