//! GetParametersForImport: returns a public key for wrapping key material, and an import token.

use keystead_api::{Error, kms, messages};
use keystead_crypto::import::{WrappingAlgorithm, WrappingKey};
use keystead_policy::{action, condition};
use keystead_region::convert;
use keystead_state_machine::Key;
use keystead_state_machine::proto::{self, command};
use keystead_types::{KeySpec, UnixMillis};

use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target};
use crate::import_token::{self, ImportToken};

pub struct GetParametersForImport;

/// How far the replicated clock may lag behind this node's clock before a `Tick` is proposed.
const MAX_CLOCK_LAG_MS: u64 = 5000;

impl Operation for GetParametersForImport {
    type Input = kms::GetParametersForImportRequest;
    type Output = kms::GetParametersForImportResponse;

    const NAME: &'static str = "GetParametersForImport";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::PrepareImport);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:GetParametersForImport"))
            .with_condition(
                condition!("kms:WrappingAlgorithm"),
                input.wrapping_algorithm().as_text(),
            )
            .with_condition(condition!("kms:WrappingKeySpec"), input.wrapping_key_spec().as_text());
        (Self, Plan::new([target]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let (algorithm, spec) = wrapping_parameters(key, input)?;
        let generate = move || WrappingKey::generate(spec);
        let wrapping = call.region.key_generation_pool.run(call.account(), generate).await?;
        let wrapping = wrapping.map_err(|_| messages::internal())?;
        let expires = replicated_time(call).await.plus(import_token::LIFETIME_MS);
        let token = ImportToken { algorithm, spec, expires, wrapping_key: wrapping };
        Ok(kms::GetParametersForImportResponse {
            key_id: Some(call.key_arn(key).to_string()),
            import_token: Some(token.encrypt(call.region, key)?.into()),
            public_key: Some(token.wrapping_key.public_key().to_vec().into()),
            parameters_valid_to: Some(convert::to_timestamp(expires)),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("wrappingAlgorithm", input.wrapping_algorithm().as_text())
            .enum_name("wrappingKeySpec", input.wrapping_key_spec().as_text())
    }
}

/// Returns the time of the replicated clock. If that clock lags, first tries to advance it. With
/// its own clock, a node that runs fast would issue tokens that stay valid for too long.
async fn replicated_time(call: &Call<'_>) -> UnixMillis {
    let clock = call.view.clock();
    if call.now() <= clock.plus(MAX_CLOCK_LAG_MS) {
        return clock;
    }
    let tick = command::Operation::Tick(proto::Tick {});
    match call.region.propose_system(tick).await {
        Ok(_) => call.region.view().clock(),
        Err(_) => clock,
    }
}

/// Returns the requested wrapping algorithm and wrapping key spec, if they suit the key.
fn wrapping_parameters(
    key: &Key,
    input: &kms::GetParametersForImportRequest,
) -> Result<(WrappingAlgorithm, KeySpec), Error> {
    let name = input.wrapping_algorithm().as_text();
    let wrapping_spec = match input.wrapping_key_spec() {
        kms::WrappingKeySpec::Rsa2048 => Some(KeySpec::Rsa2048),
        kms::WrappingKeySpec::Rsa3072 => Some(KeySpec::Rsa3072),
        kms::WrappingKeySpec::Rsa4096 => Some(KeySpec::Rsa4096),
        kms::WrappingKeySpec::Sm2 | kms::WrappingKeySpec::Unspecified => None,
    };
    let algorithm: Option<WrappingAlgorithm> = name.parse().ok();
    let both = algorithm.zip(wrapping_spec);
    both.filter(|(algorithm, wrapping)| algorithm.can_wrap(*wrapping, key.spec)).ok_or_else(|| {
        messages::wrapping_not_supported(name, input.wrapping_key_spec().as_text(), key.spec)
    })
}
