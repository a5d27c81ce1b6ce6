//! GenerateDataKeyPairWithoutPlaintext: returns a new key pair with the private key encrypted.

use keystead_api::{Error, kms};
use keystead_policy::{action, condition};
use keystead_types::{KeySpec, KeyUsage};

use super::cipher::EncryptionScheme;
use super::generate_data_key_pair::{generate_encrypted_key_pair, parse_pair_spec};
use super::{
    Call, DeferredResult, Event, Failure, Operation, Parameters, Plan, Rules, Service, Target,
    custom_store_key, require_valid,
};

pub struct GenerateDataKeyPairWithoutPlaintext {
    cipher: EncryptionScheme,
    spec: DeferredResult<KeySpec>,
}

impl Operation for GenerateDataKeyPairWithoutPlaintext {
    type Input = kms::GenerateDataKeyPairWithoutPlaintextRequest;
    type Output = kms::GenerateDataKeyPairWithoutPlaintextResponse;

    const NAME: &'static str = "GenerateDataKeyPairWithoutPlaintext";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncryptDecrypt);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let cipher = EncryptionScheme::symmetric(&input.encryption_context);
        let spec = parse_pair_spec(input.key_pair_spec());
        let target = Target::key_or_alias(
            input.key_id(),
            action!("kms:GenerateDataKeyPairWithoutPlaintext"),
        )
        .with_algorithm_and_context(cipher.algorithm, &input.encryption_context)
        .with_condition(condition!("kms:DataKeyPairSpec"), input.key_pair_spec().as_text());
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        let plan = Plan { key_pair_spec: spec.clone().ok(), ..plan };
        (Self { cipher, spec }, plan)
    }

    fn check(&self, _: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.cipher.check_context()?;
        require_valid(&self.spec).map(|_| ())
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        custom_store_key::reject_custom_key_store(call)?;
        self.cipher.check_key_supports(call.key(0)?)
    }

    fn fips_service(&self, _: &Call<'_>) -> Option<Service> {
        self.spec.as_ref().ok().copied().map(Service::of_generation)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let (pair, sealed) = generate_encrypted_key_pair(call, &self.cipher, self.spec?).await?;
        Ok(kms::GenerateDataKeyPairWithoutPlaintextResponse {
            private_key_ciphertext_blob: Some(sealed.blob),
            public_key: Some(pair.public_key.into()),
            key_id: Some(call.key_arn(call.key(0)?).to_string()),
            key_pair_spec: input.key_pair_spec,
            key_material_id: sealed.material_id.map(|id| id.to_string()),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("keyPairSpec", input.key_pair_spec().as_text())
            .map("encryptionContext", &input.encryption_context)
            .flag("dryRun", input.dry_run)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        event.additional_data_mut().key_material_id.clone_from(&output.key_material_id);
    }
}
