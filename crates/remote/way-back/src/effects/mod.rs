//! What each change writes to the settings. [`crate::decisions`] names the function of each operation.

pub(crate) mod credentials;
pub(crate) mod iam;
pub(crate) mod keys;
pub(crate) mod operators;
