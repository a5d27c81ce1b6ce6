use keystead_kmip_wire::codes::Reason;
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};

use super::{Attribute, Attributes, take_attribute_names};
use crate::fault::Fault;
use crate::fields::Fields;

fn attribute(name: &str, value: Value) -> Item {
    let parts = [Item::text(tags::ATTRIBUTE_NAME, name), Item::new(tags::ATTRIBUTE_VALUE, value)];
    Item::structure(tags::ATTRIBUTE, parts)
}

fn length(bits: i32) -> Item {
    attribute("Cryptographic Length", Value::Integer(bits))
}

fn group(name: &str) -> Item {
    attribute("Object Group", Value::Text(name.into()))
}

fn payload(items: Vec<Item>) -> Fields {
    Fields::of(Item::structure(tags::REQUEST_PAYLOAD, items)).unwrap()
}

fn read_template(items: Vec<Item>) -> Result<Attributes, Fault> {
    let template = Item::structure(tags::TEMPLATE_ATTRIBUTE, items);
    Attributes::read_template(&mut payload(vec![template]), tags::TEMPLATE_ATTRIBUTE)
}

fn indexes(attributes: &Attributes) -> Vec<i32> {
    attributes.0.iter().map(|attribute| attribute.index).collect()
}

#[test]
fn a_template_with_a_wrong_attribute_is_refused() {
    let cases = [
        (vec![attribute("Colour", Value::Integer(1))], Reason::FeatureNotSupported),
        (vec![Item::structure(tags::NAME, [])], Reason::FeatureNotSupported),
        (vec![Item::structure(tags::ATTRIBUTE, [])], Reason::MissingData),
        (vec![attribute("Cryptographic Length", Value::Enumeration(256))], Reason::InvalidField),
        (vec![attribute("Name", Value::Structure(Vec::new()))], Reason::InvalidField),
        (vec![attribute("State", Value::Enumeration(2))], Reason::InvalidField),
        (vec![attribute("y-of-a-server", Value::Integer(1))], Reason::InvalidField),
        (vec![length(128), length(256)], Reason::InvalidField),
    ];
    for (row, (items, reason)) in cases.into_iter().enumerate() {
        assert_eq!(read_template(items).err().map(|fault| fault.reason), Some(reason), "row {row}");
    }
}

#[test]
fn equal_values_count_once_and_other_instances_get_the_next_index() {
    let items = vec![length(256), length(256), group("a"), group("b"), group("a")];
    assert_eq!(indexes(&read_template(items).unwrap()), [0, 0, 1]);
}

#[test]
fn a_second_instance_of_a_single_attribute_is_an_illegal_operation() {
    let mut attributes = read_template(vec![length(256)]).unwrap();
    let fault = attributes.add(Attribute::read(length(128)).unwrap()).err().unwrap();
    assert_eq!(fault.reason, Reason::IllegalOperation);
}

#[test]
fn a_specific_template_replaces_single_attributes_and_adds_to_the_others() {
    let mut common = read_template(vec![group("a"), length(2048)]).unwrap();
    common.override_with(read_template(vec![group("b"), length(4096)]).unwrap()).unwrap();
    assert!(common == read_template(vec![group("a"), group("b"), length(4096)]).unwrap());
}

#[test]
fn attributes_come_back_from_their_stored_form() {
    let items = vec![group("a"), group("b"), attribute("x-own", Value::Boolean(true))];
    for attribute in read_template(items).unwrap().0 {
        assert!(Attribute::from_stored(attribute.to_stored()).unwrap() == attribute);
    }
}

#[test]
fn the_limits_count_only_the_attributes_of_the_client() {
    let groups = |count: usize| (0..count).map(|number| group(&number.to_string())).collect();
    assert_eq!(read_template(groups(101)).err().unwrap().reason, Reason::InvalidField);
    let mut full = read_template(groups(100)).unwrap();
    full.set(tags::STATE, Value::Enumeration(2));
    full.check_limits().unwrap();
    full.add(Attribute::read(length(256)).unwrap()).unwrap();
    assert_eq!(full.check_limits().unwrap_err().reason, Reason::InvalidField);

    let large = read_template(vec![group(&"a".repeat(16 * 1024))]).unwrap();
    assert_eq!(large.check_limits().unwrap_err().reason, Reason::InvalidField);
}

#[test]
fn requested_names_are_distinct_texts_and_at_most_200() {
    let name = |number: i32| Item::text(tags::ATTRIBUTE_NAME, format!("x-{number}"));
    let read = |items| take_attribute_names(&mut payload(items));
    assert_eq!(read((0..200).map(name).collect()).unwrap().len(), 200);
    let number = Item::integer(tags::ATTRIBUTE_NAME, 1);
    for items in [(0..201).map(name).collect(), vec![name(1), name(1)], vec![number]] {
        assert_eq!(read(items).unwrap_err().reason, Reason::InvalidMessage);
    }
}
