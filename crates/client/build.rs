//! Generates the gRPC clients of KMS and STS.

const INCLUDE: &str = "../../proto/client";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={INCLUDE}");
    println!("cargo:rerun-if-changed=build.rs");
    let descriptors = protox::compile(
        [
            "keystead/kms/v1/service.proto",
            "keystead/kms/v1/batch.proto",
            "keystead/sts/v1/service.proto",
        ],
        [INCLUDE],
    )?;
    tonic_prost_build::configure().build_server(false).compile_fds(descriptors)?;
    Ok(())
}
