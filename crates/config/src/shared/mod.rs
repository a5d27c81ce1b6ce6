//! The settings that the members of a cluster should share.
//! `docs/adr/0018-the-cluster-remembers-its-setup.md` has the design.

mod classes;
mod editing;
#[cfg(test)]
mod tests;
mod values;

pub use editing::{Adoption, adopt, copy_identity, is_adoptable, keep_adopted, without_adopted};
pub use values::SharedSettings;
pub(crate) use values::of_table;
