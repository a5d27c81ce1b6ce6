//! The bodies of Smithy RPC v2 CBOR. They are translated from and to AWS JSON, so that both
//! protocols share one decoder, one validation and one set of limits.
//!
//! The translations contain plaintexts. The program's allocator erases them, as it does all bodies.

mod from_json;
mod to_json;

use crate::shape::Kind;

pub use from_json::from_json;
pub use to_json::{CborError, to_json};

/// Tag 1 marks a number as seconds since the Unix epoch.
const TIMESTAMP_TAG: minicbor::data::Tag = minicbor::data::Tag::new(1);

/// Tells blobs from texts and timestamps from numbers, which JSON does not.
#[derive(Debug, Clone, Copy)]
pub enum Schema {
    Of(Kind),
    /// For a message without a shape: the names of its blobs and timestamps, at any depth.
    ByName(&'static [(&'static str, Kind)]),
}

impl Schema {
    pub const UNKNOWN: Self = Self::ByName(&[]);

    fn of_member(self, name: &str) -> Self {
        match self {
            Self::Of(Kind::Structure(shape)) => {
                let member = shape().members.iter().find(|member| member.name == name);
                member.map_or(Self::UNKNOWN, |member| Self::Of(member.value.kind))
            }
            Self::Of(Kind::Map) => Self::Of(Kind::Text),
            Self::Of(_) => Self::UNKNOWN,
            Self::ByName(members) => {
                let member = members.iter().find(|(known, _)| *known == name);
                member.map_or(self, |(_, kind)| Self::Of(*kind))
            }
        }
    }

    fn of_item(self) -> Self {
        match self {
            Self::Of(Kind::List(item)) => Self::Of(item.kind),
            Self::Of(_) => Self::UNKNOWN,
            Self::ByName(_) => self,
        }
    }

    fn is_blob(self) -> bool {
        matches!(self, Self::Of(Kind::Blob))
    }
}
