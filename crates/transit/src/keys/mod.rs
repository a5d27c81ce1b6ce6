//! The routes below `keys`.

mod changes;
pub(crate) mod migration;
mod reading;

pub(crate) use changes::{NEVER_EXPORTED, configure, create, delete, rotate};
pub(crate) use reading::{list, read};
