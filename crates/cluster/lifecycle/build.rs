//! Generates the protobuf types of the backup format.

const PROTO_DIR: &str = "../../../proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={PROTO_DIR}/keystead/backup");
    println!("cargo:rerun-if-changed={PROTO_DIR}/keystead/state");
    println!("cargo:rerun-if-changed=build.rs");
    let files = ["keystead/backup/v1/archive.proto", "keystead/backup/v1/backup.proto"];
    let descriptors = protox::compile(files, [PROTO_DIR])?;
    tonic_prost_build::configure()
        .build_transport(false)
        .btree_map(".")
        .extern_path(".keystead.state.v1", "::keystead_state_machine::proto")
        .compile_fds(descriptors)?;
    Ok(())
}
