//! The routes sign and verify.

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms};
use keystead_kms::Input;
use keystead_kms::operations::{sign, verify};
use serde_json::{Value, json};

use crate::batch::ItemOperation;
use crate::call::{Call, KeyName};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::macs::{Hmac, message};
use crate::{key_types, versioned};

pub(crate) struct Sign<'a> {
    keyed: Hmac<'a>,
    algorithm: Option<i32>,
    message_type: Option<i32>,
}

impl<'a> Sign<'a> {
    pub async fn new(
        call: &Call<'_>,
        key: KeyName<'a>,
        hash: Option<&str>,
        fields: &mut Fields,
    ) -> Result<Self, Fault> {
        if !matches!(fields.word("marshaling_algorithm")?.as_deref(), None | Some("asn1")) {
            return Err(Fault::invalid("marshaling_algorithm must be asn1"));
        }
        if !matches!(fields.word("salt_length")?.as_deref(), None | Some("auto" | "hash")) {
            return Err(Fault::invalid("salt_length must be auto or hash"));
        }
        let padding = match fields.word("signature_algorithm")?.as_deref() {
            None | Some("pss") => "PSS",
            Some("pkcs1v15") => "PKCS1_V1_5",
            Some(_) => return Err(Fault::invalid("signature_algorithm must be pss or pkcs1v15")),
        };
        let (is_digest, keyed) =
            (fields.flag("prehashed")? == Some(true), Hmac::new(key, hash, fields)?);
        let kind = call.peek(&keyed.key).await?.map(|key| key_types::type_of(key.spec.as_str()));
        let (name, is_digest) = match kind.unwrap_or_default() {
            // Ed25519 signs the input as it is, as in Vault.
            "ed25519" => ("ED25519_SHA_512".to_owned(), false),
            kind if kind.starts_with("rsa") => {
                (format!("RSASSA_{padding}_{}", keyed.hash), is_digest)
            }
            _ => (format!("ECDSA_{}", keyed.hash), is_digest),
        };
        let message_type = if is_digest { kms::MessageType::Digest } else { kms::MessageType::Raw };
        let algorithm = kms::SigningAlgorithmSpec::from_text(&name).map(Into::into);
        Ok(Self { keyed, algorithm, message_type: Some(message_type.into()) })
    }

    async fn verify(&self, call: &Call<'_>, message: Bytes, signature: Bytes) -> Result<(), Error> {
        let input = kms::VerifyRequest {
            key_id: Some(self.keyed.key.alias_arn.clone()),
            signing_algorithm: self.algorithm,
            message_type: self.message_type,
            message: Some(message),
            signature: Some(signature),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.message);
        call.invoke::<verify::Verify>(input).await.map(drop)
    }
}

impl ItemOperation for Sign<'_> {
    const FAILS_WITH_ITEM: bool = false;

    fn failed(&self, error: String) -> Value {
        json!({ "error": error, "key_version": 0 })
    }

    async fn run(&self, call: &Call<'_>, item: &mut Fields) -> Result<Value, Fault> {
        let input = kms::SignRequest {
            key_id: Some(self.keyed.key.alias_arn.clone()),
            signing_algorithm: self.algorithm,
            message_type: self.message_type,
            message: Some(message(item)?),
            ..Default::default()
        };
        let input = Input::WithAnyLength(input, |input| &mut input.message);
        let output = call.invoke::<sign::Sign>(input).await?;
        Ok(json!({ "signature": versioned::write(1, output.signature()), "key_version": 1 }))
    }
}

pub(crate) struct Verify<'a>(pub Sign<'a>);

impl ItemOperation for Verify<'_> {
    const FAILS_WITH_ITEM: bool = false;

    fn failed(&self, error: String) -> Value {
        json!({ "error": error, "valid": false })
    }

    async fn run(&self, call: &Call<'_>, item: &mut Fields) -> Result<Value, Fault> {
        let message = message(item)?;
        let result = match (versioned::read(item, "signature")?, versioned::read(item, "hmac")?) {
            (Some(signature), None) => self.0.verify(call, message, signature).await,
            (None, Some(mac)) => self.0.keyed.verify(call, message, mac).await,
            _ => return Err(Fault::invalid("provide either signature or hmac")),
        };
        let mismatches =
            [ErrorCode::KMSInvalidSignatureException, ErrorCode::KMSInvalidMacException];
        match result {
            Err(error) if !mismatches.contains(&error.code()) => Err(error.into()),
            result => Ok(json!({ "valid": result.is_ok() })),
        }
    }
}
