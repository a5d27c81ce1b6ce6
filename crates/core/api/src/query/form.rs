//! A serde deserializer for form parameters. It reads their dotted names as paths in a tree:
//! `Tags.member.1.Key` is the field `Key` of the first item of the list `Tags`.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::{MapDeserializer, SeqDeserializer, StrDeserializer};
use serde::de::{self, Deserializer, IntoDeserializer, Visitor};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::Params;

/// The parameters whose names share a prefix.
#[derive(Default)]
pub(super) struct FormNode<'a> {
    /// The value of the parameter whose name is exactly the prefix.
    text: Option<&'a str>,
    /// The other parameters: the rest of each name, and the value.
    descendants: Vec<(&'a str, &'a str)>,
}

impl<'a> FormNode<'a> {
    /// Returns the node that holds all parameters of a request.
    pub(super) fn root(params: &'a Params) -> Self {
        Self { text: None, descendants: params.iter().collect() }
    }

    /// Groups the parameters by the next segment of their names. Deeper levels are split on demand.
    fn children(self) -> BTreeMap<&'a str, FormNode<'a>> {
        let mut children: BTreeMap<_, FormNode<'a>> = BTreeMap::new();
        for (name, value) in self.descendants {
            match name.split_once('.') {
                None => children.entry(name).or_default().text = Some(value),
                Some((first, rest)) => {
                    children.entry(first).or_default().descendants.push((rest, value));
                }
            }
        }
        children
    }

    /// Returns the value of a node that has no children.
    fn leaf(self) -> Result<&'a str, ShapeMismatch> {
        match self.text {
            Some(text) if self.descendants.is_empty() => Ok(text),
            _ => Err(ShapeMismatch(None)),
        }
    }

    /// Returns the items of a list. An empty list is sent as a parameter without a value.
    fn items(self) -> Result<Vec<FormNode<'a>>, ShapeMismatch> {
        match self.text {
            Some("") if self.descendants.is_empty() => return Ok(Vec::new()),
            Some(_) => return Err(ShapeMismatch(None)),
            None => {}
        }
        let mut children = self.children();
        let members = children.remove("member").filter(|_| children.is_empty());
        let mut items = BTreeMap::new();
        for (index, item) in members.ok_or(ShapeMismatch(Some(NOT_A_LIST)))?.children() {
            items.insert(parse_index(index).ok_or(ShapeMismatch(Some(NOT_A_LIST)))?, item);
        }
        // No item is missing if the highest index equals the number of items.
        match items.keys().next_back() {
            Some(last) if *last == items.len() => Ok(items.into_values().collect()),
            _ => Err(ShapeMismatch(Some(NOT_A_LIST))),
        }
    }
}

const NOT_A_LIST: &str = "Lists have the items member.1, member.2 and so on";

/// Parses a list index, which starts at 1 and has no sign or leading zero.
fn parse_index(text: &str) -> Option<usize> {
    let canonical = !text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| canonical)
}

/// The form does not fit the request's type. Holds the reason; `None` means "unexpected type".
#[derive(Debug)]
pub(super) struct ShapeMismatch(pub(super) Option<&'static str>);

impl fmt::Display for ShapeMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.unwrap_or("unexpected type"))
    }
}

impl std::error::Error for ShapeMismatch {}

impl de::Error for ShapeMismatch {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self(None)
    }
}

impl<'de> IntoDeserializer<'de, ShapeMismatch> for FormNode<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// Defines deserializer methods that parse a leaf as the expected type.
macro_rules! parse_leaves {
    ($($method:ident => $visit:ident,)+) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ShapeMismatch> {
            visitor.$visit(self.leaf()?.parse().map_err(|_| ShapeMismatch(None))?)
        })+
    };
}

impl<'de> Deserializer<'de> for FormNode<'de> {
    type Error = ShapeMismatch;

    /// Expects a timestamp, the only type in a form with two formats: Unix seconds or RFC 3339.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ShapeMismatch> {
        let text = self.leaf()?;
        if let Ok(seconds) = text.parse() {
            return visitor.visit_i64(seconds);
        }
        let date = OffsetDateTime::parse(text, &Rfc3339).map_err(|_| ShapeMismatch(None))?;
        visitor.visit_i64(date.unix_timestamp())
    }

    parse_leaves! {
        deserialize_bool => visit_bool,
        deserialize_i32 => visit_i32,
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ShapeMismatch> {
        visitor.visit_borrowed_str(self.leaf()?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ShapeMismatch> {
        self.deserialize_str(visitor)
    }

    /// A parameter that is present is always `Some`.
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ShapeMismatch> {
        visitor.visit_some(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ShapeMismatch> {
        visitor.visit_seq(SeqDeserializer::new(self.items()?.into_iter()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ShapeMismatch> {
        if self.text.is_some() {
            return Err(ShapeMismatch(None));
        }
        let members = self.children().into_iter().map(|(name, node)| (NameSegment(name), node));
        visitor.visit_map(MapDeserializer::new(members))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(
        self,
        visitor: V,
    ) -> Result<V::Value, ShapeMismatch> {
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i64 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct
        newtype_struct tuple tuple_struct struct enum identifier
    }
}

struct NameSegment<'a>(&'a str);

impl<'de> IntoDeserializer<'de, ShapeMismatch> for NameSegment<'de> {
    type Deserializer = StrDeserializer<'de, ShapeMismatch>;

    fn into_deserializer(self) -> Self::Deserializer {
        self.0.into_deserializer()
    }
}
