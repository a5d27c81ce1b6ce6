//! Ciphertexts, signatures and MACs as text: `vault:vN:` and base64.

use base64_simd::STANDARD;
use bytes::Bytes;

use crate::fault::Fault;
use crate::fields::Fields;

const PREFIX: &str = "vault:v";

pub(crate) fn write(version: usize, bytes: &[u8]) -> String {
    let mut text = format!("{PREFIX}{version}:");
    STANDARD.encode_append(bytes, &mut text);
    text
}

/// Drops the version: a ciphertext names its key material, and other keys have only one.
pub(crate) fn read(fields: &mut Fields, name: &str) -> Result<Option<Bytes>, Fault> {
    let parse = |text: String| {
        let (version, data) = text.trim_end().strip_prefix(PREFIX)?.split_once(':')?;
        version.parse::<u32>().ok().and(STANDARD.decode_to_vec(data).ok()).map(Bytes::from)
    };
    let invalid = || Fault::invalid(format!("invalid {name}: it is not vault:vN: and base64"));
    fields.word(name)?.map(|text| parse(text).ok_or_else(invalid)).transpose()
}

/// Fails if the request asks for another version than the latest. 0 means the latest.
pub(crate) fn require_latest(asked: Option<u32>, latest: usize) -> Result<(), Fault> {
    match asked.unwrap_or_default() as usize {
        asked if asked == 0 || asked == latest => Ok(()),
        _ => Err(Fault::invalid(format!("key_version must be the latest version, {latest}"))),
    }
}
