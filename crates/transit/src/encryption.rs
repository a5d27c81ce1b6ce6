//! The routes encrypt, decrypt, rewrap and datakey.

use std::collections::BTreeMap;

use base64_simd::STANDARD;
use bytes::Bytes;
use keystead_api::{kms, messages};
use keystead_crypto::blob::ParsedBlob;
use keystead_crypto::digest::sha256;
use keystead_kms::Input;
use keystead_kms::operations::generate_data_key::GenerateDataKey;
use keystead_kms::operations::generate_data_key_without_plaintext::GenerateDataKeyWithoutPlaintext;
use keystead_kms::operations::{decrypt, encrypt, re_encrypt};
use keystead_types::lower_hex;
use serde_json::{Value, json};

use crate::batch::ItemOperation;
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::versioned;

/// Begins the names of the pairs that this module adds to an encryption context.
const RESERVED: &str = "transit:";
/// A longer context is bound by its hash, so that it always fits into an encryption context.
const MAX_CONTEXT_BYTES: usize = 4096;
const NEVER_CONVERGENT: &str = "each ciphertext has a random salt";

pub(crate) struct Encrypt<'a> {
    key: KeyName<'a>,
    version: Option<u32>,
}

impl<'a> Encrypt<'a> {
    pub fn new(key: KeyName<'a>, fields: &mut Fields) -> Result<Self, Fault> {
        fields.refuse(&["convergent_encryption"], NEVER_CONVERGENT)?;
        // Vault creates a missing key with this type.
        fields.take("type");
        Ok(Self { key, version: fields.number("key_version")? })
    }
}

impl ItemOperation for Encrypt<'_> {
    const FAILS_WITH_ITEM: bool = true;

    async fn run(&self, call: &Call<'_>, item: &mut Fields) -> Result<Value, Fault> {
        let missing = || Fault::invalid("missing plaintext to encrypt");
        let version = item.number("key_version")?.or(self.version);
        let input = kms::EncryptRequest {
            key_id: Some(self.key.alias_arn.clone()),
            plaintext: Some(item.bytes("plaintext")?.ok_or_else(missing)?),
            encryption_context: encryption_context(item)?,
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.plaintext);
        describe(call, call.invoke::<encrypt::Encrypt>(input).await?.ciphertext_blob(), version)
    }
}

pub(crate) struct Decrypt<'a>(pub KeyName<'a>);

impl ItemOperation for Decrypt<'_> {
    const FAILS_WITH_ITEM: bool = true;

    fn failed(&self, error: String) -> Value {
        json!({ "error": error, "plaintext": "" })
    }

    async fn run(&self, call: &Call<'_>, item: &mut Fields) -> Result<Value, Fault> {
        let input = kms::DecryptRequest {
            key_id: Some(self.0.alias_arn.clone()),
            ciphertext_blob: Some(ciphertext(item)?),
            encryption_context: encryption_context(item)?,
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.ciphertext_blob);
        let output = call.invoke::<decrypt::Decrypt>(input).await?;
        Ok(json!({ "plaintext": STANDARD.encode_to_string(output.plaintext()) }))
    }
}

pub(crate) struct Rewrap<'a>(pub Encrypt<'a>);

impl ItemOperation for Rewrap<'_> {
    const FAILS_WITH_ITEM: bool = false;

    async fn run(&self, call: &Call<'_>, item: &mut Fields) -> Result<Value, Fault> {
        let (key_id, context) = (Some(self.0.key.alias_arn.clone()), encryption_context(item)?);
        let version = item.number("key_version")?.or(self.0.version);
        let input = kms::ReEncryptRequest {
            source_key_id: key_id.clone(),
            destination_key_id: key_id,
            ciphertext_blob: Some(ciphertext(item)?),
            source_encryption_context: context.clone(),
            destination_encryption_context: context,
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.ciphertext_blob);
        describe(
            call,
            call.invoke::<re_encrypt::ReEncrypt>(input).await?.ciphertext_blob(),
            version,
        )
    }
}

pub(crate) async fn data_key(
    call: &Call<'_>,
    key: KeyName<'_>,
    kind: &str,
    fields: &mut Fields,
) -> Result<Output, Fault> {
    let number_of_bytes = match fields.number("bits")?.unwrap_or(256) {
        bits @ (128 | 256 | 512) => Some(bits as i32 / 8),
        _ => return Err(Fault::invalid("bits must be 128, 256 or 512")),
    };
    let (key_id, encryption_context) = (Some(key.alias_arn), encryption_context(fields)?);
    let version = fields.number("key_version")?;
    match kind {
        "plaintext" => {
            let input = kms::GenerateDataKeyRequest {
                key_id,
                encryption_context,
                number_of_bytes,
                ..Default::default()
            };
            let output = call.invoke::<GenerateDataKey>(input).await?;
            let mut data = describe(call, output.ciphertext_blob(), version)?;
            data["plaintext"] = STANDARD.encode_to_string(output.plaintext()).into();
            Ok(data.into())
        }
        "wrapped" => {
            let input = kms::GenerateDataKeyWithoutPlaintextRequest {
                key_id,
                encryption_context,
                number_of_bytes,
                ..Default::default()
            };
            let output = call.invoke::<GenerateDataKeyWithoutPlaintext>(input).await?;
            Ok(describe(call, output.ciphertext_blob(), version)?.into())
        }
        _ => Err(Fault::invalid("the path must have plaintext or wrapped after datakey")),
    }
}

fn ciphertext(item: &mut Fields) -> Result<Bytes, Fault> {
    versioned::read(item, "ciphertext")?
        .ok_or_else(|| Fault::invalid("missing ciphertext to decrypt"))
}

/// The version of a ciphertext is the position of its key material.
fn describe(call: &Call<'_>, blob: &[u8], asked: Option<u32>) -> Result<Value, Fault> {
    let position = ParsedBlob::parse(blob).ok().and_then(|blob| {
        let (view, prefix) = (call.services.region.view(), blob.material_id_prefix());
        view.key(&blob.key_id())?.materials.iter().position(|it| it.id.bytes().starts_with(prefix))
    });
    let version = position.ok_or_else(messages::internal)? + 1;
    versioned::require_latest(asked, version)?;
    Ok(json!({ "ciphertext": versioned::write(version, blob), "key_version": version }))
}

/// This mapping is permanent: each ciphertext needs it to decrypt.
fn encryption_context(item: &mut Fields) -> Result<BTreeMap<String, String>, Fault> {
    item.refuse(&["nonce"], NEVER_CONVERGENT)?;
    let mut pairs = BTreeMap::new();
    for name in ["context", "associated_data"] {
        let Some(bytes) = item.bytes(name)?.filter(|bytes| !bytes.is_empty()) else { continue };
        match (name == "context").then(|| as_pairs(&bytes)).flatten() {
            Some(given) => pairs = given,
            None => pairs.extend([(format!("{RESERVED}{name}"), lower_hex(&sha256(&bytes)))]),
        }
    }
    Ok(pairs)
}

/// Reads a context that is a JSON object of strings, as Ceph's is.
fn as_pairs(context: &[u8]) -> Option<BTreeMap<String, String>> {
    let context = Some(context).filter(|context| context.len() <= MAX_CONTEXT_BYTES)?;
    let pairs: BTreeMap<String, String> = serde_json::from_slice(context).ok()?;
    let is_reserved = |name: &String| name.to_ascii_lowercase().starts_with(RESERVED);
    (!pairs.is_empty() && !pairs.keys().any(is_reserved)).then_some(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA256_OF_ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    fn mapped(context: &str, data: &str) -> Value {
        let [context, data] = [context, data].map(|text| STANDARD.encode_to_string(text));
        let mut item = Fields::of(json!({ "context": context, "associated_data": data })).unwrap();
        json!(encryption_context(&mut item).unwrap())
    }

    #[test]
    fn contexts_become_the_documented_pairs() {
        assert_eq!(mapped("", ""), json!({}));
        assert_eq!(mapped("abc", ""), json!({ "transit:context": SHA256_OF_ABC }));
        let both = json!({ "a": "b", "transit:associated_data": SHA256_OF_ABC });
        assert_eq!(mapped(r#"{"a": "b"}"#, "abc"), both);
    }

    #[test]
    fn no_context_passes_for_associated_data_or_for_none() {
        assert_ne!(mapped(&mapped("", "abc").to_string(), ""), mapped("", "abc"));
        assert_ne!(mapped("{}", ""), mapped("", ""));
    }
}
