use keystead_kmip_wire::codes::Reason;
use keystead_kmip_wire::tags::{ATTRIBUTE, ATTRIBUTE_INDEX, ATTRIBUTE_NAME};
use keystead_kmip_wire::ttlv::Item;

use super::Fields;
use crate::fault::Fault;

fn read_name(items: Vec<Item>) -> Result<String, Fault> {
    let mut fields = Fields::of(Item::structure(ATTRIBUTE, items))?;
    let name = fields.required(ATTRIBUTE_NAME, Fields::text)?;
    fields.finish().map(|()| name)
}

#[test]
fn a_field_must_be_expected_and_come_once_with_its_type() {
    let name = || Item::text(ATTRIBUTE_NAME, "x-a");
    assert_eq!(read_name(vec![name()]).unwrap(), "x-a");
    let cases = [
        (vec![], Reason::MissingData),
        (vec![name(), name()], Reason::InvalidMessage),
        (vec![Item::bytes(ATTRIBUTE_NAME, *b"x-a")], Reason::InvalidMessage),
        (vec![name(), Item::integer(ATTRIBUTE_INDEX, 0)], Reason::FeatureNotSupported),
    ];
    for (items, reason) in cases {
        assert_eq!(read_name(items.clone()).unwrap_err().reason, reason, "{items:?}");
    }
}

#[test]
fn only_a_structure_has_fields() {
    let fault = Fields::of(Item::integer(ATTRIBUTE, 1)).err().unwrap();
    assert_eq!(fault.reason, Reason::InvalidMessage);
}

#[test]
fn repeated_fields_are_taken_in_order_or_ignored_together() {
    let index = |number| Item::integer(ATTRIBUTE_INDEX, number);
    let name = || Item::text(ATTRIBUTE_NAME, "x-a");
    let items = [index(2), name(), index(1), name()];
    let mut fields = Fields::of(Item::structure(ATTRIBUTE, items)).unwrap();
    assert_eq!(fields.take_all(ATTRIBUTE_INDEX), [index(2), index(1)]);
    fields.ignore(ATTRIBUTE_NAME, "the test does not need it");
    fields.finish().unwrap();
}
