//! Ciphertexts, signatures and MACs as text: `vault:vN:` and base64.

use base64_simd::{Base64, STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;

use crate::fault::Fault;
use crate::fields::Field;

const PREFIX: &str = "vault:v";

#[derive(Clone, Copy)]
pub(crate) enum Alphabet {
    Standard,
    Jws,
}

impl Alphabet {
    fn base64(self) -> (&'static Base64, &'static str) {
        match self {
            Self::Standard => (&STANDARD, "base64"),
            Self::Jws => (&URL_SAFE_NO_PAD, "base64url, as marshaling_algorithm=jws needs"),
        }
    }
}

pub(crate) fn write(version: usize, bytes: &[u8]) -> String {
    write_as(Alphabet::Standard, version, bytes)
}

pub(crate) fn write_as(alphabet: Alphabet, version: usize, bytes: &[u8]) -> String {
    let mut text = format!("{PREFIX}{version}:");
    alphabet.base64().0.encode_append(bytes, &mut text);
    text
}

pub(crate) struct Versioned {
    /// Release 0.4.0 could write a number that does not fit into 32 bits.
    pub version: u64,
    pub bytes: Bytes,
}

pub(crate) fn read_as(alphabet: Alphabet, field: Field) -> Result<Option<Versioned>, Fault> {
    let (name, (base64, form)) = (field.name(), alphabet.base64());
    let parse = |text: String| {
        let (version, data) = text.trim_end().strip_prefix(PREFIX)?.split_once(':')?;
        let bytes = base64.decode_to_vec(data).ok()?.into();
        Some(Versioned { version: version.parse().ok()?, bytes })
    };
    let invalid = || Fault::invalid(format!("invalid {name}: it is not vault:vN: and {form}"));
    field.word()?.map(|text| parse(text).ok_or_else(invalid)).transpose()
}
