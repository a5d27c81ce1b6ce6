//! GenerateDataKeyPair: returns a new key pair. The private key comes both in clear and encrypted.

use keystead_api::{Error, kms, messages};
use keystead_crypto::material::DataKeyPair;
use keystead_crypto::spec;
use keystead_policy::{action, condition};
use keystead_types::{KeySpec, KeyUsage};

use super::cipher::EncryptionScheme;
use super::symmetric::Ciphertext;
use super::{
    Call, DeferredResult, Event, Failure, Operation, Parameters, Plan, Rules, Service, Target,
    custom_store_key, require_valid,
};
use crate::recipient;

pub struct GenerateDataKeyPair {
    cipher: EncryptionScheme,
    spec: DeferredResult<KeySpec>,
}

impl Operation for GenerateDataKeyPair {
    type Input = kms::GenerateDataKeyPairRequest;
    type Output = kms::GenerateDataKeyPairResponse;

    const NAME: &'static str = "GenerateDataKeyPair";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncryptDecrypt);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let cipher = EncryptionScheme::symmetric(&input.encryption_context);
        let spec = parse_pair_spec(input.key_pair_spec());
        let target = Target::key_or_alias(input.key_id(), action!("kms:GenerateDataKeyPair"))
            .with_algorithm_and_context(cipher.algorithm, &input.encryption_context)
            .with_condition(condition!("kms:DataKeyPairSpec"), input.key_pair_spec().as_text());
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        let plan = Plan { key_pair_spec: spec.clone().ok(), ..plan };
        (Self { cipher, spec }, plan.recipient(&input.recipient))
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
        let (private_key_plaintext, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &pair.private_key)?;
        Ok(kms::GenerateDataKeyPairResponse {
            private_key_ciphertext_blob: Some(sealed.blob),
            private_key_plaintext,
            public_key: Some(pair.public_key.into()),
            key_id: Some(call.key_arn(call.key(0)?).to_string()),
            key_pair_spec: input.key_pair_spec,
            key_material_id: sealed.material_id.map(|id| id.to_string()),
            ciphertext_for_recipient,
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

/// Parses the key pair spec, and rejects one that is not supported for data key pairs.
pub(super) fn parse_pair_spec(spec: kms::DataKeyPairSpec) -> Result<KeySpec, Error> {
    let spec = super::key_material::parse_enum(spec.as_text())?;
    if spec::lookup(spec).allows_data_key_pair {
        Ok(spec)
    } else {
        Err(messages::unsupported_spec(spec))
    }
}

/// Generates a key pair and encrypts its private key under the KMS key.
pub(super) async fn generate_encrypted_key_pair(
    call: &Call<'_>,
    cipher: &EncryptionScheme,
    spec: KeySpec,
) -> Result<(DataKeyPair, Ciphertext), Error> {
    let generate = move || DataKeyPair::generate(spec);
    let pair = if spec::lookup(spec).is_slow {
        call.region.key_generation_pool.run(call.account(), generate).await?
    } else {
        generate()
    };
    let pair = pair.map_err(|_| messages::internal())?;
    let sealed = cipher.encrypt(call, call.key(0)?, &pair.private_key).await?;
    Ok((pair, sealed))
}
