//! ConnectCustomKeyStore: starts to connect a store. The leader completes the connection.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto::Connection::{Connected, Connecting, Disconnected};
use keystead_state::proto::outcome;

use super::{Operation, key_store};
use crate::call::Call;
use crate::propose;

pub struct ConnectCustomKeyStore;

impl Operation for ConnectCustomKeyStore {
    type Input = kms::ConnectCustomKeyStoreRequest;
    type Output = kms::ConnectCustomKeyStoreResponse;

    const NAME: &'static str = "ConnectCustomKeyStore";
    const READ_ONLY: bool = false;

    fn targets(_: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::account("kms:ConnectCustomKeyStore")])
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let store = key_store::find_in_account(call, input.custom_key_store_id())?;
        key_store::require(store, &[Disconnected, Connecting, Connected])?;
        if store.connection == Disconnected {
            propose::commit(call, key_store::set_connection(store, Connecting)).await?;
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
