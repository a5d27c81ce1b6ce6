//! Takes the fields out of a structure, and refuses those that no code has taken.

use keystead_kmip_wire::codes::Reason;
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};

use crate::fault::Fault;

pub(crate) struct Fields {
    /// The tag of the structure, for messages.
    tag: u32,
    items: Vec<Item>,
}

/// Declares a method that takes a field of one type, if the structure has it.
macro_rules! typed {
    ($($method:ident: $variant:ident($type:ty);)*) => {$(
        pub fn $method(&mut self, tag: u32) -> Result<Option<$type>, Fault> {
            match self.take(tag)? {
                None => Ok(None),
                Some(Value::$variant(value)) => Ok(Some(value)),
                Some(_) => Err(wrong_type(tag)),
            }
        }
    )*};
}

impl Fields {
    pub fn of(item: Item) -> Result<Self, Fault> {
        match item.value {
            Value::Structure(items) => Ok(Self { tag: item.tag, items }),
            _ => Err(wrong_type(item.tag)),
        }
    }

    /// Returns the fields that no code has taken yet.
    pub fn remaining(&mut self) -> &mut [Item] {
        &mut self.items
    }

    /// Takes a field that may be repeated.
    pub fn take_all(&mut self, tag: u32) -> Vec<Item> {
        self.items.extract_if(.., |item| item.tag == tag).collect()
    }

    pub fn take(&mut self, tag: u32) -> Result<Option<Value>, Fault> {
        let Some(place) = self.items.iter().position(|item| item.tag == tag) else {
            return Ok(None);
        };
        let found = self.items.remove(place);
        if self.items.iter().any(|item| item.tag == tag) {
            let text = format!("{} is given twice.", tags::describe(tag));
            return Err(Fault::new(Reason::InvalidMessage, text));
        }
        Ok(Some(found.value))
    }

    typed! {
        text: Text(String);
        integer: Integer(i32);
        enumeration: Enumeration(u32);
        boolean: Boolean(bool);
        bytes: Bytes(Vec<u8>);
        date: DateTime(i64);
        interval: Interval(u32);
    }

    pub fn structure(&mut self, tag: u32) -> Result<Option<Self>, Fault> {
        self.take(tag)?.map(|value| Self::of(Item::new(tag, value))).transpose()
    }

    /// Takes a field that must be there, with one of the methods above.
    pub fn required<T>(
        &mut self,
        tag: u32,
        take: fn(&mut Self, u32) -> Result<Option<T>, Fault>,
    ) -> Result<T, Fault> {
        take(self, tag)?.ok_or_else(|| Fault::missing(tag))
    }

    /// Drops a field that cannot change the result. The caller says why.
    pub fn ignore(&mut self, tag: u32, _reason: &'static str) {
        self.items.retain(|item| item.tag != tag);
    }

    /// Fails if a field is left.
    pub fn finish(self) -> Result<(), Fault> {
        let Some(left) = self.items.first() else { return Ok(()) };
        let (field, outer) = (tags::describe(left.tag), tags::describe(self.tag));
        Err(Fault::unsupported(format!("Keystead does not support {field} in this {outer}.")))
    }
}

pub(crate) fn wrong_type(tag: u32) -> Fault {
    Fault::new(Reason::InvalidMessage, format!("{} has the wrong type.", tags::describe(tag)))
}

#[cfg(test)]
mod tests;
