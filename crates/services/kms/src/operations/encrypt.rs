//! Encrypt: encrypts up to 4,096 bytes under a key.

use keystead_api::{Error, kms};
use keystead_policy::action;
use keystead_types::KeyUsage;

use super::cipher::EncryptionScheme;
use super::{
    Call, Event, Failure, Operation, Parameters, Plan, Rules, Service, Target, key_version,
};

pub struct Encrypt {
    cipher: EncryptionScheme,
}

impl Operation for Encrypt {
    type Input = kms::EncryptRequest;
    type Output = kms::EncryptResponse;

    const NAME: &'static str = "Encrypt";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncryptDecrypt);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let cipher =
            EncryptionScheme::parse(input.encryption_algorithm(), &input.encryption_context);
        let target = Target::key_or_alias(input.key_id(), action!("kms:Encrypt"))
            .with_algorithm_and_context(cipher.algorithm, &input.encryption_context);
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { cipher }, plan)
    }

    fn check(&self, _: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.cipher.check_context()
    }

    fn check_key_supports(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        self.cipher.check_plaintext_len(call.key(0)?, input.plaintext())
    }

    fn fips_service(&self, _: &Call<'_>) -> Option<Service> {
        self.cipher.fips_service()
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let ciphertext = self.cipher.encrypt(call, key, input.plaintext()).await?;
        Ok(kms::EncryptResponse {
            ciphertext_blob: Some(ciphertext.blob),
            key_id: Some(call.key_arn(key).to_string()),
            encryption_algorithm: self.cipher.response_algorithm(),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .map("encryptionContext", &input.encryption_context)
            .enum_name("encryptionAlgorithm", self.cipher.algorithm.as_str())
            .flag("dryRun", input.dry_run)
    }

    fn audit_response(call: &Call<'_>, _: &Self::Output, event: &mut Event) {
        if key_version::asks_for_older_encryption(call) {
            key_version::record(call, event);
        }
    }
}
