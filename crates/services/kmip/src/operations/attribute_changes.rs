//! Add Attribute, Modify Attribute and Delete Attribute.

use keystead_kmip_wire::attribute_rules::Setter;
use keystead_kmip_wire::codes::{Operation, Reason, State};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::Item;

use super::call::{Call, Response, id_item};
use crate::attributes::{Attribute, AttributeName};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::object::Object;

pub(super) async fn add(call: &mut Call<'_>, payload: Fields) -> Response {
    let (id, attribute) = read(call, payload)?;
    if attribute.index != 0 {
        return Err(Fault::invalid("The server chooses the Attribute Index of a new instance."));
    }
    let added = call
        .update(Operation::AddAttribute, &id, &|object| {
            check_changeable(object, &attribute.name, call.now)?;
            let added = object.attributes.add(attribute.clone())?;
            object.attributes.check_limits().map(|()| added)
        })
        .await?;
    Ok(vec![id_item(&id), added.to_item()])
}

pub(super) async fn modify(call: &mut Call<'_>, payload: Fields) -> Response {
    let (id, attribute) = read(call, payload)?;
    call.update(Operation::ModifyAttribute, &id, &|object| {
        check_changeable(object, &attribute.name, call.now)?;
        let place = place_of(object, &attribute.name, attribute.index)?;
        object.attributes.0[place] = attribute.clone();
        object.attributes.check_limits()
    })
    .await?;
    Ok(vec![id_item(&id), attribute.to_item()])
}

pub(super) async fn delete(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let id = call.take_id(&mut payload)?;
    let name = AttributeName::parse(&payload.required(tags::ATTRIBUTE_NAME, Fields::text)?)?;
    let index = payload.integer(tags::ATTRIBUTE_INDEX)?.unwrap_or(0);
    payload.finish()?;
    let deleted = call
        .update(Operation::DeleteAttribute, &id, &|object| {
            if name.setter() != Setter::Client {
                return Err(Fault::denied(format!("{} cannot be deleted.", name.as_str())));
            }
            let place = place_of(object, &name, index)?;
            Ok(object.attributes.0.remove(place))
        })
        .await?;
    Ok(vec![id_item(&id), deleted.to_item()])
}

fn read(call: &Call<'_>, mut payload: Fields) -> Result<(String, Attribute), Fault> {
    let id = call.take_id(&mut payload)?;
    let attribute = payload.required(tags::ATTRIBUTE, Fields::take)?;
    payload.finish()?;
    Ok((id, Attribute::read(Item::new(tags::ATTRIBUTE, attribute))?))
}

fn place_of(object: &Object, name: &AttributeName, index: i32) -> Result<usize, Fault> {
    let place = object.attributes.0.iter().position(|one| one.name == *name && one.index == index);
    place.ok_or_else(|| {
        let text = format!("The object has no {} with the index {index}.", name.as_str());
        Fault::new(Reason::ItemNotFound, text)
    })
}

fn check_changeable(object: &Object, name: &AttributeName, now: i64) -> Result<(), Fault> {
    let has_come = object.attributes.instances(name).any(|one| one.value.as_date() <= Some(now));
    let is_changeable = match (name.setter(), object.state(now)) {
        (Setter::Client, _)
        | (Setter::ClientUntilActivation | Setter::ClientUntilDate, State::PreActive) => true,
        (Setter::ClientUntilDate, State::Active) => !has_come,
        _ => false,
    };
    let refusal = || Fault::denied(format!("{} of this object cannot be changed.", name.as_str()));
    is_changeable.then_some(()).ok_or_else(refusal)
}
