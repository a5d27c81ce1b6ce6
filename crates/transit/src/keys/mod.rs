//! The routes below `keys`.

mod changes;
mod reading;

pub(crate) use changes::{NEVER_EXPORTED, configure, create, delete, rotate};
pub(crate) use reading::{list, read};
