//! Fetches a stored AES key that the node itself uses for a client.

use keystead_kmip_wire::codes::{ObjectType, State, algorithm};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::Value;
use keystead_stored_keys::{Fetched, Use};

use super::call::Call;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::object::{self, Object};

/// Each has the value of its bit in Cryptographic Usage Mask.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Encrypt = 4,
    Decrypt = 8,
    WrapKey = 16,
}

/// Returns the object and the bytes of its key.
pub(super) async fn fetch(
    call: &Call<'_>,
    id: &str,
    purpose: Purpose,
) -> Result<(Object, Vec<u8>), Fault> {
    let key_use = if purpose == Purpose::Decrypt { Use::Decrypt } else { Use::Encrypt };
    let Fetched { record, secret } = call
        .scope
        .fetch((id, key_use), &|view| {
            let record = object::find_live(view, call.scope.key, id)?;
            check_usable(&Object::of(record)?, purpose, call.now).map(|()| record.clone())
        })
        .await?;
    let object = Object::of(&record)?;
    let key = object.frame.raw_key(&secret).filter(|key| [16, 24, 32].contains(&key.len()));
    let key =
        key.ok_or_else(|| Fault::denied("The object is no AES key of 128, 192 or 256 bits."))?;
    let bits = key.len() as i32 * 8;
    match object.attributes.get(tags::CRYPTOGRAPHIC_LENGTH).and_then(Value::as_integer) {
        // Release 0.5.0 encrypted with such keys, and that data must stay readable.
        Some(listed) if listed != bits && purpose != Purpose::Decrypt => {
            Err(Fault::denied(format!(
                "The key has {bits} bits, but its Cryptographic Length is {listed}. It can only decrypt."
            )))
        }
        _ => Ok((object, key)),
    }
}

/// Drops the fields of Cryptographic Parameters that mean nothing to AES.
pub(super) fn ignore_other_parameters(parameters: &mut Fields) {
    parameters.ignore(tags::KEY_ROLE_TYPE, "it only informs");
    for tag in [
        tags::HASHING_ALGORITHM,
        tags::DIGITAL_SIGNATURE_ALGORITHM,
        tags::SALT_LENGTH,
        tags::MASK_GENERATOR,
        tags::MASK_GENERATOR_HASHING_ALGORITHM,
        tags::P_SOURCE,
        tags::TRAILER_FIELD,
    ] {
        parameters.ignore(tag, "it is for other operations or algorithms");
    }
}

fn check_usable(object: &Object, purpose: Purpose, now: i64) -> Result<(), Fault> {
    let (attributes, state) = (&object.attributes, object.state(now));
    let is_aes =
        attributes.get(tags::CRYPTOGRAPHIC_ALGORITHM) == Some(&Value::Enumeration(algorithm::AES));
    if object.frame.object_type != ObjectType::SymmetricKey || !is_aes {
        return Err(Fault::unsupported("Keystead encrypts and decrypts only with AES keys."));
    }
    let is_in_use = match purpose {
        Purpose::Encrypt | Purpose::WrapKey => {
            state == State::Active && !object.has_reached(tags::PROTECT_STOP_DATE, now)
        }
        Purpose::Decrypt => {
            let start = attributes.date(tags::PROCESS_START_DATE);
            state != State::PreActive && start.is_none_or(|start| start <= now)
        }
    };
    if !is_in_use {
        let text =
            format!("The key is {}. Its state or its dates do not allow this use.", state.name());
        return Err(Fault::denied(text));
    }
    match attributes.get(tags::CRYPTOGRAPHIC_USAGE_MASK).and_then(Value::as_integer) {
        Some(mask) if mask & (purpose as i32) == 0 => {
            Err(Fault::denied("Cryptographic Usage Mask does not allow this use."))
        }
        _ => Ok(()),
    }
}
