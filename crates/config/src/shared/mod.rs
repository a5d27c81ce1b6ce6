//! The settings that the members of a cluster should share.
//! `docs/adr/0018-the-cluster-remembers-its-setup.md` has the design.

mod classes;
mod editing;
#[cfg(test)]
mod tests;
mod values;

pub use editing::{
    Adoption, adopt, copy_identity, keep_adopted, preview_adoption, without_adopted,
};
pub(crate) use values::of_table;
pub use values::{SharedSettings, read_report};
