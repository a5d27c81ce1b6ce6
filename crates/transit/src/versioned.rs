//! Ciphertexts, signatures and MACs as text: `vault:vN:` and base64.

use base64_simd::STANDARD;
use bytes::Bytes;
use keystead_state::{Key, Material};

use crate::fault::Fault;
use crate::fields::Fields;

const PREFIX: &str = "vault:v";

pub(crate) fn write(version: usize, bytes: &[u8]) -> String {
    let mut text = format!("{PREFIX}{version}:");
    STANDARD.encode_append(bytes, &mut text);
    text
}

/// Drops the version, because keys for signatures and MACs have only one.
pub(crate) fn read(fields: &mut Fields, name: &str) -> Result<Option<Bytes>, Fault> {
    Ok(read_with_version(fields, name)?.map(|(_, bytes)| bytes))
}

pub(crate) fn read_with_version(
    fields: &mut Fields,
    name: &str,
) -> Result<Option<(u32, Bytes)>, Fault> {
    let parse = |text: String| {
        let (version, data) = text.trim_end().strip_prefix(PREFIX)?.split_once(':')?;
        version.parse().ok().zip(STANDARD.decode_to_vec(data).ok().map(Bytes::from))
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

/// Returns the key material of a key with its versions. Those from Vault keep their numbers, and the
/// key's own follow them.
pub(crate) fn of_key(key: &Key) -> impl Iterator<Item = (usize, &Material)> {
    let numbered =
        key.materials.iter().filter_map(|it| Some((it.vault_version?.get() as usize, it)));
    let last = numbered.clone().map(|(number, _)| number).max().unwrap_or_default();
    numbered.chain((last + 1..).zip(key.own_materials()))
}
