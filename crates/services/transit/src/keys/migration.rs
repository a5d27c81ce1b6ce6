//! The routes by which `keystead migrate` creates a key, and gives it its versions from Vault.
//! A name can move to another key at any time, so the replies before an import have the key's ARN.

use base64_simd::STANDARD;
use bytes::Bytes;
use keystead_api::kms;
use keystead_auth::transit_input::TransitInput;
use keystead_kms::operations::vault_import::{GetParametersForVaultImport, ImportVaultVersions};
use keystead_state_machine::proto::TransitTraits;
use serde_json::json;

use super::creation::NewKey;
use super::lookup::{arn_of, find, find_to_read, stored};
use super::public_keys::PublicKeys;
use super::reading::{describe, description};
use super::settings::rotation_days;
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::parameters;

/// Unlike Vault's route, this has the time of creation of every version, also of a retired one.
pub(crate) async fn read(call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
    let key = find_to_read(call, &name).await?;
    let mut data = description(&name, &key, &PublicKeys::new());
    data["key_arn"] = arn_of(call, &key).into();
    let versions = key.versions();
    data["keys"] =
        versions.map(|(number, it)| (number.to_string(), it.created.seconds())).collect();
    Ok(data.into())
}

/// The id of the copy depends on `original`, which is the caller's name for the key in Vault.
pub(crate) fn read_copy(given: parameters::CreateCopy) -> Result<NewKey, Fault> {
    let original = given.original.word()?.ok_or_else(|| Fault::invalid("missing original"))?;
    let new = read_traits(given.traits)?.map_or_else(|| NewKey::of_type(None, 0, false), Ok)?;
    let mut new = new.rotating_every(rotation_days(given.auto_rotate_period)?)?;
    new.original = Some(original);
    Ok(new)
}

/// Returns `None` without a type: release 0.4.0 sends no traits.
fn read_traits(given: parameters::Traits) -> Result<Option<NewKey>, Fault> {
    let is_derived = given.derived.flag()? == Some(true);
    let is_convergent = given.convergent_encryption.flag()? == Some(true);
    let gives_up = given.give_up_convergence.flag()? == Some(true);
    let Some(kind) = given.r#type.word()? else {
        return if is_derived || is_convergent {
            Err(Fault::invalid("missing type"))
        } else {
            Ok(None)
        };
    };
    if kind == "hmac" || (is_convergent && !is_derived) {
        return Err(Fault::invalid(
            "no key that can move has this type, derived and convergent_encryption",
        ));
    }
    let mut new = NewKey::of_type(Some(&kind), 0, is_derived)?;
    new.traits.is_convergent = is_convergent;
    new.traits.gave_up_convergence = is_convergent && gives_up;
    Ok(Some(new))
}

/// Unlike Vault's route for new keys, this fails if the name is taken.
pub(crate) async fn create(
    call: &Call<'_>,
    name: KeyName<'_>,
    new: NewKey,
) -> Result<Output, Fault> {
    let key = new.create(call, &name).await?;
    let key = key.ok_or_else(|| Fault::invalid("the name is taken by another key"))?;
    Ok(json!({ "key_arn": arn_of(call, &key) }).into())
}

/// Returns a public key that wraps the versions, and its import token.
pub(crate) async fn parameters(call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
    let arn = arn_of(call, &*find(call, &name).await?);
    let input = kms::GetParametersForImportRequest {
        key_id: arn.clone(),
        wrapping_algorithm: Some(kms::AlgorithmSpec::RsaAesKeyWrapSha256.into()),
        wrapping_key_spec: Some(kms::WrappingKeySpec::Rsa3072.into()),
    };
    let output = call.invoke::<GetParametersForVaultImport>(input).await?;
    Ok(Output::from(json!({
        "key_arn": arn,
        "public_key": STANDARD.encode_to_string(output.public_key()),
        "import_token": STANDARD.encode_to_string(output.import_token()),
    })))
}

pub(crate) struct Import {
    token: Bytes,
    versions: Bytes,
    traits: Option<TransitTraits>,
}

impl Import {
    pub fn read(given: parameters::ImportVersions) -> Result<Self, Fault> {
        let missing = |name| Fault::invalid(format!("missing {name}"));
        Ok(Self {
            token: given.import_token.bytes()?.ok_or_else(|| missing("import_token"))?,
            versions: given.wrapped_versions.bytes()?.ok_or_else(|| missing("wrapped_versions"))?,
            traits: read_traits(given.traits)?.filter(NewKey::is_symmetric).map(|new| new.traits),
        })
    }
}

pub(crate) async fn import(
    call: &Call<'_>,
    name: KeyName<'_>,
    Import { token, versions, traits }: Import,
) -> Result<Output, Fault> {
    let key = find(call, &name).await?;
    let input = kms::ImportKeyMaterialRequest {
        key_id: arn_of(call, &key),
        import_token: Some(token),
        encrypted_key_material: Some(versions),
        expiration_model: Some(kms::ExpirationModelType::KeyMaterialDoesNotExpire.into()),
        ..Default::default()
    };
    call.invoke_with::<ImportVaultVersions>(input, TransitInput::Traits(traits)).await?;
    Ok(describe(&name, &*stored(call, &key.id.to_string())?, &PublicKeys::new()))
}
