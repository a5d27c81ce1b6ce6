//! Generates the records and commands from `proto/keystead/state/v1`.

use std::path::Path;
use std::{env, fs};

use protox::prost::Message;

/// Messages that contain key material or the secret of related keys; `redacted` implements `Debug`.
const SECRET_MESSAGES: [&str; 4] =
    ["MaterialRecord", "SharedKeyRecord", "MultiRegionRecord", "CreateKey"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let include = "../../../proto";
    let files = ["records", "iam", "regions", "key_stores", "audit", "commands"]
        .map(|name| format!("keystead/state/v1/{name}.proto"));
    println!("cargo:rerun-if-changed={include}/keystead/state");
    let descriptors = protox::compile(files, [include])?;
    // The tests derive their malformed commands and records from the descriptors.
    fs::write(
        Path::new(&env::var("OUT_DIR")?).join("descriptors.bin"),
        descriptors.encode_to_vec(),
    )?;
    let secret = SECRET_MESSAGES.map(|name| format!(".keystead.state.v1.{name}"));
    prost_build::Config::new()
        .btree_map(["."])
        // A copy of a command shares these, and a decoded one borrows them.
        .bytes([".keystead.state.v1.CommandAudit.records"])
        .type_attribute(".keystead.state.v1.CredentialLink", "#[derive(PartialOrd, Ord)]")
        .skip_debug(secret)
        // Boxed because the other outcomes are much smaller.
        .boxed(".keystead.state.v1.Outcome.result.messages_received")
        .compile_fds(descriptors)?;
    Ok(())
}
