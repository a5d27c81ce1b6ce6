//! Generates the messages, the server and the client of the protocol between Regions.

const PROTO_DIR: &str = "../../../proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={PROTO_DIR}/keystead/region");
    println!("cargo:rerun-if-changed={PROTO_DIR}/keystead/state");
    println!("cargo:rerun-if-changed=build.rs");
    let descriptors = protox::compile(["keystead/region/v1/region.proto"], [PROTO_DIR])?;
    tonic_prost_build::configure()
        .build_transport(false)
        .btree_map(".")
        .extern_path(".keystead.state.v1", "::keystead_state_machine::proto")
        .compile_fds(descriptors)?;
    Ok(())
}
