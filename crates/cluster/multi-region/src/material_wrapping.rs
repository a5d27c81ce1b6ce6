//! Unwraps the key material in outgoing messages, and wraps the key material in incoming ones.

use keystead_crypto::material::{KeyMaterial, MaterialBinding};
use keystead_state_machine::proto::region_message::Kind;
use keystead_state_machine::proto::{RegionMessage, SharedKeyRecord};
use keystead_state_machine::{Key, View};
use keystead_types::{KeyId, KeySpec, KeyUsage, MaterialId, Origin};

use super::ExchangeError;
use crate::PeerExchange;

impl PeerExchange {
    /// Prepares an outbox message for sending. Afterwards, its `wrapped` fields hold plaintext.
    pub(super) fn unwrap_outgoing_material(
        &self,
        view: &View,
        message: &RegionMessage,
    ) -> Result<RegionMessage, ExchangeError> {
        let mut message = view.message_to_send(message);
        let key = key_of(view, &message);
        if let (Some(shared), Some(key)) = (shared_properties_mut(&mut message), key) {
            for record in &mut shared.materials {
                if record.wrapped.is_empty() {
                    continue;
                }
                let material = key.materials.iter().find(|one| one.id.bytes()[..] == record.id[..]);
                let material = material.ok_or(ExchangeError::Crypto)?;
                record.wrapped =
                    self.region.unwrapped_material(view, key, material)?.encode().to_vec();
            }
        }
        Ok(message)
    }

    /// Wraps the plaintext key material in a received message, so that this Region can store it.
    /// For material that this Region already has, it reuses the stored wrapped form.
    pub(super) fn wrap_incoming_material(
        &self,
        view: &View,
        mut message: RegionMessage,
    ) -> Result<RegionMessage, ExchangeError> {
        // If this Region does not have the key, the material is dropped from the message.
        let key = key_of(view, &message).cloned();
        let Some(shared) = shared_properties_mut(&mut message) else { return Ok(message) };
        let of = key.as_deref().and_then(|key| Some((key, key_attributes(shared)?)));
        for record in &mut shared.materials {
            let plain = std::mem::take(&mut record.wrapped);
            let Some((key, (spec, usage, origin))) = of else { continue };
            if plain.is_empty() {
                continue;
            }
            let id = record.id.as_slice().try_into().map_err(|_| ExchangeError::InvalidPayload)?;
            let id = MaterialId::new(id);
            let own = key.materials.iter().find(|one| one.id == id && one.is_present());
            record.wrapped = match own {
                Some(own) => own.wrapped.to_vec(),
                None => {
                    let material = KeyMaterial::decode(spec, &plain)
                        .map_err(|_| ExchangeError::InvalidPayload)?;
                    let binding = MaterialBinding {
                        account: key.account,
                        key_id: key.id,
                        material_id: id,
                        spec,
                        usage,
                        origin,
                    };
                    self.region.wrap_with_binding(view, &binding, &material)?
                }
            };
        }
        Ok(message)
    }
}

fn shared_properties_mut(message: &mut RegionMessage) -> Option<&mut SharedKeyRecord> {
    match message.kind.as_mut()? {
        Kind::Offer(offer) => offer.shared.as_mut(),
        Kind::Change(change) => change.shared.as_mut(),
        Kind::TakeOver(question) => question.shared.as_mut(),
        _ => None,
    }
}

fn key_of<'v>(view: &'v View, message: &RegionMessage) -> Option<&'v std::sync::Arc<Key>> {
    let id = message.key_id.as_slice().try_into().ok()?;
    view.key(&KeyId::new(id, true))
}

fn key_attributes(shared: &SharedKeyRecord) -> Option<(KeySpec, KeyUsage, Origin)> {
    Some((
        KeySpec::from_code(u16::try_from(shared.spec).ok()?)?,
        KeyUsage::from_code(u16::try_from(shared.usage).ok()?)?,
        Origin::from_code(u16::try_from(shared.origin).ok()?)?,
    ))
}
