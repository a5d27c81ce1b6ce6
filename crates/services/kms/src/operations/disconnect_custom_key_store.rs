//! DisconnectCustomKeyStore: all keys of the store are unavailable as soon as this returns.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto::Connection::{
    Connected, Connecting, Disconnected, Disconnecting, Failed,
};
use keystead_state_machine::proto::command;

use super::{Call, Failure, Operation, Outcome, Parameters, Plan, Rules, Target, key_store};
use crate::propose;

pub struct DisconnectCustomKeyStore;

impl Operation for DisconnectCustomKeyStore {
    type Input = kms::DisconnectCustomKeyStoreRequest;
    type Output = kms::DisconnectCustomKeyStoreResponse;

    const NAME: &'static str = "DisconnectCustomKeyStore";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(_: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::account(action!("kms:DisconnectCustomKeyStore"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let store = key_store::find_in_account(call, input.custom_key_store_id())?;
        key_store::require_state(store, &[Connected, Connecting, Failed])?;
        propose::submit_ignoring_outcome(
            call,
            key_store::set_connection_command(store, Disconnecting),
        )
        .await?;
        let view = call.region.view();
        call.kms.key_stores.close_outdated(&view);
        // Set `Disconnected` before responding, because scripts update or delete the store next. If
        // this proposal fails, the leader sets it later.
        if let Some(store) = view.key_stores().get(&store.id)
            && store.connection == Disconnecting
        {
            let last = key_store::set_connection_command(store, Disconnected);
            let _ = call.region.propose_system(command::Operation::SetConnection(last)).await;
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
