//! Decapsulate: recovers an encapsulated shared secret. A ciphertext for another key yields a
//! different secret instead of an error (FIPS 203, implicit rejection).

use bytes::Bytes;
use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_types::KeyUsage;

use super::encapsulate::supported_algorithm;
use super::{Operation, StateRule, key_material};
use crate::call::Call;

pub struct Decapsulate;

impl Operation for Decapsulate {
    type Input = kms::DecapsulateRequest;
    type Output = kms::DecapsulateResponse;

    const NAME: &'static str = "Decapsulate";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncapsulateDecapsulate);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let algorithm = input.encapsulation_algorithm().as_text();
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:Decapsulate")
                .condition("kms:EncapsulationAlgorithm", algorithm),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check_key_supports(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        supported_algorithm(call.key(0)?, input.encapsulation_algorithm()).map(|_| ())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    fn executes_in_dry_run(_: &Self::Input) -> bool {
        true
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, input.encapsulation_algorithm())?;
        let secret = key_material::material(call, key)?
            .decapsulate(algorithm, input.shared_secret_ciphertext_blob())
            .map_err(key_material::to_api_error)?;
        Ok(kms::DecapsulateResponse {
            key_id: Some(call.key_arn(key).to_string()),
            shared_secret: Some(Bytes::copy_from_slice(&secret)),
            encapsulation_algorithm: input.encapsulation_algorithm,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .name("encapsulationAlgorithm", input.encapsulation_algorithm().as_text())
            .flag("dryRun", input.dry_run)
    }
}
