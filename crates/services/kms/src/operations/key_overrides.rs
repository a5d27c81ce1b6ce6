//! Two CreateKey tags, as in LocalStack, that set a key's id and key material. Only in dev mode.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_api::{Error, ErrorCode, kms};
use keystead_crypto::material::KeyMaterial;
use keystead_types::{KeyId, KeySpec, Origin};
use zeroize::Zeroizing;

const ID_TAG: &str = "_custom_id_";
pub(super) const MATERIAL_TAG: &str = "_custom_key_material_";
/// A private key of `RSA_4096` has about 3,200 characters.
const MAX_MATERIAL_CHARS: usize = 4096;

#[derive(Default)]
pub(super) struct KeyOverrides {
    pub(super) id: Option<KeyId>,
    pub(super) material: Option<KeyMaterial>,
}

impl KeyOverrides {
    /// Reads both tags. Removes the key material tag from `tags`, so that it is never stored.
    pub(super) fn take_from_tags(
        tags: &mut BTreeMap<String, String>,
        spec: KeySpec,
        origin: Origin,
        multi_region: bool,
    ) -> Result<Self, Error> {
        // The HSM labels a key with its id. If CreateKey failed because the id is taken, its
        // cleanup would destroy the HSM key of the existing KMS key.
        if origin == Origin::AwsCloudHsm && tags.contains_key(ID_TAG) {
            return Err(tag_error(format!(
                "The tag {ID_TAG} does not work with the origin {origin}."
            )));
        }
        Ok(Self {
            id: tags.get(ID_TAG).map(|text| parse_id(text, multi_region)).transpose()?,
            material: tags
                .remove(MATERIAL_TAG)
                .map(|text| parse_material(&text, spec, origin))
                .transpose()?,
        })
    }
}

/// Selects the value of the key material tag. An RSA key is longer than other tags may be.
pub(super) fn material_tag_value(request: &mut kms::CreateKeyRequest) -> Option<&mut String> {
    let tag = request.tags.iter_mut().find(|tag| tag.tag_key() == MATERIAL_TAG)?;
    tag.tag_value.as_mut().filter(|value| value.len() <= MAX_MATERIAL_CHARS)
}

pub(super) fn already_exists_error(id: KeyId) -> Error {
    Error::new(ErrorCode::AlreadyExistsException, format!("A key with the id {id} exists already."))
}

fn parse_id(text: &str, multi_region: bool) -> Result<KeyId, Error> {
    let id = text.trim().parse::<KeyId>().ok().filter(|id| id.is_multi_region() == multi_region);
    let form = if multi_region { "mrk- and 32 hexadecimal digits" } else { "a UUID" };
    id.ok_or_else(|| {
        tag_error(format!("The tag {ID_TAG} of this key must be {form}, in lower case."))
    })
}

fn parse_material(text: &str, spec: KeySpec, origin: Origin) -> Result<KeyMaterial, Error> {
    if origin != Origin::AwsKms || !KeyMaterial::is_importable(spec) {
        return Err(tag_error(format!(
            "The tag {MATERIAL_TAG} does not work with the spec {spec} and the origin {origin}."
        )));
    }
    let bytes = STANDARD.decode(text.trim()).map(Zeroizing::new);
    let bytes = bytes.map_err(|_| tag_error(format!("The tag {MATERIAL_TAG} is not base64.")))?;
    KeyMaterial::from_fixture(spec, &bytes).map_err(|_| {
        tag_error(format!("The tag {MATERIAL_TAG} is no {spec} key; a private key must be in DER."))
    })
}

fn tag_error(text: String) -> Error {
    Error::new(ErrorCode::TagException, text)
}
