//! Decapsulate: recovers an encapsulated shared secret. A ciphertext that was made for another key
//! yields a wrong secret instead of an error (FIPS 203, implicit rejection).

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms};
use keystead_crypto::spec::{self, Spec};
use keystead_policy::{action, condition};
use keystead_types::{EncapsulationAlgorithm, KeyUsage};

use super::key_material::{self, parse_enum, supported_algorithm};
use super::{Call, DeferredResult, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct Decapsulate {
    algorithm: DeferredResult<EncapsulationAlgorithm>,
}

impl Operation for Decapsulate {
    type Input = kms::DecapsulateRequest;
    type Output = kms::DecapsulateResponse;

    const NAME: &'static str = "Decapsulate";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncapsulateDecapsulate);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let algorithm = input.encapsulation_algorithm().as_text();
        let target = Target::key_or_alias(input.key_id(), action!("kms:Decapsulate"))
            .with_condition(condition!("kms:EncapsulationAlgorithm"), algorithm);
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { algorithm: parse_enum(algorithm) }, plan.executes_in_dry_run(true))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, &self.algorithm, Spec::encapsulation)?;
        let len = input.shared_secret_ciphertext_blob().len();
        let expected =
            spec::lookup(key.spec).encapsulation(algorithm).map(|one| one.ciphertext_len);
        if let Some(expected) = expected.filter(|expected| *expected != len) {
            let text = format!(
                "SharedSecretCiphertextBlob length mismatch for {} KeySpec: expected {expected} \
                 bytes, got {len} bytes.",
                key.spec
            );
            return Err(Error::new(ErrorCode::InvalidCiphertextException, text).into());
        }
        let secret = key_material::current_material(call, key)?
            .decapsulate(algorithm, input.shared_secret_ciphertext_blob())
            .map_err(key_material::to_api_error)?;
        Ok(kms::DecapsulateResponse {
            key_id: Some(call.key_arn(key).to_string()),
            shared_secret: Some(Bytes::copy_from_slice(&secret)),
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
