//! Activate, Revoke and Destroy.

use keystead_kmip_wire::codes::{Operation, Reason, State};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_state_machine::proto::{ChangeStoredKeys, StoredKeyUpdate};
use keystead_stored_keys::{Step, action, update_of};

use super::call::{Call, Response, id_item};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::object::{self, Object};

/// The values of Revocation Reason Code that say that a key is compromised.
const COMPROMISES: [u32; 2] = [2, 3];
const MAX_REVOCATION_MESSAGE_BYTES: usize = 1024;

pub(super) async fn activate(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let id = call.take_id(&mut payload)?;
    payload.finish()?;
    call.update(Operation::Activate, &id, &|object| {
        if object.state(call.now) != State::PreActive {
            return Err(Fault::denied("Only an object that is Pre-Active can be activated."));
        }
        object.attributes.set(tags::ACTIVATION_DATE, Value::DateTime(call.now));
        Ok(())
    })
    .await?;
    Ok(vec![id_item(&id)])
}

pub(super) async fn revoke(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let id = call.take_id(&mut payload)?;
    let mut reason = payload.required(tags::REVOCATION_REASON, Fields::structure)?;
    let code = reason.required(tags::REVOCATION_REASON_CODE, Fields::enumeration)?;
    let message = reason.text(tags::REVOCATION_MESSAGE)?;
    let occurred = payload.date(tags::COMPROMISE_OCCURRENCE_DATE)?;
    reason.finish().and(payload.finish())?;
    if message.as_ref().is_some_and(|text| text.len() > MAX_REVOCATION_MESSAGE_BYTES) {
        return Err(Fault::invalid("Revocation Message has more than 1 KiB."));
    }
    let mut reason = vec![Item::enumeration(tags::REVOCATION_REASON_CODE, code)];
    reason.extend(message.map(|text| Item::text(tags::REVOCATION_MESSAGE, text)));
    call.update(Operation::Revoke, &id, &|object| {
        let now = call.now;
        match (COMPROMISES.contains(&code), object.state(now)) {
            // A client that has missed the response may repeat the request.
            (_, State::Compromised) | (false, State::Deactivated) => return Ok(()),
            (true, _) => {
                let occurred =
                    occurred.or(object.attributes.date(tags::INITIAL_DATE)).unwrap_or(now);
                object.attributes.set(tags::COMPROMISE_OCCURRENCE_DATE, Value::DateTime(occurred));
                object.attributes.set(tags::COMPROMISE_DATE, Value::DateTime(now));
                object.set_state(State::Compromised);
            }
            (false, State::Active) => {
                object.attributes.set(tags::DEACTIVATION_DATE, Value::DateTime(now))
            }
            (false, _) => {
                let text = "An object that is Pre-Active can only be revoked as compromised.";
                return Err(Fault::new(Reason::IllegalOperation, text));
            }
        }
        object.attributes.set(tags::REVOCATION_REASON, Value::Structure(reason.clone()));
        Ok(())
    })
    .await?;
    Ok(vec![id_item(&id)])
}

pub(super) async fn destroy(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let id = call.take_id(&mut payload)?;
    payload.finish()?;
    let step = Step { event_name: Operation::Destroy.name(), action: action::DESTROY, id: &id };
    call.scope
        .change(step, &|view| {
            let record = object::find_live(view, call.scope.key, &id)?;
            if Object::of(record)?.state(call.now) == State::Active {
                return Err(Fault::denied("An object that is Active must be revoked first."));
            }
            let update = StoredKeyUpdate { is_destroyed: true, ..update_of(record) };
            Ok((ChangeStoredKeys { updated: vec![update], ..Default::default() }, ()))
        })
        .await?;
    Ok(vec![id_item(&id)])
}
