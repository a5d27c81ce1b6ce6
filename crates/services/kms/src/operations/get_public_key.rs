//! GetPublicKey: returns the public key of an asymmetric key, with its usage and algorithms.

use bytes::Bytes;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_crypto::spec;
use keystead_policy::action;
use keystead_region::convert;
use keystead_region::region::RegionServer;
use keystead_state_machine::Key;

use super::metadata::{algorithm_names, customer_master_key_spec, enum_values};
use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target, key_material};

pub struct GetPublicKey;

impl Operation for GetPublicKey {
    type Input = kms::GetPublicKeyRequest;
    type Output = kms::GetPublicKeyResponse;

    const NAME: &'static str = "GetPublicKey";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::Usable).allowed_via_service();

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::key_or_alias(input.key_id(), action!("kms:GetPublicKey"));
        (Self, Plan::new([target]).grant_tokens(&input.grant_tokens))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        if !spec::lookup(key.spec).has_public_key {
            let error = Error::without_message(ErrorCode::UnsupportedOperationException);
            return Err(error.with_fallback_message("This key has no public key.").into());
        }
        let material = key_material::current_material(call, key)?;
        let public_key = material.public_key().ok_or_else(messages::internal)?;
        let names = algorithm_names(key);
        Ok(kms::GetPublicKeyResponse {
            key_id: Some(call.key_arn(key).to_string()),
            public_key: Some(Bytes::copy_from_slice(public_key.der())),
            customer_master_key_spec: customer_master_key_spec(key, call.request.wire),
            key_spec: convert::enum_number(kms::KeySpec::from_text(key.spec.as_str())),
            key_usage: convert::enum_number(kms::KeyUsageType::from_text(key.usage.as_str())),
            encryption_algorithms: enum_values(&names, kms::EncryptionAlgorithmSpec::from_text),
            signing_algorithms: enum_values(&names, kms::SigningAlgorithmSpec::from_text),
            key_agreement_algorithms: enum_values(
                &names,
                kms::KeyAgreementAlgorithmSpec::from_text,
            ),
            encapsulation_algorithms: enum_values(
                &names,
                kms::EncapsulationAlgorithmSpec::from_text,
            ),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}

/// Returns the public key, in DER, of each version that verifies. The caller must have been allowed
/// GetPublicKey on this key.
pub async fn of_versions(region: &RegionServer, key: &Key) -> Result<Vec<(usize, Vec<u8>)>, Error> {
    let (view, mut all) = (region.view(), Vec::new());
    for (number, record) in key.versions().filter(|(_, record)| !key.has_retired(record)) {
        let material = region.material_for_use(&view, key, record)?;
        all.push((number, material.public_key().ok_or_else(messages::internal)?.der().to_vec()));
        // It takes a while to parse a private key of RSA that is not in the cache.
        tokio::task::yield_now().await;
    }
    Ok(all)
}
