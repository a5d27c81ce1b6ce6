//! Generates the messages of each API from its protos: the structs with prost, and the tables of
//! their custom options with `codegen`.

#[path = "codegen/mod.rs"]
mod codegen;

use std::path::{Path, PathBuf};
use std::{env, fs};

use prost::Message;
use prost_types::FileDescriptorSet;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const PROTO_DIR: &str = "../../../proto";
const TIMESTAMP_PROTO: &str = "google/protobuf/timestamp.proto";

/// The module names of the APIs, as in `proto/keystead/MODULE/v1`.
const APIS: [&str; 3] = ["iam", "kms", "sts"];

fn main() -> Result<()> {
    println!("cargo:rerun-if-changed={PROTO_DIR}/keystead/options");
    println!("cargo:rerun-if-changed=codegen");
    println!("cargo:rerun-if-changed=build.rs");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    APIS.iter().try_for_each(|api| generate(api, &out))
}

/// Generates the module of one API, and its descriptors.
fn generate(api: &str, out: &Path) -> Result<()> {
    println!("cargo:rerun-if-changed={PROTO_DIR}/keystead/{api}");
    let package = format!("keystead.{api}.v1");
    let mut compiler = protox::Compiler::new([PROTO_DIR])?;
    compiler
        .include_source_info(true)
        .include_imports(true)
        .open_file(format!("keystead/{api}/v1/service.proto"))?;

    // Keep the encoded descriptors, because prost's types drop the custom options.
    let encoded = compiler.encode_file_descriptor_set();
    let code = codegen::generate(&compiler.descriptor_pool(), &package)?;
    fs::write(out.join(format!("{api}.rs")), code)?;
    generate_structs(FileDescriptorSet::decode(encoded.as_slice())?, &package, out)?;

    // A node passes the items of a batch on still encoded, so it needs no structs for batches.
    if api == "kms" {
        compiler.open_file("keystead/kms/v1/batch.proto")?;
    }
    Ok(fs::write(out.join(format!("{api}.bin")), compiler.encode_file_descriptor_set())?)
}

/// Generates the structs and enums with prost.
fn generate_structs(mut set: FileDescriptorSet, package: &str, out: &Path) -> Result<()> {
    set.file.retain(|file| file.package() == package || file.name() == TIMESTAMP_PROTO);
    // Members that AWS has deprecated must still be served, so their use must not cause warnings.
    let messages = set.file.iter_mut().flat_map(|file| &mut file.message_type);
    for options in messages.flat_map(|m| &mut m.field).filter_map(|field| field.options.as_mut()) {
        options.deprecated = None;
    }
    prost_build::Config::new()
        .btree_map(["."])
        .bytes(["."])
        .skip_debug(["."])
        .out_dir(out)
        .compile_fds(set)?;
    Ok(())
}
