//! The routes below `keys`.

mod changes;
mod creation;
mod lookup;
pub(crate) mod migration;
pub(crate) mod public_keys;
mod reading;
pub(crate) mod retirement;
mod settings;

pub(crate) use changes::{delete, rotate};
pub(crate) use creation::{NewKey, create, refuse_external};
pub(crate) use reading::{Page, list, read, require_listing};
pub(crate) use settings::{NEVER_EXPORTED, Settings};
