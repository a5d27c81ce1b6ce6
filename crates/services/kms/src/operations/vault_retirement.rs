//! Retires versions from Vault, and reinstates them. Only the transit API calls these operations.
//! Their input names the key, and the request's context names the versions.

use std::collections::BTreeSet;

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_auth::transit_input::TransitInput;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::vault_import::{ADDING_RULES, adding_plan, record_versions};
use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target};
use crate::propose;

/// Whoever may stop the whole key may also stop some of its versions.
pub struct RetireVaultVersions;

impl Operation for RetireVaultVersions {
    type Input = kms::DisableKeyRequest;
    type Output = kms::DisableKeyResponse;

    const NAME: &'static str = "RetireVaultVersions";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::new(StateRule::NotPendingDeletion);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:DisableKey"))]))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        set_retired(call, true).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}

/// This has the effect of an import, so it needs the same permissions.
pub struct ReinstateVaultVersions;

impl Operation for ReinstateVaultVersions {
    type Input = kms::EnableKeyRequest;
    type Output = kms::EnableKeyResponse;

    const NAME: &'static str = "ReinstateVaultVersions";
    const READ_ONLY: bool = false;
    const RULES: Rules = ADDING_RULES;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, adding_plan(input.key_id()))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        set_retired(call, false).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}

async fn set_retired(call: &Call<'_>, is_retired: bool) -> Result<(), Failure> {
    let Some(TransitInput::Versions(numbers)) = call.request.transit_input.as_deref() else {
        return Err(messages::internal().into());
    };
    let numbers = Vec::from_iter(BTreeSet::from_iter(numbers.iter().copied()));
    let key = call.key(0)?;
    if let Some(number) = numbers.iter().find(|number| key.vault_material(**number).is_none()) {
        let text = format!("The key has no version {number} from Vault.");
        return Err(Error::new(ErrorCode::ValidationException, text).into());
    }
    let named = key.vault_versions().filter(|(number, _)| numbers.contains(number));
    let material_ids = named.map(|(_, material)| material.id.bytes().to_vec()).collect();
    call.describe_change(|event| record_versions(event, &numbers));
    let command = proto::SetMaterialsRetired { key: Some(key.id.into()), material_ids, is_retired };
    propose::submit_ignoring_outcome(call, command).await
}
