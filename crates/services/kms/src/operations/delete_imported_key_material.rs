//! DeleteImportedKeyMaterial: deletes key material. The same material can be imported again.

use keystead_api::{kms, messages};
use keystead_policy::action;
use keystead_state_machine::proto::{self, Reason};
use keystead_types::{KeySpec, MaterialId};

use super::{Call, Failure, Operation, Outcome, Parameters, Plan, Rules, StateRule, Target};
use crate::propose;

pub struct DeleteImportedKeyMaterial;

impl Operation for DeleteImportedKeyMaterial {
    type Input = kms::DeleteImportedKeyMaterialRequest;
    type Output = kms::DeleteImportedKeyMaterialResponse;

    const NAME: &'static str = "DeleteImportedKeyMaterial";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::new(StateRule::DeleteImportedMaterial);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (
            Self,
            Plan::new([Target::key_id_or_arn(
                input.key_id(),
                action!("kms:DeleteImportedKeyMaterial"),
            )]),
        )
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let named = input.key_material_id.as_deref();
        let arn = call.key_arn(key);
        // Only symmetric keys expose key material ids.
        let is_symmetric = key.spec == KeySpec::SymmetricDefault;
        let not_found = || messages::material_not_found(named.unwrap_or_default(), &arn);
        let material_id = match named {
            Some(id) if is_symmetric => hex::decode(id).map_err(|_| not_found())?,
            Some(_) => return Err(not_found().into()),
            None => Vec::new(),
        };
        let command = proto::DeleteMaterial { key: Some(key.id.into()), material_id };
        let deleted = match propose::submit_allowing_rejection(call, command).await? {
            Outcome::MaterialDeleted(deleted) => deleted,
            Outcome::Rejected(rejected) => {
                return Err(match rejected.reason() {
                    Reason::MaterialNotFound => not_found(),
                    reason => propose::rejection_error(call, reason),
                }
                .into());
            }
            _ => return Err(messages::internal().into()),
        };
        let id = deleted.material_id.try_into().ok().map(MaterialId::new);
        if let Some(id) = id {
            call.region.evict_material(key.id, id);
        }
        Ok(kms::DeleteImportedKeyMaterialResponse {
            key_id: Some(arn.to_string()),
            key_material_id: id.filter(|_| is_symmetric).map(|id| id.to_string()),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id).text("keyMaterialId", &input.key_material_id)
    }
}
