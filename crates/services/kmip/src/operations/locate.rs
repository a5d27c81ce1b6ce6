//! Locate. Clients take an empty answer as the signal to make a new key. So every filter is applied or
//! refused, and no failure looks like an empty answer.

use std::sync::Arc;

use keystead_crypto::digest::sha256;
use keystead_kmip_wire::codes::{Operation, Reason};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value, encode_all};
use keystead_state_machine::View;
use keystead_state_machine::proto::StoredKeyRecord;
use keystead_stored_keys::{Step, action};
use keystead_types::KeyId;

use super::call::{Call, Response, id_item};
use crate::attributes::{self, Attribute, Attributes};
use crate::bookmarks::Bookmark;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::object::{Object, is_object};

const MAX_FOUND: usize = 10_000;
/// This bounds the cost of looking at one object.
const MAX_FILTER_FIELDS: usize = 32;
/// A search lets other requests run after it has looked at so many objects.
const OBJECTS_PER_TURN: usize = 256;
const ON_LINE_STORAGE: i32 = 1;
const ARCHIVAL_STORAGE: i32 = 2;
/// The specification equates the largest date with one that is not set.
const UNSET_DATE: Value = Value::DateTime(i64::MAX);

/// The newest objects come first.
pub(super) async fn locate(call: &mut Call<'_>, mut payload: Fields) -> Response {
    call.placeholder = None;
    let maximum_items = count(&mut payload, tags::MAXIMUM_ITEMS)?;
    // Clients that have no limit send 0.
    let most = maximum_items.filter(|most| *most > 0);
    let offset = count(&mut payload, tags::OFFSET_ITEMS)?.unwrap_or(0);
    let search = sha256(&encode_all(payload.remaining()));
    let storage = payload.integer(tags::STORAGE_STATUS_MASK)?.unwrap_or(ON_LINE_STORAGE);
    let mut filters = attributes::read_all(&mut payload)?;
    // FortiGate puts its filters here.
    if let Some(mut template) = payload.structure(tags::TEMPLATE_ATTRIBUTE)? {
        filters.extend(attributes::read_all(&mut template)?);
        template.finish()?;
    }
    payload.finish()?;
    if !(1..=ON_LINE_STORAGE | ARCHIVAL_STORAGE).contains(&storage) {
        return Err(Fault::invalid("Storage Status Mask must be 1, 2 or 3."));
    }
    let size = |one: &Attribute| match &one.value {
        Value::Structure(fields) => fields.len().max(1),
        _ => 1,
    };
    if filters.iter().map(size).sum::<usize>() > MAX_FILTER_FIELDS {
        return Err(Fault::invalid(format!("The filters have over {MAX_FILTER_FIELDS} values.")));
    }
    let step = Step { event_name: Operation::Locate.name(), action: action::LIST, id: "" };
    let view = call.scope.read(step, &|view| Ok::<_, Fault>(view.clone())).await?;
    // Keystead archives no objects.
    let candidates =
        candidates(&view, call.scope.key, &filters).filter(|_| storage != ARCHIVAL_STORAGE);
    let bookmark = call.bookmarks.resume(search, offset, call.now);
    let mut skipped = bookmark.as_ref().map_or(0, |mark| *mark.next_offsets.start());
    let mut found = Vec::new();
    for (number, record) in (1..).zip(candidates) {
        if number % OBJECTS_PER_TURN == 0 {
            tokio::task::yield_now().await;
        }
        let is_behind = bookmark.as_ref().is_some_and(|mark| record.age() <= mark.last);
        if is_behind || !is_object(record) || !matches(record, &filters, call.now)? {
            continue;
        }
        if skipped < offset {
            skipped += 1;
            continue;
        }
        if found.len() == MAX_FOUND {
            let text =
                format!("More than {MAX_FOUND} objects match. Use Maximum Items and Offset Items.");
            return Err(Fault::new(Reason::ResponseTooLarge, text));
        }
        found.push(record);
        if Some(found.len()) == most {
            break;
        }
    }
    let last_to_archive = found.iter().copied().max_by_key(|record| record.unarchived_index);
    call.scope.wait_for_archive(last_to_archive).await?;
    if let [only] = found[..] {
        call.placeholder = Some(only.id.clone());
    }
    if let Some((last, most)) = found.last().zip(most) {
        let next_offsets = offset + found.len()..=offset + most;
        call.bookmarks.add(Bookmark { search, next_offsets, last: last.age(), time: call.now });
    }
    // Some clients take every field of a page for an identifier. So only a client that asks for the
    // count gets it, which it does with a Maximum Items of 0.
    let located = (call.minor >= 3 && maximum_items == Some(0))
        .then(|| Item::integer(tags::LOCATED_ITEMS, (skipped + found.len()) as i32));
    Ok(located.into_iter().chain(found.iter().map(|record| id_item(&record.id))).collect())
}

fn count(payload: &mut Fields, tag: u32) -> Result<Option<usize>, Fault> {
    let count = payload.integer(tag)?.map(usize::try_from).transpose();
    count.map_err(|_| Fault::invalid(format!("{} is negative.", tags::describe(tag))))
}

/// Returns the live stored keys that may match. A name or an identifier needs no search.
fn candidates<'v>(
    view: &'v View,
    key: KeyId,
    filters: &[Attribute],
) -> Box<dyn Iterator<Item = &'v Arc<StoredKeyRecord>> + Send + 'v> {
    let stored = view.stored_keys();
    let id = filters
        .iter()
        .find(|one| one.is(tags::UNIQUE_IDENTIFIER))
        .and_then(|one| one.value.as_text());
    let is_live = |record: &&Arc<StoredKeyRecord>| !record.is_destroyed();
    match (id, filters.iter().find_map(Attribute::name_value)) {
        (Some(id), _) => Box::new(stored.get(key, id).into_iter().filter(is_live)),
        (None, Some(name)) => Box::new(stored.named(key, name).take_while(is_live)),
        (None, None) => Box::new(stored.live(key)),
    }
}

fn matches(record: &StoredKeyRecord, filters: &[Attribute], now: i64) -> Result<bool, Fault> {
    if filters.is_empty() {
        return Ok(true);
    }
    let attributes = Object::of(record)?.visible_attributes(record, now);
    Ok(filters.iter().all(|filter| passes(&attributes, filter, filters)))
}

fn passes(attributes: &Attributes, filter: &Attribute, all_filters: &[Attribute]) -> bool {
    if attributes.instances(&filter.name).next().is_none() {
        return all_filters
            .iter()
            .any(|other| other.name == filter.name && other.value == UNSET_DATE);
    }
    attributes.instances(&filter.name).any(|own| match (&own.value, &filter.value) {
        // Two instances of a date give a range.
        (Value::DateTime(own), Value::DateTime(_)) => {
            let of_name = all_filters.iter().filter(|other| other.name == filter.name);
            let dates = of_name.filter_map(|other| other.value.as_date());
            (dates.clone().min()..=dates.max()).contains(&Some(*own))
        }
        (Value::Integer(own), Value::Integer(bits))
            if filter.is(tags::CRYPTOGRAPHIC_USAGE_MASK) =>
        {
            own & bits == *bits
        }
        // A filter may leave out fields of a structure.
        (Value::Structure(own), Value::Structure(fields)) => {
            fields.iter().all(|field| own.contains(field))
        }
        (own, wanted) => own == wanted,
    })
}
