//! GenerateRandom: returns random bytes from this node, or from the HSM of a key store.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_key_stores::Fault;
use keystead_policy::action;
use keystead_state_machine::Backend;
use keystead_state_machine::proto::Connection;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, key_store};
use crate::recipient;

pub struct GenerateRandom;

impl Operation for GenerateRandom {
    type Input = kms::GenerateRandomRequest;
    type Output = kms::GenerateRandomResponse;

    const NAME: &'static str = "GenerateRandom";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE.allowed_via_service();

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::account(action!("kms:GenerateRandom"));
        (Self, Plan::new([target]).recipient(&input.recipient))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let missing = || Error::new(ErrorCode::ValidationException, "NumberOfBytes is required.");
        let count = input.number_of_bytes.ok_or_else(missing)?;
        let count = u16::try_from(count).map_err(|_| messages::internal())?;
        let mut random = vec![0; count.into()];
        match &input.custom_key_store_id {
            Some(id) => random = Box::pin(random_from_hsm(call, id, count)).await?,
            None => keystead_crypto::random::fill(&mut random).map_err(|_| messages::internal())?,
        }
        let (plaintext, ciphertext_for_recipient) = recipient::encrypt_if_attested(call, &random)?;
        Ok(kms::GenerateRandomResponse { plaintext, ciphertext_for_recipient })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .number("numberOfBytes", input.number_of_bytes)
            .text("customKeyStoreId", &input.custom_key_store_id)
    }
}

async fn random_from_hsm(call: &Call<'_>, store_id: &str, count: u16) -> Result<Vec<u8>, Error> {
    let store = key_store::find_in_account(call, store_id)?;
    if let Backend::Proxy(_) = store.backend {
        let text = "An external key store cannot generate random bytes.";
        return Err(Error::new(ErrorCode::UnsupportedOperationException, text));
    }
    key_store::require_state(store, &[Connection::Connected])?;
    let link = key_store::client(call, store_id).map_err(Fault::into_store_error)?;
    link.random_bytes(count.into()).await.map_err(Fault::into_store_error)
}
