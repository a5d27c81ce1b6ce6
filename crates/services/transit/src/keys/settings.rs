//! The route `config`.

use keystead_api::{Error, kms};
use keystead_auth::transit_input::TransitInput;
use keystead_kms::Input;
use keystead_kms::operations::disable_key_rotation::DisableKeyRotation;
use keystead_kms::operations::enable_key_rotation::EnableKeyRotation;
use keystead_kms::operations::minimum_versions::{Minimums, SetMinimumVersions};
use keystead_kms::operations::tag_resource::TagResource;
use keystead_state_machine::Key;
use keystead_state_machine::limits::TRANSIT_ROTATION_DAYS;
use keystead_types::{KeySpec, Origin};

use super::lookup::{arn_of, find};
use super::reading::{DAY_SECONDS, DELETION_TAG, may_be_deleted};
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::fields::Field;
use crate::parameters;

pub(crate) const NEVER_EXPORTED: &str = "key material never leaves Keystead";

/// The settings that a request changes.
pub(crate) struct Settings {
    min_decryption_version: Option<u32>,
    min_encryption_version: Option<u32>,
    rotation_days: Option<u32>,
    is_deletable: Option<bool>,
    /// `keystead migrate` names the key of its plan.
    key_arn: Option<String>,
}

impl Settings {
    pub fn read(given: parameters::ConfigureKey) -> Result<Self, Fault> {
        refuse_export(given.export)?;
        // Terraform's provider misspells this name when it creates a key.
        let misspelled = given.min_encryption_versoin.number()?;
        Ok(Self {
            min_decryption_version: given.min_decryption_version.number()?,
            min_encryption_version: given.min_encryption_version.number()?.or(misspelled),
            rotation_days: rotation_days(given.auto_rotate_period)?,
            is_deletable: given.deletion_allowed.flag()?,
            key_arn: given.key_arn.word()?,
        })
    }

    /// Answers without a body, because Ceph 18 and 19 delete a key only after such an answer.
    pub async fn apply(self, call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
        let key = find(call, &name).await?;
        if self.key_arn.is_some() && self.key_arn != arn_of(call, &key) {
            return Err(Fault::invalid("the name belongs to another key than key_arn"));
        }
        let can_rotate = key.spec == KeySpec::SymmetricDefault && key.origin == Origin::AwsKms;
        if self.rotation_days > Some(0) && !can_rotate {
            return Err(Fault::invalid(
                "auto_rotate_period is only for generated keys for encryption",
            ));
        }
        // Each step needs a permission of its own, and so is a change of its own.
        let mut done = Vec::new();
        let failed = |done: &[&str], error: Error| match done {
            [] => error.into(),
            _ => after(&format!("the request has set {}", done.join(" and ")), error.into()),
        };
        if self.set_minimums(call, &key).await? {
            done.push("the minimum versions");
        }
        let rotation = set_rotation(call, &key, self.rotation_days).await;
        if rotation.map_err(|error| failed(&done, error))? {
            done.push("the rotation");
        }
        if let Some(value) = self.is_deletable.filter(|value| *value != may_be_deleted(&key)) {
            let (tag_key, tag_value) = (Some(DELETION_TAG.to_owned()), Some(value.to_string()));
            let tags = vec![kms::Tag { tag_key, tag_value }];
            let input = kms::TagResourceRequest { key_id: arn_of(call, &key), tags };
            call.invoke::<TagResource>(input).await.map_err(|error| failed(&done, error))?;
        }
        Ok(Output::None)
    }

    /// Returns whether anything has changed.
    async fn set_minimums(&self, call: &Call<'_>, key: &Key) -> Result<bool, Fault> {
        let (decryption, encryption) = (self.min_decryption_version, self.min_encryption_version);
        let (old, new) = (Minimums::of(key), Minimums::changed(key, decryption, encryption));
        if new == old {
            return Ok(false);
        }
        call.services.mounts.earlier.check_wider_use("changing a minimum version")?;
        let input = kms::DisableKeyRequest { key_id: arn_of(call, key) };
        let more = TransitInput::MinimumVersions { decryption, encryption };
        match (new.has_one_above(old), old.has_one_above(new)) {
            (true, false) => call.invoke_with::<SetMinimumVersions<true, false>>(input, more).await,
            (false, _) => call.invoke_with::<SetMinimumVersions<false, true>>(input, more).await,
            (true, true) => call.invoke_with::<SetMinimumVersions<true, true>>(input, more).await,
        }?;
        Ok(true)
    }
}

pub(super) fn refuse_export(given: parameters::Export) -> Result<(), Fault> {
    given.exportable.refuse(NEVER_EXPORTED)?;
    given.allow_plaintext_backup.refuse(NEVER_EXPORTED)
}

/// Names the part of a request that took effect before an error.
pub(super) fn after(done: &str, fault: Fault) -> Fault {
    Fault { message: format!("{done}, but the next step failed: {}", fault.message), ..fault }
}

/// 0 turns the rotation off.
pub(super) fn rotation_days(period: Field) -> Result<Option<u32>, Fault> {
    let Some(seconds) = period.seconds()? else { return Ok(None) };
    let days = u32::try_from(seconds / DAY_SECONDS).ok().filter(|_| seconds % DAY_SECONDS == 0);
    match days {
        Some(days) if days == 0 || TRANSIT_ROTATION_DAYS.contains(&days) => Ok(Some(days)),
        _ => Err(Fault::invalid("auto_rotate_period must be 0, or 1 to 2560 whole days")),
    }
}

/// Returns whether anything has changed. The same period again does not put off the next rotation.
pub(super) async fn set_rotation(
    call: &Call<'_>,
    key: &Key,
    days: Option<u32>,
) -> Result<bool, Error> {
    let (key_id, old) = (arn_of(call, key), key.rotation.as_ref().map_or(0, |it| it.period_days));
    match days.filter(|days| *days != old) {
        None => return Ok(false),
        Some(0) => {
            call.invoke::<DisableKeyRotation>(kms::DisableKeyRotationRequest { key_id }).await?;
        }
        Some(days) => {
            let rotation_period_in_days = i32::try_from(days).ok();
            let input = kms::EnableKeyRotationRequest { key_id, rotation_period_in_days };
            let input = Input::WithAnyNumber(input, |input| &mut input.rotation_period_in_days);
            call.invoke::<EnableKeyRotation>(input).await?;
        }
    }
    Ok(true)
}
