//! GenerateDataKeyWithoutPlaintext: returns a new data key in encrypted form only.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_types::{EncryptionAlgorithm, KeyUsage};

use super::generate_data_key::{data_key_length, new_data_key};
use super::{Operation, StateRule, symmetric};
use crate::call::Call;
use crate::operations::cipher;

pub struct GenerateDataKeyWithoutPlaintext;

impl Operation for GenerateDataKeyWithoutPlaintext {
    type Input = kms::GenerateDataKeyWithoutPlaintextRequest;
    type Output = kms::GenerateDataKeyWithoutPlaintextResponse;

    const NAME: &'static str = "GenerateDataKeyWithoutPlaintext";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncryptDecrypt);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:GenerateDataKeyWithoutPlaintext")
                .context(&input.encryption_context)
                .condition(
                    "kms:EncryptionAlgorithm",
                    EncryptionAlgorithm::SymmetricDefault.as_str(),
                ),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check(_: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        symmetric::context(&input.encryption_context)?;
        data_key_length(input.key_spec(), input.number_of_bytes).map(|_| ())
    }

    fn check_key_supports(call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        cipher::check_key_supports(call.key(0)?, EncryptionAlgorithm::SymmetricDefault).map(|_| ())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let length = data_key_length(input.key_spec(), input.number_of_bytes)?;
        let (_, sealed) = new_data_key(call, &input.encryption_context, length).await?;
        Ok(kms::GenerateDataKeyWithoutPlaintextResponse {
            ciphertext_blob: Some(sealed.blob),
            key_id: Some(call.key_arn(call.key(0)?).to_string()),
            key_material_id: sealed.material_id,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .name("keySpec", input.key_spec.map_or("", |_| input.key_spec().as_text()))
            .number("numberOfBytes", input.number_of_bytes)
            .map("encryptionContext", &input.encryption_context)
            .flag("dryRun", input.dry_run)
    }
}
