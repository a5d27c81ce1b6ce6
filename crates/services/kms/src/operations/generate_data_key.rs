//! GenerateDataKey: returns a new data key, both as plaintext and encrypted.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_policy::action;
use keystead_types::KeyUsage;
use zeroize::Zeroizing;

use super::cipher::EncryptionScheme;
use super::symmetric::Ciphertext;
use super::{
    Call, DeferredResult, Event, Failure, Operation, Parameters, Plan, Rules, Target, require_valid,
};
use crate::recipient;

pub struct GenerateDataKey {
    cipher: EncryptionScheme,
    key_len: DeferredResult<usize>,
}

impl Operation for GenerateDataKey {
    type Input = kms::GenerateDataKeyRequest;
    type Output = kms::GenerateDataKeyResponse;

    const NAME: &'static str = "GenerateDataKey";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncryptDecrypt);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let cipher = EncryptionScheme::symmetric(&input.encryption_context);
        let key_len = data_key_length(input.key_spec(), input.number_of_bytes);
        let target = Target::key_or_alias(input.key_id(), action!("kms:GenerateDataKey"))
            .with_algorithm_and_context(cipher.algorithm, &input.encryption_context);
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { cipher, key_len }, plan.recipient(&input.recipient))
    }

    fn check(&self, _: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.cipher.check_context()?;
        require_valid(&self.key_len).map(|_| ())
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.cipher.check_key_supports(call.key(0)?)
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (data_key, sealed) = new_data_key(call, &self.cipher, self.key_len?).await?;
        let (plaintext, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &data_key)?;
        Ok(kms::GenerateDataKeyResponse {
            ciphertext_blob: Some(sealed.blob),
            plaintext,
            key_id: Some(call.key_arn(call.key(0)?).to_string()),
            key_material_id: sealed
                .material_id
                .map(|id| id.to_string())
                .filter(|_| call.recipient.is_none()),
            ciphertext_for_recipient,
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

/// Generates a data key. Returns its plaintext, and its ciphertext under the KMS key.
pub(super) async fn new_data_key(
    call: &Call<'_>,
    cipher: &EncryptionScheme,
    key_len: usize,
) -> Result<(Zeroizing<Vec<u8>>, Ciphertext), Error> {
    let mut data_key = Zeroizing::new(vec![0; key_len]);
    keystead_crypto::random::fill(&mut data_key).map_err(|_| messages::internal())?;
    let sealed = cipher.encrypt(call, call.key(0)?, &data_key).await?;
    Ok((data_key, sealed))
}
