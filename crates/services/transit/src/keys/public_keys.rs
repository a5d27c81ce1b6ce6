//! The public keys of a signing key, and the route `export/public-key`.

use std::collections::BTreeMap;

use base64_simd::STANDARD;
use keystead_api::kms;
use keystead_crypto::public_key::SaltLength;
use keystead_kms::operations::get_public_key::{self, GetPublicKey};
use keystead_state_machine::Key;
use keystead_types::{KeySpec, KeyUsage};
use serde_json::json;

use super::lookup::{arn_of, find_to_read};
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::fields::Field;
use crate::key_types::type_of;

const ED25519_KEY_BYTES: usize = 32;

#[derive(Clone, Copy)]
pub(crate) enum Format {
    /// PEM, or for Ed25519 the bare key in base64.
    OfVault,
    /// A SubjectPublicKeyInfo in base64.
    Der,
    Pem,
    /// The bare key in base64, which only Ed25519 has.
    Raw,
}

impl Format {
    pub fn read(field: Field) -> Result<Self, Fault> {
        match field.word()?.as_deref() {
            // Release 0.5.0 took these two words for an absent parameter.
            None | Some("0" | "false") => Ok(Self::OfVault),
            Some("der") => Ok(Self::Der),
            Some("pem") => Ok(Self::Pem),
            Some("raw") => Ok(Self::Raw),
            Some(_) => Err(Fault::invalid("the format of a public key must be der, pem or raw")),
        }
    }
}

/// The public key of each version that verifies.
pub(super) type PublicKeys = BTreeMap<usize, String>;

/// Returns nothing for a key that does not sign.
pub(super) async fn of(
    call: &Call<'_>,
    name: &KeyName<'_>,
    key: &Key,
) -> Result<PublicKeys, Fault> {
    in_format(call, name, key, Format::OfVault).await
}

async fn in_format(
    call: &Call<'_>,
    name: &KeyName<'_>,
    key: &Key,
    format: Format,
) -> Result<PublicKeys, Fault> {
    if key.usage != KeyUsage::SignVerify {
        return Ok(PublicKeys::new());
    }
    let input =
        kms::GetPublicKeyRequest { key_id: Some(name.alias_arn.clone()), ..Default::default() };
    let latest = (None, SaltLength::Hash);
    let (allowed, _) = call.invoke_with_version::<GetPublicKey>(input, latest, None).await?;
    if allowed.key_id != arn_of(call, key) {
        return Err(Fault::new(503, "the name has just moved to another key; try again"));
    }
    let all = get_public_key::of_versions(call.services.region, key).await?;
    Ok(all.into_iter().map(|(version, der)| (version, to_text(key.spec, &der, format))).collect())
}

fn to_text(spec: KeySpec, der: &[u8], format: Format) -> String {
    match format {
        Format::Der => STANDARD.encode_to_string(der),
        Format::OfVault | Format::Raw if spec == KeySpec::EccNistEdwards25519 => {
            STANDARD.encode_to_string(&der[der.len().saturating_sub(ED25519_KEY_BYTES)..])
        }
        _ => to_pem(der),
    }
}

fn to_pem(der: &[u8]) -> String {
    let lines =
        String::from_iter(der.chunks(48).map(|line| STANDARD.encode_to_string(line) + "\n"));
    format!("-----BEGIN PUBLIC KEY-----\n{lines}-----END PUBLIC KEY-----\n")
}

/// `version` is a number, `latest`, or absent for all versions.
pub(crate) async fn export(
    call: &Call<'_>,
    name: KeyName<'_>,
    version: Option<&str>,
    format: Format,
) -> Result<Output, Fault> {
    let key = find_to_read(call, &name).await?;
    if key.usage != KeyUsage::SignVerify {
        return Err(Fault::invalid("only a signing key has a public key"));
    }
    if matches!(format, Format::Raw) && key.spec != KeySpec::EccNistEdwards25519 {
        return Err(Fault::invalid("only an Ed25519 key has the format raw; use der or pem"));
    }
    let mut keys = in_format(call, &name, &key, format).await?;
    if let Some(version) = version {
        let number = match version {
            "latest" => key.latest_version().map(|(number, _)| number),
            number => number.trim_start_matches('v').parse().ok(),
        };
        keys.retain(|own, _| Some(*own) == number);
        if keys.is_empty() {
            return Err(Fault::invalid(
                "version does not exist, or is below min_decryption_version",
            ));
        }
    }
    Ok(json!({ "name": name.name, "type": type_of(key.spec.as_str()), "keys": keys }).into())
}
