//! The two routes by which `keystead migrate` gives a key its versions from Vault.

use base64_simd::STANDARD;
use keystead_api::kms;
use keystead_kms::operations::vault_import::{GetParametersForVaultImport, ImportVaultVersions};
use serde_json::json;

use super::reading::{arn_of, describe, find, stored};
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::fields::Fields;

/// Returns a public key that wraps the versions, and its import token.
pub(crate) async fn parameters(call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
    let input = kms::GetParametersForImportRequest {
        key_id: arn_of(call, &*find(call, &name).await?),
        wrapping_algorithm: Some(kms::AlgorithmSpec::RsaAesKeyWrapSha256.into()),
        wrapping_key_spec: Some(kms::WrappingKeySpec::Rsa3072.into()),
    };
    let output = call.invoke::<GetParametersForVaultImport>(input).await?;
    Ok(Output::from(json!({
        "public_key": STANDARD.encode_to_string(output.public_key()),
        "import_token": STANDARD.encode_to_string(output.import_token()),
    })))
}

pub(crate) async fn import(
    call: &Call<'_>,
    name: KeyName<'_>,
    fields: &mut Fields,
) -> Result<Output, Fault> {
    let mut required =
        |name| fields.bytes(name)?.ok_or_else(|| Fault::invalid(format!("missing {name}")));
    let (token, versions) = (required("import_token")?, required("wrapped_versions")?);
    let key = find(call, &name).await?;
    let input = kms::ImportKeyMaterialRequest {
        key_id: arn_of(call, &key),
        import_token: Some(token),
        encrypted_key_material: Some(versions),
        expiration_model: Some(kms::ExpirationModelType::KeyMaterialDoesNotExpire.into()),
        ..Default::default()
    };
    call.invoke::<ImportVaultVersions>(input).await?;
    Ok(describe(&name, &*stored(call, &key.id.to_string())?, None))
}
