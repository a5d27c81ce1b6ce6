//! Implements [`Value`] for lists and for string-to-string maps.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use serde::de::{DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{DebugValue, Value};
use crate::query::Xml;
use crate::shape::{Kind, ValueShape};
use crate::violations::Violations;

/// Limits on list items and map entries, far above what any operation accepts. Decoding stops as
/// soon as a collection exceeds its limit, so that an oversized request costs little.
const MAX_LIST_ITEMS: usize = 1000;
const MAX_MAP_ENTRIES: usize = 4096;

impl<V: Value> Value for Vec<V> {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        shape: &'static ValueShape,
        violations: &mut Violations,
    ) -> Result<Self, D::Error> {
        let marker = std::marker::PhantomData;
        deserializer.deserialize_seq(ListVisitor { shape: item_shape(shape), violations, marker })
    }

    fn write<S: Serializer>(&self, shape: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        let shape = item_shape(shape);
        let mut out = serializer.serialize_seq(Some(self.len()))?;
        for value in self {
            out.serialize_element(&SerializeValue(value, shape))?;
        }
        out.end()
    }

    fn write_xml(&self, shape: &ValueShape, xml: &mut Xml) {
        for value in self {
            xml.element("member", |xml| value.write_xml(item_shape(shape), xml));
        }
    }

    fn check(&self, shape: &ValueShape, violations: &mut Violations) {
        if violations.record_if_too_many_items(self.len(), MAX_LIST_ITEMS) {
            return;
        }
        violations.check_length(shape, self.len(), None);
        let shape = item_shape(shape);
        for (index, value) in self.iter().enumerate() {
            violations.enter_item(index);
            value.check(shape, violations);
            violations.leave();
        }
    }

    fn fmt_debug(&self, shape: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.iter().map(|value| DebugValue(value, item_shape(shape))))
            .finish()
    }

    fn normalise(&mut self, shape: &ValueShape) -> bool {
        let shape = item_shape(shape);
        for value in self {
            value.normalise(shape);
        }
        true
    }
}

impl Value for BTreeMap<String, String> {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        _: &'static ValueShape,
        violations: &mut Violations,
    ) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MapVisitor { violations })
    }

    fn write<S: Serializer>(&self, _: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        self.serialize(serializer)
    }

    fn write_xml(&self, _: &ValueShape, xml: &mut Xml) {
        for (key, value) in self {
            xml.element("entry", |xml| {
                xml.text_element("key", key);
                xml.text_element("value", value);
            });
        }
    }

    fn check(&self, shape: &ValueShape, violations: &mut Violations) {
        if !violations.record_if_too_many_items(self.len(), MAX_MAP_ENTRIES) {
            violations.check_length(shape, self.len(), None);
        }
    }

    fn fmt_debug(&self, _: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

fn item_shape(shape: &ValueShape) -> &ValueShape {
    match shape.kind {
        Kind::List(item) => item,
        _ => shape,
    }
}

/// Pairs a value with its shape, so that serde can serialise the value.
pub(super) struct SerializeValue<'a, V>(pub(super) &'a V, pub(super) &'a ValueShape);

impl<V: Value> Serialize for SerializeValue<'_, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.write(self.1, serializer)
    }
}

/// Deserialises one list item according to `shape`.
struct ItemSeed<'a, V> {
    shape: &'static ValueShape,
    violations: &'a mut Violations,
    marker: std::marker::PhantomData<V>,
}

impl<'de, V: Value> DeserializeSeed<'de> for ItemSeed<'_, V> {
    type Value = V;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<V, D::Error> {
        V::read(deserializer, self.shape, self.violations)
    }
}

/// Deserialises a list. `shape` describes the items, not the list.
struct ListVisitor<'a, V> {
    shape: &'static ValueShape,
    violations: &'a mut Violations,
    marker: std::marker::PhantomData<V>,
}

impl<'de, V: Value> Visitor<'de> for ListVisitor<'_, V> {
    type Value = Vec<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<V>, A::Error> {
        let Self { shape, violations, marker } = self;
        let mut values = Vec::new();
        loop {
            violations.enter_item(values.len());
            let item = ItemSeed { shape, violations: &mut *violations, marker };
            let next = list.next_element_seed(item)?;
            violations.leave();
            match next {
                Some(value) => values.push(value),
                None => return Ok(values),
            }
            if violations.record_if_too_many_items(values.len(), MAX_LIST_ITEMS) {
                return Err(violations.fail_decoding("Too many items"));
            }
        }
    }
}

/// A map value. Like AWS, it accepts a string, number or Boolean, and converts it to a string.
struct ScalarText(String);

impl<'de> Deserialize<'de> for ScalarText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ScalarTextVisitor)
    }
}

struct ScalarTextVisitor;

impl Visitor<'_> for ScalarTextVisitor {
    type Value = ScalarText;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string, number or Boolean")
    }

    fn visit_str<E>(self, text: &str) -> Result<ScalarText, E> {
        Ok(ScalarText(text.to_owned()))
    }

    fn visit_string<E>(self, text: String) -> Result<ScalarText, E> {
        Ok(ScalarText(text))
    }

    fn visit_bool<E>(self, value: bool) -> Result<ScalarText, E> {
        Ok(ScalarText(value.to_string()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<ScalarText, E> {
        Ok(ScalarText(number.to_string()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<ScalarText, E> {
        Ok(ScalarText(number.to_string()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<ScalarText, E> {
        Ok(ScalarText(serde_json::Value::from(number).to_string()))
    }
}

/// Reads a map, in which no key may occur twice.
struct MapVisitor<'a> {
    violations: &'a mut Violations,
}

impl<'de> Visitor<'de> for MapVisitor<'_> {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut pairs = BTreeMap::new();
        while let Some((key, ScalarText(value))) = map.next_entry::<String, ScalarText>()? {
            match pairs.entry(key) {
                Entry::Vacant(entry) => entry.insert(value),
                Entry::Occupied(_) => return Err(self.violations.fail_decoding("Duplicate key")),
            };
            if self.violations.record_if_too_many_items(pairs.len(), MAX_MAP_ENTRIES) {
                return Err(self.violations.fail_decoding("Too many items"));
            }
        }
        Ok(pairs)
    }
}
