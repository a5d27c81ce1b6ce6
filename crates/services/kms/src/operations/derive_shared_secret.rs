//! DeriveSharedSecret: performs a key agreement between a KMS key and another party's public key.
//! For the Tang gateway, the secret is the whole point instead of its x coordinate.

use keystead_api::{Error, ErrorCode, kms};
use keystead_crypto::ecmr::{self, Point};
use keystead_crypto::fips::Service;
use keystead_crypto::spec::Spec;
use keystead_policy::{action, condition};
use keystead_region::convert;
use keystead_state_machine::Key;
use keystead_types::tang::{ADDRESSES_TAG, ALIAS_PREFIX, MACHINE_TAG, allows_address};
use keystead_types::{KeyAgreementAlgorithm, KeyUsage};

use super::key_material::{self, parse_enum, supported_algorithm};
use super::{
    Call, DeferredResult, Failure, Operation, Parameters, Plan, Rules, StateRule, Target, key_state,
};
use crate::{recipient, tang};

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
        let target = Target::key_or_alias(input.key_id(), action!("kms:DeriveSharedSecret"))
            .with_condition(condition!("kms:KeyAgreementAlgorithm"), algorithm);
        let plan = Plan::new([target])
            .grant_tokens(&input.grant_tokens)
            .dry_run(input.dry_run())
            .recipient(&input.recipient)
            .executes_in_dry_run(true);
        (Self { algorithm: parse_enum(algorithm) }, plan)
    }

    fn check(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        check_machine(call, call.key(0)?)
    }

    fn fips_service(&self, call: &Call<'_>) -> Option<Service> {
        call.request.client.tang_client.map(|_| Service::Ecmr)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, &self.algorithm, Spec::agreement)?;
        let material = key_material::current_material(call, key)?;
        let secret = match call.request.client.tang_client {
            Some(_) => Point::from_public_key_der(input.public_key())
                .and_then(|point| point.multiplied_by(&material)),
            None => material.derive_shared_secret(algorithm, input.public_key()),
        };
        let secret = secret.map_err(key_material::to_api_error)?;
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

/// Checks the rules of Tang. The older keys of a machine work only while its current key does,
/// through any API, so that one DisableKey locks the machine out.
fn check_machine(call: &Call<'_>, key: &Key) -> Result<(), Error> {
    let deny = |text| Err(Error::new(ErrorCode::AccessDeniedException, text));
    let client = call.request.client.tang_client;
    let Some(machine) = tang::machine_of(key) else {
        return match client {
            Some(_) => deny(format!("{} lacks the tag {MACHINE_TAG}.", call.key_arn(key))),
            None => Ok(()),
        };
    };
    let Some(current) = tang::current_key(&call.view, key) else {
        let alias = format!("{ALIAS_PREFIX}{machine}");
        return deny(format!("{alias} names no key with the tag {MACHINE_TAG}={machine}."));
    };
    let arn = call.key_arn(current);
    if let Some(client) = client {
        if key.spec != ecmr::SPEC {
            return deny(format!("A key for Tang must have the spec {}.", ecmr::SPEC));
        }
        if !allows_address(tang::addresses_of(current), client) {
            return deny(format!("The tag {ADDRESSES_TAG} of {arn} does not allow {client}."));
        }
    }
    key_state::check(StateRule::Usable, current.origin, current.state, &arn)
}
