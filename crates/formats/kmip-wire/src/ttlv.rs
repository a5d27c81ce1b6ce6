//! TTLV, the binary encoding of KMIP: each item is a tag, a type, a length and a value that is padded
//! to eight bytes. See section 9.1 of the specification.

use std::fmt;

/// How deep structures may be nested. No message of the specification needs more than eight levels.
pub const MAX_DEPTH: usize = 16;
const ALIGNMENT: usize = 8;

#[derive(Clone, PartialEq, Eq)]
pub struct Item {
    /// It has 24 bits.
    pub tag: u32,
    pub value: Value,
}

#[derive(Clone, PartialEq, Eq)]
pub enum Value {
    Structure(Vec<Item>),
    Integer(i32),
    LongInteger(i64),
    BigInteger(Vec<u8>),
    Enumeration(u32),
    Boolean(bool),
    Text(String),
    Bytes(Vec<u8>),
    /// Seconds since 1970.
    DateTime(i64),
    /// Seconds.
    Interval(u32),
}

/// The numbers of the types in the encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    Structure = 1,
    Integer,
    LongInteger,
    BigInteger,
    Enumeration,
    Boolean,
    Text,
    Bytes,
    DateTime,
    Interval,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecodeError {
    pub tag: u32,
    pub cause: &'static str,
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the item with the tag {:06X} {}", self.tag, self.cause)
    }
}

impl std::error::Error for DecodeError {}

/// Shows no value, because any of them may be a secret.
impl fmt::Debug for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:06X}: {:?}", self.tag, self.value.kind())?;
        self.value.children().iter().try_for_each(|child| write!(f, " [{child:?}]"))
    }
}

impl Value {
    pub fn kind(&self) -> Type {
        match self {
            Self::Structure(_) => Type::Structure,
            Self::Integer(_) => Type::Integer,
            Self::LongInteger(_) => Type::LongInteger,
            Self::BigInteger(_) => Type::BigInteger,
            Self::Enumeration(_) => Type::Enumeration,
            Self::Boolean(_) => Type::Boolean,
            Self::Text(_) => Type::Text,
            Self::Bytes(_) => Type::Bytes,
            Self::DateTime(_) => Type::DateTime,
            Self::Interval(_) => Type::Interval,
        }
    }

    /// Returns the items of a structure, and none for any other value.
    pub fn children(&self) -> &[Item] {
        match self {
            Self::Structure(children) => children,
            _ => &[],
        }
    }

    /// Returns the first item of a structure that has this tag.
    pub fn child(&self, tag: u32) -> Option<&Self> {
        self.children().iter().find(|child| child.tag == tag).map(|child| &child.value)
    }

    pub fn child_mut(&mut self, tag: u32) -> Option<&mut Self> {
        let Self::Structure(children) = self else { return None };
        children.iter_mut().find(|child| child.tag == tag).map(|child| &mut child.value)
    }

    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    pub fn as_enumeration(&self) -> Option<u32> {
        if let Self::Enumeration(number) = self { Some(*number) } else { None }
    }

    pub fn as_integer(&self) -> Option<i32> {
        if let Self::Integer(number) = self { Some(*number) } else { None }
    }

    pub fn as_date(&self) -> Option<i64> {
        if let Self::DateTime(seconds) = self { Some(*seconds) } else { None }
    }
}

impl Item {
    pub fn new(tag: u32, value: Value) -> Self {
        Self { tag, value }
    }

    pub fn structure(tag: u32, children: impl IntoIterator<Item = Self>) -> Self {
        Self::new(tag, Value::Structure(children.into_iter().collect()))
    }

    pub fn text(tag: u32, text: impl Into<String>) -> Self {
        Self::new(tag, Value::Text(text.into()))
    }

    pub fn enumeration(tag: u32, number: u32) -> Self {
        Self::new(tag, Value::Enumeration(number))
    }

    pub fn integer(tag: u32, number: i32) -> Self {
        Self::new(tag, Value::Integer(number))
    }

    pub fn bytes(tag: u32, bytes: impl Into<Vec<u8>>) -> Self {
        Self::new(tag, Value::Bytes(bytes.into()))
    }

    pub fn encode(&self) -> Vec<u8> {
        encode_all(std::slice::from_ref(self))
    }

    fn encode_into(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.tag.to_be_bytes()[1..]);
        out.extend_from_slice(&[self.value.kind() as u8, 0, 0, 0, 0]);
        let start = out.len();
        match &self.value {
            Value::Structure(children) => children.iter().for_each(|child| child.encode_into(out)),
            Value::Integer(number) => out.extend(number.to_be_bytes()),
            Value::LongInteger(number) | Value::DateTime(number) => {
                out.extend(number.to_be_bytes())
            }
            Value::Enumeration(number) | Value::Interval(number) => {
                out.extend(number.to_be_bytes())
            }
            Value::Boolean(flag) => out.extend(u64::from(*flag).to_be_bytes()),
            Value::Text(text) => out.extend_from_slice(text.as_bytes()),
            Value::BigInteger(bytes) | Value::Bytes(bytes) => out.extend_from_slice(bytes),
        }
        let length = out.len() - start;
        out[start - 4..start].copy_from_slice(&(length as u32).to_be_bytes());
        out.resize(start + length.next_multiple_of(ALIGNMENT), 0);
    }

    /// Decodes exactly one item.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        match decode_next(bytes, MAX_DEPTH)? {
            (item, []) => Ok(item),
            (item, _) => Err(DecodeError { tag: item.tag, cause: "is followed by more bytes" }),
        }
    }
}

pub fn encode_all(items: &[Item]) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    items.iter().for_each(|item| item.encode_into(&mut out));
    out
}

/// Decodes items that follow each other, as those of a structure do.
pub fn decode_all(bytes: &[u8]) -> Result<Vec<Item>, DecodeError> {
    decode_items(bytes, MAX_DEPTH)
}

fn decode_items(mut bytes: &[u8], depth: usize) -> Result<Vec<Item>, DecodeError> {
    let mut items = Vec::new();
    while !bytes.is_empty() {
        let (item, rest) = decode_next(bytes, depth)?;
        items.push(item);
        bytes = rest;
    }
    Ok(items)
}

/// Returns the first item, and the bytes after it. `depth` is the number of levels that are left.
fn decode_next(bytes: &[u8], depth: usize) -> Result<(Item, &[u8]), DecodeError> {
    let (&[first, second, third, kind, length @ ..], rest) =
        bytes.split_first_chunk::<8>().ok_or(DecodeError { tag: 0, cause: "is cut off" })?;
    let tag = u32::from_be_bytes([0, first, second, third]);
    let error = |cause| DecodeError { tag, cause };
    let length = u32::from_be_bytes(length) as usize;
    let padded = length.checked_next_multiple_of(ALIGNMENT);
    let (padded, rest) = padded
        .and_then(|padded| rest.split_at_checked(padded))
        .ok_or(error("is longer than what contains it"))?;
    let bytes = &padded[..length];
    let wrong_length = error("has a length that its type cannot have");
    let short = || bytes.try_into().map(u32::from_be_bytes).or(Err(wrong_length));
    let long = || bytes.try_into().map(i64::from_be_bytes).or(Err(wrong_length));
    let value = match kind {
        1 => {
            let depth = depth.checked_sub(1).ok_or(error("is nested too deeply"))?;
            Value::Structure(decode_items(bytes, depth)?)
        }
        2 => Value::Integer(short()?.cast_signed()),
        3 => Value::LongInteger(long()?),
        4 if length == padded.len() => Value::BigInteger(bytes.to_vec()),
        4 => return Err(wrong_length),
        5 => Value::Enumeration(short()?),
        6 => Value::Boolean(match long()? {
            0 => false,
            1 => true,
            _ => return Err(error("is a Boolean that is neither 0 nor 1")),
        }),
        7 => Value::Text(String::from_utf8(bytes.to_vec()).or(Err(error("is not UTF-8")))?),
        8 => Value::Bytes(bytes.to_vec()),
        9 => Value::DateTime(long()?),
        10 => Value::Interval(short()?),
        _ => return Err(error("has an unknown type")),
    };
    Ok((Item { tag, value }, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn random_item(random: &mut fastrand::Rng, depth: usize) -> Item {
        let length = random.usize(..20);
        let value = match random.u8(usize::from(depth == 0) as u8..10) {
            0 => Value::Structure(Vec::from_iter(
                (0..length % 5).map(|_| random_item(random, depth - 1)),
            )),
            1 => Value::Integer(random.i32(..)),
            2 => Value::LongInteger(random.i64(..)),
            3 => Value::BigInteger(vec![random.u8(..); length * 8]),
            4 => Value::Enumeration(random.u32(..)),
            5 => Value::Boolean(random.bool()),
            6 => Value::Text(String::from_iter((0..length).map(|_| random.char(..)))),
            7 => Value::Bytes(vec![random.u8(..); length]),
            8 => Value::DateTime(random.i64(..)),
            _ => Value::Interval(random.u32(..)),
        };
        Item::new(random.u32(..1 << 24), value)
    }

    #[test]
    fn an_item_survives_its_encoding_and_no_shorter_one_decodes() {
        let mut random = fastrand::Rng::with_seed(83);
        for _ in 0..500 {
            let item = Item::structure(1, [random_item(&mut random, 4)]);
            let bytes = item.encode();
            assert_eq!(Item::decode(&bytes), Ok(item));
            assert!(Item::decode(&bytes[..random.usize(..bytes.len())]).is_err());
        }
    }

    #[test]
    fn nesting_is_limited() {
        let nested =
            |levels| (0..levels).fold(Item::integer(1, 1), |it, _| Item::structure(1, [it]));
        assert!(Item::decode(&nested(MAX_DEPTH).encode()).is_ok());
        let error = Item::decode(&nested(MAX_DEPTH + 1).encode()).unwrap_err();
        assert_eq!(error.cause, "is nested too deeply");
    }

    #[test]
    fn debug_shows_no_value() {
        let item = Item::structure(1, [Item::text(2, "secret"), Item::bytes(3, [77; 4])]);
        assert_eq!(format!("{item:?}"), "000001: Structure [000002: Text] [000003: Bytes]");
    }
}
