//! DisconnectCustomKeyStore: all keys of the store are unavailable as soon as this returns.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto::Connection::{
    Connected, Connecting, Disconnected, Disconnecting, Failed,
};
use keystead_state::proto::{command, outcome};

use super::{Operation, key_store};
use crate::call::Call;
use crate::propose;

pub struct DisconnectCustomKeyStore;

impl Operation for DisconnectCustomKeyStore {
    type Input = kms::DisconnectCustomKeyStoreRequest;
    type Output = kms::DisconnectCustomKeyStoreResponse;

    const NAME: &'static str = "DisconnectCustomKeyStore";
    const READ_ONLY: bool = false;

    fn targets(_: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::account("kms:DisconnectCustomKeyStore")])
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let store = key_store::find_in_account(call, input.custom_key_store_id())?;
        key_store::require(store, &[Connected, Connecting, Failed])?;
        propose::commit(call, key_store::set_connection(store, Disconnecting)).await?;
        let view = call.region.view();
        call.region.key_stores.close_outdated(&view);
        // Complete the disconnection here, because scripts update or delete the store next. If this
        // fails, the leader completes it.
        if let Some(store) = view.key_stores().get(&store.id)
            && store.connection == Disconnecting
        {
            let last = key_store::set_connection(store, Disconnected);
            let _ = call.region.propose_system(command::Operation::SetConnection(last)).await;
        }
        Ok(Self::Output::default())
    }

    fn replay_response(
        _: &Call<'_>,
        _: &Self::Input,
        first: &outcome::Result,
    ) -> Option<Self::Output> {
        matches!(first, outcome::Result::Done(_)).then(Self::Output::default)
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("customKeyStoreId", &input.custom_key_store_id)
    }
}
