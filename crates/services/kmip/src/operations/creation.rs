//! Create, Create Key Pair, Register and Re-key.

use keystead_api::kms::DataKeyPairSpec;
use keystead_crypto::{random, rsa_encoding};
use keystead_kmip_wire::attribute_rules::Setter;
use keystead_kmip_wire::codes::{ObjectType, Operation, Reason, algorithm, key_format, link_type};
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_kmip_wire::{tags, take_key_value_attributes};
use keystead_state_machine::proto::{ChangeStoredKeys, NewStoredKey};
use keystead_stored_keys::{Step, action};
use keystead_types::RequestId;

use super::call::{Call, Response, id_item, names_to_reserve};
use crate::attributes::Attributes;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::key_block::Frame;
use crate::object::{self, Object};

/// Re-key with an Offset moves these dates along with the Activation Date.
const LIFE_CYCLE_DATES: [u32; 4] = [
    tags::ACTIVATION_DATE,
    tags::PROCESS_START_DATE,
    tags::PROTECT_STOP_DATE,
    tags::DEACTIVATION_DATE,
];

pub(super) async fn create(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let object_type = payload.required(tags::OBJECT_TYPE, Fields::enumeration)?;
    let attributes = Attributes::read_template(&mut payload, tags::TEMPLATE_ATTRIBUTE)?;
    payload.finish()?;
    if object_type != ObjectType::SymmetricKey.code() {
        return Err(Fault::invalid("Create makes only symmetric keys."));
    }
    let (id, kind) = (new_id()?, symmetric_kind(&attributes)?);
    let (secret, ciphertext) = call.scope.generate(&id, kind.1 / 8).await?;
    let frame = Frame::of_new_key(ObjectType::SymmetricKey, key_format::RAW, kind);
    let record = generated(call, frame, &secret, attributes)?.to_new_record(&id, &ciphertext);
    add(call, Operation::Create, vec![record]).await?;
    Ok(vec![Item::enumeration(tags::OBJECT_TYPE, object_type), id_item(&id)])
}

pub(super) async fn register(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let mut attributes = Attributes::read_template(&mut payload, tags::TEMPLATE_ATTRIBUTE)?;
    let of_key_value = take_key_value_attributes(payload.remaining());
    attributes.add_from_creator(Fields::of(Item::structure(tags::KEY_VALUE, of_key_value))?)?;
    let (frame, secret) = Frame::split(&mut payload)?;
    payload.finish()?;
    frame.check_cluster_version(&call.scope.own_view())?;
    let object = Object::new(frame, &secret, attributes, call.now)?;
    object.attributes.check_limits()?;
    let id = new_id()?;
    let record = object.to_new_record(&id, &call.scope.encrypt(&id, &secret).await?);
    add(call, Operation::Register, vec![record]).await?;
    Ok(vec![id_item(&id)])
}

pub(super) async fn create_key_pair(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let common = Attributes::read_template(&mut payload, tags::COMMON_TEMPLATE_ATTRIBUTE)?;
    let (mut of_private, mut of_public) = (common.clone(), common);
    of_private.override_with(Attributes::read_template(
        &mut payload,
        tags::PRIVATE_KEY_TEMPLATE_ATTRIBUTE,
    )?)?;
    of_public.override_with(Attributes::read_template(
        &mut payload,
        tags::PUBLIC_KEY_TEMPLATE_ATTRIBUTE,
    )?)?;
    payload.finish()?;
    let kind = kind_of(&of_private)?;
    if kind_of(&of_public)? != kind {
        return Err(Fault::invalid("Both keys of a pair need the same algorithm and length."));
    }
    let spec = match kind {
        (algorithm::RSA, 2048) => DataKeyPairSpec::Rsa2048,
        (algorithm::RSA, 3072) => DataKeyPairSpec::Rsa3072,
        (algorithm::RSA, 4096) => DataKeyPairSpec::Rsa4096,
        _ => {
            return Err(Fault::unsupported(
                "Create Key Pair makes RSA keys of 2048, 3072 or 4096 bits.",
            ));
        }
    };
    let (private_id, public_id) = (new_id()?, new_id()?);
    of_private.add_link(link_type::PUBLIC_KEY, &public_id)?;
    of_public.add_link(link_type::PRIVATE_KEY, &private_id)?;
    let (private, public) = call.scope.generate_pair(&private_id, spec).await?;
    let mut records = Vec::new();
    for (id, object_type, secret, attributes) in [
        (&private_id, ObjectType::PrivateKey, rsa_encoding::pkcs1_of_pkcs8(&private), of_private),
        (&public_id, ObjectType::PublicKey, rsa_encoding::pkcs1_of_spki(&public), of_public),
    ] {
        let secret = secret.ok_or_else(Fault::internal)?;
        let frame = Frame::of_new_key(object_type, key_format::PKCS1, kind);
        let object = generated(call, frame, secret, attributes)?;
        records.push(object.to_new_record(id, &call.scope.encrypt(id, secret).await?));
    }
    add(call, Operation::CreateKeyPair, records).await?;
    Ok(vec![
        Item::text(tags::PRIVATE_KEY_UNIQUE_IDENTIFIER, private_id),
        Item::text(tags::PUBLIC_KEY_UNIQUE_IDENTIFIER, public_id),
    ])
}

/// Creates a key that takes over the names of an old one. One command changes both.
pub(super) async fn re_key(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let old_id = call.take_id(&mut payload)?;
    let offset = payload.interval(tags::OFFSET)?;
    let given = Attributes::read_template(&mut payload, tags::TEMPLATE_ATTRIBUTE)?;
    payload.finish()?;
    if offset.is_some() && LIFE_CYCLE_DATES.iter().any(|date| given.get(*date).is_some()) {
        return Err(Fault::new(Reason::InvalidMessage, "Give either an Offset or dates."));
    }
    let inherited = |old: &Object| inherit(old, &old_id, (offset, given.clone()), call.now);
    let old = Object::of(&*call.read(Operation::ReKey, &old_id).await?)?;
    let (id, kind) = (new_id()?, symmetric_kind(&inherited(&old)?)?);
    let (secret, ciphertext) = call.scope.generate(&id, kind.1 / 8).await?;
    let step = Step { event_name: Operation::ReKey.name(), action: action::CREATE, id: &id };
    call.scope
        .change(step, &|view| {
            let record = object::find_live(view, call.scope.key, &old_id)?;
            let mut old = Object::of(record)?;
            let frame = Frame::of_new_key(ObjectType::SymmetricKey, key_format::RAW, kind);
            let new =
                generated(call, frame, &secret, inherited(&old)?)?.to_new_record(&id, &ciphertext);
            old.attributes.remove(tags::NAME);
            old.attributes.add_link(link_type::REPLACEMENT, &id)?;
            old.attributes.check_limits()?;
            old.note_change(call.now);
            let free_names = names_to_reserve(&new.names, &record.names);
            let (added, updated) = (vec![new], vec![old.to_update(record)]);
            Ok::<_, Fault>((ChangeStoredKeys { key: None, added, updated, free_names }, ()))
        })
        .await?;
    call.placeholder = Some(id.clone());
    Ok(vec![id_item(&id)])
}

/// Returns the attributes of the key that replaces `old`.
fn inherit(
    old: &Object,
    old_id: &str,
    (offset, given): (Option<u32>, Attributes),
    now: i64,
) -> Result<Attributes, Fault> {
    if old.frame.object_type != ObjectType::SymmetricKey {
        return Err(Fault::denied("Only a symmetric key can be re-keyed."));
    }
    let mut attributes = old.attributes.clone();
    attributes.0.retain(|one| one.name.setter() != Setter::Server);
    [tags::LINK, tags::ORIGINAL_CREATION_DATE, tags::RANDOM_NUMBER_GENERATOR]
        .into_iter()
        .for_each(|tag| attributes.remove(tag));
    attributes.add_link(link_type::REPLACED, old_id)?;
    // Revoke has set this date, and the new key is not revoked.
    if old.attributes.get(tags::REVOCATION_REASON).is_some()
        && old.has_reached(tags::DEACTIVATION_DATE, now)
    {
        attributes.remove(tags::DEACTIVATION_DATE);
    }
    if let Some(offset) = offset {
        let activation = now + i64::from(offset);
        let shift =
            activation.saturating_sub(attributes.date(tags::ACTIVATION_DATE).unwrap_or(activation));
        for tag in LIFE_CYCLE_DATES {
            if let Some(date) = attributes.date(tag) {
                attributes.set(tag, Value::DateTime(date.saturating_add(shift)));
            }
        }
        attributes.set(tags::ACTIVATION_DATE, Value::DateTime(activation));
    }
    attributes.override_with(given).map(|()| attributes)
}

/// Returns an object whose secret Keystead has generated.
fn generated(
    call: &Call<'_>,
    frame: Frame,
    secret: &[u8],
    mut attributes: Attributes,
) -> Result<Object, Fault> {
    if attributes.get(tags::ORIGINAL_CREATION_DATE).is_none() {
        attributes.set(tags::ORIGINAL_CREATION_DATE, Value::DateTime(call.now));
    }
    let object = Object::new(frame, secret, attributes, call.now)?;
    object.attributes.check_limits().map(|()| object)
}

/// Stores new objects, and puts the first into the ID Placeholder.
async fn add(
    call: &mut Call<'_>,
    operation: Operation,
    added: Vec<NewStoredKey>,
) -> Result<(), Fault> {
    let free_names = added.iter().flat_map(|new| names_to_reserve(&new.names, &[])).collect();
    let id = added[0].id.clone();
    let change = ChangeStoredKeys { added, free_names, ..Default::default() };
    let step = Step { event_name: operation.name(), action: action::CREATE, id: &id };
    call.scope.change(step, &|_| Ok::<_, Fault>((change.clone(), ()))).await?;
    call.placeholder = Some(id);
    Ok(())
}

fn new_id() -> Result<String, Fault> {
    Ok(RequestId::from_random(random::bytes().map_err(|_| Fault::internal())?).to_string())
}

/// Returns the algorithm and the length in bits of a key that is to be generated.
fn kind_of(attributes: &Attributes) -> Result<(u32, i32), Fault> {
    for tag in [tags::CRYPTOGRAPHIC_DOMAIN_PARAMETERS, tags::RANDOM_NUMBER_GENERATOR] {
        if attributes.get(tag).is_some() {
            let name = tags::describe(tag);
            return Err(Fault::unsupported(format!(
                "A client cannot choose the {name} of a new key."
            )));
        }
    }
    attributes.check_limits()?;
    let needed = |tag| Fault::invalid(format!("The attribute {} is missing.", tags::describe(tag)));
    let algorithm = attributes.get(tags::CRYPTOGRAPHIC_ALGORITHM).and_then(Value::as_enumeration);
    let bits = attributes.get(tags::CRYPTOGRAPHIC_LENGTH).and_then(Value::as_integer);
    Ok((
        algorithm.ok_or_else(|| needed(tags::CRYPTOGRAPHIC_ALGORITHM))?,
        bits.ok_or_else(|| needed(tags::CRYPTOGRAPHIC_LENGTH))?,
    ))
}

fn symmetric_kind(attributes: &Attributes) -> Result<(u32, i32), Fault> {
    match kind_of(attributes)? {
        kind @ (algorithm::AES, 128 | 192 | 256) => Ok(kind),
        (algorithm::AES, _) => Err(Fault::invalid("An AES key has 128, 192 or 256 bits.")),
        kind @ (algorithm::HMAC_SHA1..=algorithm::HMAC_SHA512, bits @ 128..=1024)
            if bits % 8 == 0 =>
        {
            Ok(kind)
        }
        _ => Err(Fault::unsupported(
            "Keystead generates AES keys, and HMAC keys of 128 to 1024 bits.",
        )),
    }
}
