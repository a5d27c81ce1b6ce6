//! Sets up machines: `keystead cluster prepare` writes a folder for each, and `keystead cluster install`
//! puts that folder in place. Other commands find the installed service and its settings here.

mod config_arguments;
pub mod install;
pub mod packaged_service;
pub mod prepare;
pub mod prepared;
mod secret_arguments;

pub use config_arguments::ConfigArguments;
pub use secret_arguments::SecretArguments;
