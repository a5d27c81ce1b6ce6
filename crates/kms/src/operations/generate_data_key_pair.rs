//! GenerateDataKeyPair: returns a new key pair, with the private key as plaintext and encrypted.

use std::collections::BTreeMap;

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms, messages};
use keystead_crypto::material::{DataKeyPair, MaterialError};
use keystead_crypto::spec;
use keystead_region::audit::Parameters;
use keystead_types::{EncryptionAlgorithm, KeySpec, KeyUsage};

use super::symmetric::{self, Ciphertext};
use super::{Operation, StateRule, custom_store_key};
use crate::call::Call;
use crate::operations::cipher;
use crate::recipient;

pub struct GenerateDataKeyPair;

impl Operation for GenerateDataKeyPair {
    type Input = kms::GenerateDataKeyPairRequest;
    type Output = kms::GenerateDataKeyPairResponse;

    const NAME: &'static str = "GenerateDataKeyPair";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncryptDecrypt);

    fn recipient(input: &Self::Input) -> Option<&kms::RecipientInfo> {
        input.recipient.as_ref()
    }

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:GenerateDataKeyPair")
                .context(&input.encryption_context)
                .condition(
                    "kms:EncryptionAlgorithm",
                    EncryptionAlgorithm::SymmetricDefault.as_str(),
                )
                .condition("kms:DataKeyPairSpec", input.key_pair_spec().as_text()),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check(_: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        symmetric::context(&input.encryption_context)?;
        pair_spec(input.key_pair_spec()).map(|_| ())
    }

    fn check_key_supports(call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        custom_store_key::reject_custom_key_store(call)?;
        cipher::check_key_supports(call.key(0)?, EncryptionAlgorithm::SymmetricDefault).map(|_| ())
    }

    fn pair_spec(input: &Self::Input) -> Option<KeySpec> {
        pair_spec(input.key_pair_spec()).ok()
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let spec = pair_spec(input.key_pair_spec())?;
        let (pair, sealed) = new_pair(call, &input.encryption_context, spec).await?;
        let (private_key_plaintext, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &pair.private_key)?;
        Ok(kms::GenerateDataKeyPairResponse {
            private_key_ciphertext_blob: Some(sealed.blob),
            private_key_plaintext,
            public_key: Some(pair.public_key.into()),
            key_id: Some(call.key_arn(call.key(0)?).to_string()),
            key_pair_spec: input.key_pair_spec,
            key_material_id: sealed.material_id,
            ciphertext_for_recipient,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .name("keyPairSpec", input.key_pair_spec().as_text())
            .map("encryptionContext", &input.encryption_context)
            .flag("dryRun", input.dry_run)
    }
}

/// Parses the key pair spec, and rejects one that is not supported for data key pairs.
pub(super) fn pair_spec(spec: kms::DataKeyPairSpec) -> Result<KeySpec, Error> {
    let spec = super::key_material::parse_name(spec.as_text())?;
    if spec::of(spec).data_key_pair { Ok(spec) } else { Err(messages::unsupported_spec(spec)) }
}

/// Generates a key pair and encrypts its private key under the KMS key.
pub(super) async fn new_pair(
    call: &Call<'_>,
    context: &BTreeMap<String, String>,
    spec: KeySpec,
) -> Result<(DataKeyPair, Ciphertext), Error> {
    let generate = move || DataKeyPair::generate(spec);
    let pair = if spec::of(spec).slow {
        call.region.key_generation_pool.run(call.account(), generate).await?
    } else {
        generate()
    };
    let pair = pair.map_err(|_: MaterialError| messages::internal())?;
    let sealed = symmetric::encrypt(call, call.key(0)?, context, &pair.private_key).await?;
    Ok((pair, sealed))
}
