//! Generates the server of Kubernetes' KMS plugin API.

const PROTO_DIR: &str = "../../../proto/kubernetes";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={PROTO_DIR}");
    println!("cargo:rerun-if-changed=build.rs");
    tonic_prost_build::configure()
        .build_client(false)
        .skip_debug(["v2.EncryptRequest", "v2.DecryptResponse"])
        .compile_fds(protox::compile(["plugin.proto"], [PROTO_DIR])?)?;
    Ok(())
}
