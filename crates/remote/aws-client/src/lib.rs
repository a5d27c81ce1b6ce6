//! A KMS and STS client that the CLI, the gateways and the PKCS#11 module use. It finds its endpoint
//! and credentials in the same way as the AWS tools.
#![forbid(unsafe_code)]

pub mod blocking;
mod client;
pub mod client_settings;
pub mod conflict;
mod credential_chain;
mod credentials;
mod endpoint_check;
pub mod endpoints;
mod failover;
pub mod guest;
pub mod hedging;
mod iam;
pub mod machines;
pub mod node_pool;
pub mod profile;
pub mod profile_config;
pub mod profile_folder;
mod profile_setting;
mod route;
mod sections;
pub mod services;
pub mod settings;
mod shared_files;
mod signing_region;
pub mod sts;
pub mod transport;
mod unsigned;
mod warning;

pub use client::{Client, UnfinishedChange, mark_unfinished, now, signed_post};
pub use credentials::Credentials;
pub use route::{Route, Trust};
pub use transport::{
    ServiceError, error_code, has_rejected_credentials, json_string_field, may_be_done,
};
pub use unsigned::call_unsigned;
pub use warning::show_warnings_with;
