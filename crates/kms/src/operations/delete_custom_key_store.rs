//! DeleteCustomKeyStore: removes a store that is disconnected and has no keys.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto::{self, Connection, outcome};

use super::{Operation, key_store};
use crate::call::Call;
use crate::propose;

pub struct DeleteCustomKeyStore;

impl Operation for DeleteCustomKeyStore {
    type Input = kms::DeleteCustomKeyStoreRequest;
    type Output = kms::DeleteCustomKeyStoreResponse;

    const NAME: &'static str = "DeleteCustomKeyStore";
    const READ_ONLY: bool = false;

    fn targets(_: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::account("kms:DeleteCustomKeyStore")])
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let store = key_store::find_in_account(call, input.custom_key_store_id())?;
        key_store::require(store, &[Connection::Disconnected])?;
        propose::commit(call, proto::DeleteKeyStore { id: store.id.clone() }).await?;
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
