//! DeriveSharedSecret: performs a key agreement between a KMS key and another party's public key.

use keystead_api::kms;
use keystead_crypto::spec::Spec;
use keystead_region::convert;
use keystead_types::{KeyAgreementAlgorithm, KeyUsage};

use super::key_material::{self, parse_enum, supported_algorithm};
use super::{Call, DeferredResult, Failure, Operation, Parameters, Plan, Rules, Target};
use crate::recipient;

pub struct DeriveSharedSecret {
    algorithm: DeferredResult<KeyAgreementAlgorithm>,
}

impl Operation for DeriveSharedSecret {
    type Input = kms::DeriveSharedSecretRequest;
    type Output = kms::DeriveSharedSecretResponse;

    const NAME: &'static str = "DeriveSharedSecret";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::KeyAgreement);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let algorithm = input.key_agreement_algorithm().as_text();
        let target = Target::key_or_alias(input.key_id(), "kms:DeriveSharedSecret")
            .with_condition("kms:KeyAgreementAlgorithm", algorithm);
        let plan = Plan::new([target])
            .grant_tokens(&input.grant_tokens)
            .dry_run(input.dry_run())
            .recipient(&input.recipient)
            .executes_in_dry_run(true);
        (Self { algorithm: parse_enum(algorithm) }, plan)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, &self.algorithm, Spec::agreement)?;
        let secret = key_material::current_material(call, key)?
            .derive_shared_secret(algorithm, input.public_key())
            .map_err(key_material::to_api_error)?;
        let (shared_secret, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &secret)?;
        Ok(kms::DeriveSharedSecretResponse {
            key_id: Some(call.key_arn(key).to_string()),
            shared_secret,
            key_agreement_algorithm: input.key_agreement_algorithm,
            key_origin: convert::enum_number(kms::OriginType::from_text(key.origin.as_str())),
            ciphertext_for_recipient,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("keyAgreementAlgorithm", input.key_agreement_algorithm().as_text())
            .flag("dryRun", input.dry_run)
    }
}
