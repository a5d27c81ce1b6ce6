//! Sets `min_decryption_version` and `min_encryption_version`. Only the transit API calls this. The
//! input names the key, and the request's context names the versions.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_auth::transit_input::TransitInput;
use keystead_policy::action;
use keystead_state_machine::{Key, proto};

use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target};
use crate::propose;

/// Whoever may stop the whole key may raise a minimum, and whoever may enable it may lower one.
pub struct SetMinimumVersions<const MAY_RAISE: bool, const MAY_LOWER: bool>;

/// The oldest versions that decrypt and that encrypt. The second is 0 if it is not set.
#[derive(Clone, Copy, PartialEq)]
pub struct Minimums {
    decryption: usize,
    encryption: usize,
}

impl Minimums {
    pub fn of(key: &Key) -> Self {
        Self { decryption: key.min_decryption_version(), encryption: key.min_encryption_version() }
    }

    /// Returns what the key would have after a change. 0 and 1 let all versions decrypt.
    pub fn changed(key: &Key, decryption: Option<u32>, encryption: Option<u32>) -> Self {
        let (old, oldest) = (Self::of(key), oldest_version(key));
        let or_oldest = |asked: u32| if asked <= 1 { oldest } else { asked as usize };
        Self {
            decryption: decryption.map_or(old.decryption, or_oldest),
            encryption: encryption.map_or(old.encryption, |asked| asked as usize),
        }
    }

    pub fn has_one_above(self, other: Self) -> bool {
        self.decryption > other.decryption || self.encryption > other.encryption
    }
}

fn oldest_version(key: &Key) -> usize {
    key.versions().map(|(number, _)| number).min().unwrap_or(1)
}

impl<const MAY_RAISE: bool, const MAY_LOWER: bool> Operation
    for SetMinimumVersions<MAY_RAISE, MAY_LOWER>
{
    type Input = kms::DisableKeyRequest;
    type Output = kms::DisableKeyResponse;

    const NAME: &'static str = "SetMinimumVersions";
    const READ_ONLY: bool = false;
    const RULES: Rules = match MAY_RAISE && MAY_LOWER {
        true => Rules::new(StateRule::NotPendingDeletion).second_action(action!("kms:EnableKey")),
        false => Rules::new(StateRule::NotPendingDeletion),
    };

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let action = if MAY_RAISE { action!("kms:DisableKey") } else { action!("kms:EnableKey") };
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action)]))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        set(call, (MAY_RAISE, MAY_LOWER)).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}

async fn set(call: &Call<'_>, (may_raise, may_lower): (bool, bool)) -> Result<(), Failure> {
    let input = call.request.transit_input.as_deref();
    let Some(&TransitInput::MinimumVersions { decryption, encryption }) = input else {
        return Err(messages::internal().into());
    };
    let key = call.key(0)?;
    let (old, new) = (Minimums::of(key), Minimums::changed(key, decryption, encryption));
    if (new.has_one_above(old) && !may_raise) || (old.has_one_above(new) && !may_lower) {
        return Err(
            invalid("Another request has just changed the minimum versions. Try again.").into()
        );
    }
    let command = to_command(key, new)?;
    call.describe_change(|event| {
        let parameters = Parameters::new()
            .count("minDecryptionVersion", new.decryption as u64)
            .count("minEncryptionVersion", new.encryption as u64);
        event.set_response(parameters);
    });
    propose::submit_ignoring_outcome(call, command).await
}

fn to_command(key: &Key, new: Minimums) -> Result<proto::SetMinimumVersions, Error> {
    let oldest = oldest_version(key);
    let id_of = |setting: &str, number: usize| match key.version(number) {
        Some(material) => Ok(material.id.bytes().to_vec()),
        None => Err(invalid(format!(
            "{setting} cannot be {number}: the key has the versions {oldest} to {}",
            key.latest_version().map_or(0, |(latest, _)| latest)
        ))),
    };
    let oldest_decrypting = match new.decryption {
        // Older versions that come from Vault later will decrypt too.
        number if number == oldest => Vec::new(),
        number => id_of("min_decryption_version", number)?,
    };
    let oldest_encrypting = match new.encryption {
        0 => Vec::new(),
        number => id_of("min_encryption_version", number)?,
    };
    if (1..new.decryption).contains(&new.encryption) {
        return Err(invalid(
            "min_encryption_version must be 0, or at least min_decryption_version",
        ));
    }
    if key.multi_region.is_some() && new.decryption.max(new.encryption) > oldest {
        return Err(invalid(
            "min_decryption_version and min_encryption_version are not supported for a multi-Region \
             key, because its related keys would still use the older versions",
        ));
    }
    Ok(proto::SetMinimumVersions { key: Some(key.id.into()), oldest_decrypting, oldest_encrypting })
}

fn invalid(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::ValidationException, text.into())
}
