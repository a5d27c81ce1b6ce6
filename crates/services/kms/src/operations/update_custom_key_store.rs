//! UpdateCustomKeyStore: changes the name, the credential or the address of a store.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto::Connection::{Connected, Disconnected};
use keystead_state_machine::{Backend, KeyStore, proto};

use super::{
    Call, Failure, Operation, Outcome, Parameters, Plan, Rules, Target, key_store,
    key_store_settings,
};
use crate::propose;

pub struct UpdateCustomKeyStore;

impl Operation for UpdateCustomKeyStore {
    type Input = kms::UpdateCustomKeyStoreRequest;
    type Output = kms::UpdateCustomKeyStoreResponse;

    const NAME: &'static str = "UpdateCustomKeyStore";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(_: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::account(action!("kms:UpdateCustomKeyStore"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let store = key_store::find_in_account(call, input.custom_key_store_id())?;
        let new = key_store_settings::apply_changes(call, store.clone(), input)?;
        let reconnects =
            (&new.backend, &new.sealed_secret) != (&store.backend, &store.sealed_secret);
        match reconnects && !is_same_proxy(store, &new) {
            true => key_store::require_state(store, &[Disconnected])?,
            false => key_store::require_state(store, &[Disconnected, Connected])?,
        }
        if reconnects {
            key_store_settings::test_backend(call, &new).await?;
        }
        propose::submit_ignoring_outcome(
            call,
            proto::UpdateKeyStore { settings: Some(new.settings()), id: new.id },
        )
        .await?;
        Ok(Self::Output::default())
    }

    fn replay_response(_: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        matches!(first, Outcome::Done(_)).then(Self::Output::default)
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        let named = Parameters::new()
            .text("customKeyStoreId", &input.custom_key_store_id)
            .text("newCustomKeyStoreName", &input.new_custom_key_store_name);
        key_store_settings::audit_parameters(named, input)
    }
}

/// Whether both stores use the same XKS proxy endpoint. If so, the URI path and the credential may
/// change while the store is connected.
fn is_same_proxy(old: &KeyStore, new: &KeyStore) -> bool {
    let (Backend::Proxy(old), Backend::Proxy(new)) = (&old.backend, &new.backend) else {
        return false;
    };
    (&old.endpoint, &old.vpc_service, &old.vpc_service_owner)
        == (&new.endpoint, &new.vpc_service, &new.vpc_service_owner)
}
