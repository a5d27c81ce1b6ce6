//! ListKeyRotations: lists the rotations and key materials of a key, oldest first.

use keystead_api::{Error, kms, messages};
use keystead_policy::action;
use keystead_region::{convert, paging};
use keystead_state_machine::{Key, Material, MaterialState};
use keystead_types::{MaterialId, Origin};

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, rotation_checks};

pub struct ListKeyRotations;

impl Operation for ListKeyRotations {
    type Input = kms::ListKeyRotationsRequest;
    type Output = kms::ListKeyRotationsResponse;

    const NAME: &'static str = "ListKeyRotations";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:ListKeyRotations"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let include = input.include_key_material.map(|_| input.include_key_material().as_text());
        let list = call.paginator(Self::NAME, &[Some(&key.id.to_string()), include]);
        let start = page_start(key, list.decode_marker(input.marker.as_deref())?)?;
        // A key that cannot rotate has an empty list. As AWS documents, only a symmetric key
        // takes `IncludeKeyMaterial`.
        if key.backing_key.is_none() && input.include_key_material.is_some() {
            rotation_checks::check_rotatable(call, Self::NAME)?;
        }
        let all = input.include_key_material() == kms::IncludeKeyMaterial::AllKeyMaterial
            && key.backing_key.is_none();
        let page = list.page(
            paging::page_limit(input.limit, 100, 1000),
            key.materials
                .iter()
                .skip(start)
                .filter(|material| all || is_rotation_complete(material)),
            |material| material.id.to_string(),
            |material| list_entry(key, material),
        )?;
        Ok(kms::ListKeyRotationsResponse {
            rotations: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("includeKeyMaterial", input.include_key_material().as_text())
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}

/// Returns whether the rotation to this material is complete, including on all replicas.
fn is_rotation_complete(material: &Material) -> bool {
    material.rotation.is_some() && material.state != MaterialState::Propagating
}

/// Returns the index of the first key material on the page.
fn page_start(key: &Key, after: Option<MaterialId>) -> Result<usize, Error> {
    let Some(after) = after else { return Ok(0) };
    let at = key.materials.iter().position(|material| material.id == after);
    at.map(|at| at + 1).ok_or_else(messages::invalid_marker)
}

fn list_entry(key: &Key, material: &Material) -> kms::RotationsListEntry {
    let state = match material.state {
        MaterialState::Current => kms::KeyMaterialState::Current,
        MaterialState::NonCurrent => kms::KeyMaterialState::NonCurrent,
        MaterialState::PendingRotation => kms::KeyMaterialState::PendingRotation,
        MaterialState::Propagating if key.origin == Origin::External => {
            kms::KeyMaterialState::PendingMultiRegionImportAndRotation
        }
        // The rotation has started, but this key material is not used for encryption yet.
        MaterialState::Propagating => kms::KeyMaterialState::NonCurrent,
    };
    let kind = |on_demand| match on_demand {
        true => kms::RotationType::OnDemand,
        false => kms::RotationType::Automatic,
    };
    let entry = kms::RotationsListEntry {
        key_id: Some(key.id.to_string()),
        key_material_id: Some(material.id.to_string()),
        key_material_state: Some(state.into()),
        rotation_date: material.rotation.map(|rotation| convert::to_timestamp(rotation.at)),
        rotation_type: material.rotation.map(|rotation| kind(rotation.on_demand).into()),
        ..Default::default()
    };
    if key.origin == Origin::External { with_import_fields(entry, material) } else { entry }
}

/// Adds the fields that only imported key material has.
fn with_import_fields(
    entry: kms::RotationsListEntry,
    material: &Material,
) -> kms::RotationsListEntry {
    use kms::ExpirationModelType::{KeyMaterialDoesNotExpire, KeyMaterialExpires};
    let is_present = material.is_present();
    let import =
        if is_present { kms::ImportState::Imported } else { kms::ImportState::PendingImport };
    let expires = material.expires.filter(|_| is_present);
    let model = if expires.is_some() { KeyMaterialExpires } else { KeyMaterialDoesNotExpire };
    let description = material.description.to_string();
    kms::RotationsListEntry {
        import_state: Some(import.into()),
        expiration_model: is_present.then_some(model.into()),
        valid_to: expires.map(convert::to_timestamp),
        key_material_description: Some(description).filter(|text| !text.is_empty()),
        ..entry
    }
}
