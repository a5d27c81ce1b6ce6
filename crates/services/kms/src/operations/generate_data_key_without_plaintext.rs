//! GenerateDataKeyWithoutPlaintext: returns a new data key in encrypted form only.

use keystead_api::{Error, kms};
use keystead_policy::action;
use keystead_types::KeyUsage;

use super::cipher::EncryptionScheme;
use super::generate_data_key::{data_key_length, new_data_key};
use super::{
    Call, DeferredResult, Event, Failure, Operation, Parameters, Plan, Rules, Target, require_valid,
};

pub struct GenerateDataKeyWithoutPlaintext {
    cipher: EncryptionScheme,
    key_len: DeferredResult<usize>,
}

impl Operation for GenerateDataKeyWithoutPlaintext {
    type Input = kms::GenerateDataKeyWithoutPlaintextRequest;
    type Output = kms::GenerateDataKeyWithoutPlaintextResponse;

    const NAME: &'static str = "GenerateDataKeyWithoutPlaintext";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncryptDecrypt);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let cipher = EncryptionScheme::symmetric(&input.encryption_context);
        let key_len = data_key_length(input.key_spec(), input.number_of_bytes);
        let target =
            Target::key_or_alias(input.key_id(), action!("kms:GenerateDataKeyWithoutPlaintext"))
                .with_algorithm_and_context(cipher.algorithm, &input.encryption_context);
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { cipher, key_len }, plan)
    }

    fn check(&self, _: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.cipher.check_context()?;
        require_valid(&self.key_len).map(|_| ())
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.cipher.check_key_supports(call.key(0)?)
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (_, sealed) = new_data_key(call, &self.cipher, self.key_len?).await?;
        Ok(kms::GenerateDataKeyWithoutPlaintextResponse {
            ciphertext_blob: Some(sealed.blob),
            key_id: Some(call.key_arn(call.key(0)?).to_string()),
            key_material_id: sealed.material_id.map(|id| id.to_string()),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("keySpec", input.key_spec().as_text())
            .number("numberOfBytes", input.number_of_bytes)
            .map("encryptionContext", &input.encryption_context)
            .flag("dryRun", input.dry_run)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        event.additional_data_mut().key_material_id.clone_from(&output.key_material_id);
    }
}
