//! Generates the code that prost does not: shape tables for every message and enum, and the few
//! lines that connect them with the structs. The code that uses the shapes is written by hand in
//! the crate's `value` module.

mod model;
mod render;

use prost_reflect::DescriptorPool;

/// Generates the Rust code for all messages, enums and operations of a package.
///
/// # Errors
/// The protos use a feature that the crate does not support.
pub fn generate(pool: &DescriptorPool, package: &str) -> Result<String, String> {
    Ok(render::render(&model::Model::read(pool, package)?))
}
