//! Encapsulate: generates a shared secret. Returns it with a ciphertext that the key decapsulates.

use bytes::Bytes;
use keystead_api::{Error, kms};
use keystead_crypto::spec::Spec;
use keystead_policy::{action, condition};
use keystead_types::{EncapsulationAlgorithm, KeyUsage};

use super::key_material::{self, parse_enum, supported_algorithm};
use super::{Call, DeferredResult, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct Encapsulate {
    algorithm: DeferredResult<EncapsulationAlgorithm>,
}

impl Operation for Encapsulate {
    type Input = kms::EncapsulateRequest;
    type Output = kms::EncapsulateResponse;

    const NAME: &'static str = "Encapsulate";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncapsulateDecapsulate);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let algorithm = input.encapsulation_algorithm().as_text();
        let target = Target::key_or_alias(input.key_id(), action!("kms:Encapsulate"))
            .with_condition(condition!("kms:EncapsulationAlgorithm"), algorithm);
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { algorithm: parse_enum(algorithm) }, plan)
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        supported_algorithm(call.key(0)?, &self.algorithm, Spec::encapsulation).map(|_| ())
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, &self.algorithm, Spec::encapsulation)?;
        let material = key_material::current_material(call, key)?;
        let made = material.encapsulate(algorithm).map_err(key_material::to_api_error)?;
        Ok(kms::EncapsulateResponse {
            key_id: Some(call.key_arn(key).to_string()),
            shared_secret: Some(Bytes::copy_from_slice(&made.shared_secret)),
            shared_secret_ciphertext_blob: Some(made.ciphertext.into()),
            encapsulation_algorithm: input.encapsulation_algorithm,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("encapsulationAlgorithm", input.encapsulation_algorithm().as_text())
            .flag("dryRun", input.dry_run)
    }
}
