//! The routes encrypt, decrypt, rewrap and datakey.

use base64_simd::STANDARD;
use keystead_api::{kms, messages};
use keystead_crypto::blob::ParsedBlob;
use keystead_kms::Input;
use keystead_kms::operations::generate_data_key::GenerateDataKey;
use keystead_kms::operations::generate_data_key_without_plaintext::GenerateDataKeyWithoutPlaintext;
use keystead_kms::operations::{decrypt, encrypt, re_encrypt};
use serde_json::{Value, json};

use crate::batch::ItemOperation;
use crate::binding::{Binding, NEVER_CONVERGENT};
use crate::call::{Call, KeyName, Output};
use crate::ciphertext::Ciphertext;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::versioned;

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
            encryption_context: Binding::read(item)?.encryption_context(),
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
        let binding = Binding::read(item)?;
        let ciphertext = Ciphertext::read(call, &self.0, item, binding).await?;
        let input = kms::DecryptRequest {
            key_id: Some(self.0.alias_arn.clone()),
            ciphertext_blob: Some(ciphertext.bytes.clone()),
            encryption_context: ciphertext.encryption_context(),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.ciphertext_blob);
        let output = ciphertext.invoke::<decrypt::Decrypt>(call, input).await?;
        Ok(json!({ "plaintext": STANDARD.encode_to_string(output.plaintext()) }))
    }
}

pub(crate) struct Rewrap<'a>(pub Encrypt<'a>);

impl ItemOperation for Rewrap<'_> {
    const FAILS_WITH_ITEM: bool = false;

    async fn run(&self, call: &Call<'_>, item: &mut Fields) -> Result<Value, Fault> {
        let (key_id, binding) = (Some(self.0.key.alias_arn.clone()), Binding::read(item)?);
        let ciphertext = Ciphertext::read(call, &self.0.key, item, binding.clone()).await?;
        let version = item.number("key_version")?.or(self.0.version);
        let input = kms::ReEncryptRequest {
            source_key_id: key_id.clone(),
            destination_key_id: key_id,
            ciphertext_blob: Some(ciphertext.bytes.clone()),
            source_encryption_context: ciphertext.encryption_context(),
            destination_encryption_context: binding.encryption_context(),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.ciphertext_blob);
        let output = ciphertext.invoke::<re_encrypt::ReEncrypt>(call, input).await?;
        describe(call, output.ciphertext_blob(), version)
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
    let (key_id, encryption_context) =
        (Some(key.alias_arn), Binding::read(fields)?.encryption_context());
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

/// The version of a ciphertext is that of its key material.
fn describe(call: &Call<'_>, blob: &[u8], asked: Option<u32>) -> Result<Value, Fault> {
    let version = ParsedBlob::parse(blob).ok().and_then(|blob| {
        let (view, prefix) = (call.services.region.view(), blob.material_id_prefix());
        let mut versions = versioned::of_key(view.key(&blob.key_id())?);
        versions.find(|(_, it)| it.id.bytes().starts_with(prefix)).map(|(version, _)| version)
    });
    let version = version.ok_or_else(messages::internal)?;
    versioned::require_latest(asked, version)?;
    Ok(json!({ "ciphertext": versioned::write(version, blob), "key_version": version }))
}
