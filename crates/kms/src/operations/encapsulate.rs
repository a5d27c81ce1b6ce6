//! Encapsulate: generates a shared secret and returns it as plaintext and encapsulated for a key.

use bytes::Bytes;
use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms, messages};
use keystead_crypto::spec;
use keystead_region::audit::Parameters;
use keystead_state::Key;
use keystead_types::{EncapsulationAlgorithm, KeyUsage};

use super::{Operation, StateRule, key_material};
use crate::call::Call;

pub struct Encapsulate;

impl Operation for Encapsulate {
    type Input = kms::EncapsulateRequest;
    type Output = kms::EncapsulateResponse;

    const NAME: &'static str = "Encapsulate";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncapsulateDecapsulate);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let algorithm = input.encapsulation_algorithm().as_text();
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:Encapsulate")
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

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, input.encapsulation_algorithm())?;
        let material = key_material::material(call, key)?;
        let made = material.encapsulate(algorithm).map_err(key_material::to_api_error)?;
        Ok(kms::EncapsulateResponse {
            key_id: Some(call.key_arn(key).to_string()),
            shared_secret: Some(Bytes::copy_from_slice(&made.shared_secret)),
            shared_secret_ciphertext_blob: Some(made.ciphertext.into()),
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

/// Returns the requested algorithm, if the key supports it.
pub(super) fn supported_algorithm(
    key: &Key,
    algorithm: kms::EncapsulationAlgorithmSpec,
) -> Result<EncapsulationAlgorithm, Error> {
    let algorithm = key_material::parse_name(algorithm.as_text())?;
    match spec::of(key.spec).encapsulation(algorithm) {
        Some(_) => Ok(algorithm),
        None => Err(messages::algorithm_incompatible(algorithm, key.spec)),
    }
}
