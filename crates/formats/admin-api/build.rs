//! Generates the messages, the server and the client of the admin API.

const PROTO_DIR: &str = "../../../proto";

/// Messages that contain secrets. `src/redacted_debug.rs` implements `Debug` for them.
const SECRET_MESSAGES: [&str; 17] = [
    "keystead.admin.v1.CreateAccountResponse",
    "keystead.admin.v1.IssueNodeCertificateResponse",
    "keystead.admin.v1.CreateJoinTokenResponse",
    "keystead.admin.v1.ServiceKey",
    "keystead.admin.v1.RootAccessKey",
    "keystead.admin.v1.UnsealRequest",
    "keystead.admin.v1.AddSealRequest",
    "keystead.admin.v1.AddSealResponse",
    "keystead.admin.v1.ConfirmSealRequest",
    "keystead.admin.v1.RemoveSealsRequest",
    "keystead.admin.v1.PrepareRootRequest",
    "keystead.admin.v1.PrepareRootResponse",
    "keystead.admin.v1.BreakGlassRequest",
    "keystead.admin.v1.BreakGlassResponse",
    "keystead.admin.v1.ApproveRequest",
    "keystead.admin.v1.CollectShareRequest",
    "keystead.admin.v1.CollectShareResponse",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed={PROTO_DIR}/keystead/admin");
    println!("cargo:rerun-if-changed=build.rs");
    let files = ["admin", "root_of_trust", "operators"];
    let files = files.map(|name| format!("keystead/admin/v1/{name}.proto"));
    let descriptors = protox::compile(files, [PROTO_DIR])?;
    tonic_prost_build::configure()
        .build_transport(false)
        .btree_map(".")
        .skip_debug(SECRET_MESSAGES)
        .compile_fds(descriptors)?;
    Ok(())
}
