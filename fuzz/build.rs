//! Generates the header of a backup, as `crates/cluster/lifecycle/build.rs` does.

const INCLUDE: &str = "../proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={INCLUDE}/keystead/backup");
    let files = ["keystead/backup/v1/archive.proto", "keystead/backup/v1/backup.proto"];
    let descriptors = protox::compile(files, [INCLUDE])?;
    prost_build::Config::new()
        .extern_path(".keystead.state.v1", "::keystead_state_machine::proto")
        .compile_fds(descriptors)?;
    Ok(())
}
