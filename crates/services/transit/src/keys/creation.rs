//! Creates keys. One change gives a key its name and all its settings.

use std::sync::Arc;

use keystead_api::{ErrorCode, kms, messages};
use keystead_auth::transit_input::{self, TransitInput};
use keystead_kms::operations::create_key::CreateKey;
use keystead_state_machine::proto::TransitTraits;
use keystead_state_machine::{Key, TRANSIT_VERSION};

use super::lookup::stored;
use super::public_keys;
use super::reading::{describe, read, require_owner};
use super::settings::{after, refuse_export, rotation_days, set_rotation};
use crate::binding::NEVER_CONVERGENT;
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;
use crate::key_types::{DEFAULT_TYPE, spec_and_usage, type_of};
use crate::parameters;

const TRAITS_NOT_STORED: &str = "Until all members run 0.5.0 or later, a new key does not keep its type \
                                 and derived: it reads as aes256-gcm96, and needs no context";

pub(crate) struct NewKey {
    spec: &'static str,
    usage: &'static str,
    pub(super) traits: TransitTraits,
    pub(super) rotation_days: u32,
    /// The caller's name for the key in Vault, if this one will be its copy.
    pub(super) original: Option<String>,
}

impl NewKey {
    pub fn read(given: parameters::CreateKey) -> Result<Self, Fault> {
        refuse_export(given.export)?;
        refuse_external(given.external)?;
        given.convergent_encryption.refuse(NEVER_CONVERGENT)?;
        let (kind, size) = (given.r#type.word()?, given.key_size.number()?.unwrap_or_default());
        let new = Self::of_type(kind.as_deref(), size, given.derived.flag()? == Some(true))?;
        new.rotating_every(rotation_days(given.auto_rotate_period)?)
    }

    /// `size` is in bytes, and 0 by default.
    pub fn of_type(kind: Option<&str>, size: u32, is_derived: bool) -> Result<Self, Fault> {
        let kind = kind.unwrap_or(DEFAULT_TYPE);
        let (spec, usage) = spec_and_usage(kind, size)?;
        let key_type = if kind == type_of(spec) { String::new() } else { kind.to_owned() };
        let traits = TransitTraits { key_type, is_derived, ..TransitTraits::default() };
        let new = Self { spec, usage, traits, rotation_days: 0, original: None };
        if is_derived && !new.is_symmetric() {
            return Err(Fault::invalid("derived is only for keys for encryption"));
        }
        Ok(new)
    }

    pub(super) fn rotating_every(self, days: Option<u32>) -> Result<Self, Fault> {
        if days > Some(0) && !self.is_symmetric() {
            return Err(Fault::invalid("auto_rotate_period is only for keys for encryption"));
        }
        Ok(Self { rotation_days: days.unwrap_or_default(), ..self })
    }

    pub fn is_symmetric(&self) -> bool {
        self.spec == "SYMMETRIC_DEFAULT"
    }

    /// Returns `None` if another key has the name.
    pub async fn create(
        self,
        call: &Call<'_>,
        name: &KeyName<'_>,
    ) -> Result<Option<Arc<Key>>, Fault> {
        // The copy of a signing key has no key material until it gets the versions.
        let is_imported = self.original.is_some() && !self.is_symmetric();
        let input = kms::CreateKeyRequest {
            key_spec: kms::KeySpec::from_text(self.spec).map(Into::into),
            key_usage: kms::KeyUsageType::from_text(self.usage).map(Into::into),
            origin: is_imported.then_some(kms::OriginType::External.into()),
            ..Default::default()
        };
        require_owner(call).await?;
        let traits = Some(self.traits).filter(|traits| *traits != TransitTraits::default());
        let mut new = transit_input::NewKey {
            original: self.original,
            traits,
            rotation_days: self.rotation_days,
        };
        let is_upgrading = call.services.region.view().cluster_version() < TRANSIT_VERSION;
        if is_upgrading {
            match new.traits.take() {
                Some(traits) if traits.is_convergent => {
                    return Err(messages::cluster_version_too_old().into());
                }
                Some(_) => _ = call.warning.set(TRAITS_NOT_STORED),
                None => {}
            }
            new.rotation_days = 0;
        }
        let mut context = call.context_for_record()?;
        context.new_alias = Some(name.alias.clone());
        context.transit_input = Some(Box::new(TransitInput::NewKey(new)));
        let key =
            match Box::pin(call.services.kms.invoke::<CreateKey>(&context, input)).await.result {
                Err(error) if error.code() == ErrorCode::AlreadyExistsException => return Ok(None),
                created => stored(call, created?.key_metadata.unwrap_or_default().key_id())?,
            };
        if is_upgrading {
            let rotation = set_rotation(call, &key, Some(self.rotation_days)).await;
            rotation.map_err(|error| after("the key was created", error.into()))?;
        }
        stored(call, &key.id.to_string()).map(Some)
    }
}

pub(crate) fn refuse_external(given: parameters::ExternalKey) -> Result<(), Fault> {
    for field in [given.managed_key_name, given.managed_key_id, given.external_key_ref] {
        field.refuse("for key material outside Keystead, use a custom key store")?;
    }
    Ok(())
}

/// An existing key stays as it is, as in Vault.
pub(crate) async fn create(
    call: &Call<'_>,
    name: KeyName<'_>,
    new: NewKey,
) -> Result<Output, Fault> {
    let Some(key) = new.create(call, &name).await? else { return read(call, name).await };
    // The key exists now, also for a caller who may not read its public key.
    let public_keys = public_keys::of(call, &name, &key).await.unwrap_or_default();
    Ok(describe(&name, &key, &public_keys))
}
