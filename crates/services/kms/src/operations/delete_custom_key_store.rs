//! DeleteCustomKeyStore: removes a store that is disconnected and has no keys.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto::{self, Connection};

use super::{Call, Failure, Operation, Outcome, Parameters, Plan, Rules, Target, key_store};
use crate::propose;

pub struct DeleteCustomKeyStore;

impl Operation for DeleteCustomKeyStore {
    type Input = kms::DeleteCustomKeyStoreRequest;
    type Output = kms::DeleteCustomKeyStoreResponse;

    const NAME: &'static str = "DeleteCustomKeyStore";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(_: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::account(action!("kms:DeleteCustomKeyStore"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let store = key_store::find_in_account(call, input.custom_key_store_id())?;
        key_store::require_state(store, &[Connection::Disconnected])?;
        propose::submit_ignoring_outcome(call, proto::DeleteKeyStore { id: store.id.clone() })
            .await?;
        Ok(Self::Output::default())
    }

    fn replay_response(_: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        matches!(first, Outcome::Done(_)).then(Self::Output::default)
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("customKeyStoreId", &input.custom_key_store_id)
    }
}
