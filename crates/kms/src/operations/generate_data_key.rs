//! GenerateDataKey: returns a new data key, both as plaintext and encrypted.

use std::collections::BTreeMap;

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_region::audit::Parameters;
use keystead_types::{EncryptionAlgorithm, KeyUsage};
use zeroize::Zeroizing;

use super::symmetric::{self, Ciphertext};
use super::{Operation, StateRule};
use crate::call::Call;
use crate::operations::cipher;
use crate::recipient;

pub struct GenerateDataKey;

impl Operation for GenerateDataKey {
    type Input = kms::GenerateDataKeyRequest;
    type Output = kms::GenerateDataKeyResponse;

    const NAME: &'static str = "GenerateDataKey";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncryptDecrypt);

    fn recipient(input: &Self::Input) -> Option<&kms::RecipientInfo> {
        input.recipient.as_ref()
    }

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:GenerateDataKey")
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
        let (data_key, sealed) = new_data_key(call, &input.encryption_context, length).await?;
        let (plaintext, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &data_key)?;
        Ok(kms::GenerateDataKeyResponse {
            ciphertext_blob: Some(sealed.blob),
            plaintext,
            key_id: Some(call.key_arn(call.key(0)?).to_string()),
            key_material_id: sealed.material_id.filter(|_| call.recipient.is_none()),
            ciphertext_for_recipient,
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

/// Returns the length of the data key in bytes. Exactly one of the two parameters must be set.
pub(super) fn data_key_length(
    spec: kms::DataKeySpec,
    number_of_bytes: Option<i32>,
) -> Result<usize, Error> {
    match (spec, number_of_bytes) {
        (kms::DataKeySpec::Aes256, None) => Ok(32),
        (kms::DataKeySpec::Aes128, None) => Ok(16),
        (kms::DataKeySpec::Unspecified, Some(count)) => {
            usize::try_from(count).map_err(|_| messages::internal())
        }
        _ => {
            let text = "Please specify either number of bytes or key spec.";
            Err(Error::new(ErrorCode::ValidationException, text))
        }
    }
}

/// Generates a data key of `length` bytes. Returns it as plaintext and encrypted under the KMS key.
pub(super) async fn new_data_key(
    call: &Call<'_>,
    context: &BTreeMap<String, String>,
    length: usize,
) -> Result<(Zeroizing<Vec<u8>>, Ciphertext), Error> {
    let mut data_key = Zeroizing::new(vec![0; length]);
    keystead_crypto::random::fill(&mut data_key).map_err(|_| messages::internal())?;
    let sealed = symmetric::encrypt(call, call.key(0)?, context, &data_key).await?;
    Ok((data_key, sealed))
}
