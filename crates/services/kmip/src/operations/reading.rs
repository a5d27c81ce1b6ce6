//! Get, Get Attributes and Get Attribute List.

use std::collections::BTreeSet;

use keystead_kmip_wire::codes::{Operation, Reason};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_stored_keys::{Fetched, Use};

use super::call::{Call, Response, id_item};
use super::wrapping::Wrapping;
use crate::attributes::{Attribute, attributes_named, take_attribute_names};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::object::{self, Object};

const NOT_WRAPPED: u32 = 1;

/// Get works in every state but Destroyed, and with any usage mask: several clients never activate.
pub(super) async fn get(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let id = call.take_id(&mut payload)?;
    let format = payload.enumeration(tags::KEY_FORMAT_TYPE)?;
    let must_be_unwrapped = payload.enumeration(tags::KEY_WRAP_TYPE)? == Some(NOT_WRAPPED);
    if payload.take(tags::KEY_COMPRESSION_TYPE)?.is_some() {
        let text = "Keystead gives a key as it was registered.";
        return Err(Fault::new(Reason::KeyCompressionTypeNotSupported, text));
    }
    let wrapping =
        payload.structure(tags::KEY_WRAPPING_SPECIFICATION)?.map(Wrapping::read).transpose()?;
    payload.finish()?;
    // These two reasons are new in version 1.4.
    let withheld = |reason, text| {
        Fault::new(if call.minor < 4 { Reason::PermissionDenied } else { reason }, text)
    };
    let Fetched { record, secret } = call
        .scope
        .fetch((&id, Use::Fetch), &|view| {
            let record = object::find_live(view, call.scope.key, &id)?;
            let object = Object::of(record)?;
            if !object.flag(tags::EXTRACTABLE, true) {
                Err(withheld(Reason::NotExtractable, "The object is not Extractable."))
            } else if object.flag(tags::SENSITIVE, false) {
                // Wrapping would not protect it, because the client can register the wrapping key.
                Err(withheld(Reason::Sensitive, "The object is Sensitive."))
            } else if must_be_unwrapped && object.frame.is_wrapped() {
                Err(Fault::unsupported(
                    "Keystead does not unwrap a key that was registered wrapped.",
                ))
            } else {
                Ok(record.clone())
            }
        })
        .await?;
    let frame = Object::of(&record)?.frame;
    let object_type = Item::enumeration(tags::OBJECT_TYPE, frame.object_type.code());
    let mut managed = frame.join(&secret, format)?;
    if let Some(wrapping) = wrapping {
        // Reading attributes needs a permission of its own.
        let attributes = match wrapping.has_attributes() {
            true => visible(call, Operation::GetAttributes, &id).await?,
            false => Vec::new(),
        };
        Box::pin(wrapping.apply(call, &mut managed, &attributes)).await?;
    }
    Ok(vec![object_type, id_item(&id), managed])
}

pub(super) async fn get_attributes(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let id = call.take_id(&mut payload)?;
    let wanted = take_attribute_names(&mut payload)?;
    payload.finish()?;
    let all = visible(call, Operation::GetAttributes, &id).await?;
    let mut response = vec![id_item(&id)];
    if wanted.is_empty() {
        response.extend(all.iter().map(Attribute::to_item));
    }
    response.extend(attributes_named(&all, &wanted));
    Ok(response)
}

pub(super) async fn get_attribute_list(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let id = call.take_id(&mut payload)?;
    payload.finish()?;
    let all = visible(call, Operation::GetAttributeList, &id).await?;
    let names = BTreeSet::from_iter(all.iter().map(|one| &one.name)).into_iter();
    let names = names.map(|name| Item::text(tags::ATTRIBUTE_NAME, name.as_str()));
    Ok([id_item(&id)].into_iter().chain(names).collect())
}

/// Returns the attributes of an object that the client's version has.
async fn visible(call: &Call<'_>, operation: Operation, id: &str) -> Result<Vec<Attribute>, Fault> {
    let record = call.read(operation, id).await?;
    let mut all = Object::of(&record)?.visible_attributes(&record, call.now).0;
    all.retain(|one| one.name.is_in_version(call.minor));
    let digest = all.iter_mut().find(|one| one.is(tags::DIGEST) && call.minor == 0);
    if let Some(Attribute { value: Value::Structure(fields), .. }) = digest {
        fields.retain(|field| field.tag != tags::KEY_FORMAT_TYPE);
    }
    Ok(all)
}
