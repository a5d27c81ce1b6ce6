//! ConnectCustomKeyStore: marks a key store as connecting. The leader connects it afterwards.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto::Connection::{Connected, Connecting, Disconnected};

use super::{Call, Failure, Operation, Outcome, Parameters, Plan, Rules, Target, key_store};
use crate::propose;

pub struct ConnectCustomKeyStore;

impl Operation for ConnectCustomKeyStore {
    type Input = kms::ConnectCustomKeyStoreRequest;
    type Output = kms::ConnectCustomKeyStoreResponse;

    const NAME: &'static str = "ConnectCustomKeyStore";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(_: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::account(action!("kms:ConnectCustomKeyStore"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let store = key_store::find_in_account(call, input.custom_key_store_id())?;
        key_store::require_state(store, &[Disconnected, Connecting, Connected])?;
        if store.connection == Disconnected {
            propose::submit_ignoring_outcome(
                call,
                key_store::set_connection_command(store, Connecting),
            )
            .await?;
        }
        Ok(Self::Output::default())
    }

    fn replay_response(_: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        matches!(first, Outcome::Done(_)).then(Self::Output::default)
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("customKeyStoreId", &input.custom_key_store_id)
    }
}
