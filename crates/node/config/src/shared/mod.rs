//! The settings that the members of a cluster should share.
//! `contributing/decisions.md#18-the-cluster-remembers-its-setup` has the design.

mod editing;
#[cfg(test)]
mod tests;
mod values;

pub use editing::{
    Adoption, adopt, copy_identity, keep_adopted, preview_adoption, without_adopted,
};
pub(crate) use values::of_table;
pub use values::{SharedSettings, read_report};
