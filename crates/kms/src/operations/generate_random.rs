//! GenerateRandom: returns random bytes from this node, or from the HSM of a key store.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_region::audit::Parameters;
use keystead_region::key_stores::Fault;
use keystead_state::Backend;
use keystead_state::proto::Connection;

use super::{Operation, key_store};
use crate::call::Call;
use crate::recipient;

pub struct GenerateRandom;

impl Operation for GenerateRandom {
    type Input = kms::GenerateRandomRequest;
    type Output = kms::GenerateRandomResponse;

    const NAME: &'static str = "GenerateRandom";
    const READ_ONLY: bool = true;
    const ALLOWED_VIA_SERVICE: bool = true;

    fn recipient(input: &Self::Input) -> Option<&kms::RecipientInfo> {
        input.recipient.as_ref()
    }

    fn targets(_: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::account("kms:GenerateRandom")])
    }

    fn check(_: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        match input.number_of_bytes {
            Some(_) => Ok(()),
            None => Err(Error::new(ErrorCode::ValidationException, "NumberOfBytes is required.")),
        }
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let count = u16::try_from(input.number_of_bytes()).map_err(|_| messages::internal())?;
        let mut random = vec![0; count.into()];
        match &input.custom_key_store_id {
            Some(id) => random = Box::pin(from_hsm(call, id, count)).await?,
            None => keystead_crypto::random::fill(&mut random).map_err(|_| messages::internal())?,
        }
        let (plaintext, ciphertext_for_recipient) = recipient::encrypt_if_attested(call, &random)?;
        Ok(kms::GenerateRandomResponse { plaintext, ciphertext_for_recipient })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .number("numberOfBytes", input.number_of_bytes)
            .text("customKeyStoreId", &input.custom_key_store_id)
    }
}

async fn from_hsm(call: &Call<'_>, store_id: &str, count: u16) -> Result<Vec<u8>, Error> {
    let store = key_store::find_in_account(call, store_id)?;
    if let Backend::Proxy(_) = store.backend {
        let text = "An external key store cannot generate random bytes.";
        return Err(Error::new(ErrorCode::UnsupportedOperationException, text));
    }
    key_store::require(store, &[Connection::Connected])?;
    let link = key_store::link(call, store_id).map_err(Fault::into_store_error)?;
    link.random(count.into()).await.map_err(Fault::into_store_error)
}
