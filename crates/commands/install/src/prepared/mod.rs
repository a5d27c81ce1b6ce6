//! The files that `keystead cluster prepare` writes, and that other commands read.

pub mod certificates;
pub mod encrypted;
pub mod kit_history;
pub mod kit_seal;
pub mod machine_folder;
pub mod operator_profile;
pub mod profile_renewal;
