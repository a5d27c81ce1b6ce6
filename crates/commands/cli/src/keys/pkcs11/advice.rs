//! Says what a program still needs to sign, because the command can check only its own process.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use keystead_aws_client::profile_folder;
use keystead_pkcs11_file::{Key, ModuleFile, location};
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::KeySpec;

const VARIABLES_WITH_PATHS: [&str; 5] = [
    profile_folder::VARIABLE,
    "AWS_CA_BUNDLE",
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
];
/// These count even beside `--profile`, unless that names a folder.
const VARIABLES_BESIDE_PROFILE: [&str; 5] = [
    "AWS_CA_BUNDLE",
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_ENDPOINT_URL_KMS",
    "AWS_ENDPOINT_URL",
];

/// `path` is where `file` has been written.
pub(super) fn print(path: &Path, file: &ModuleFile) {
    let shown = path.display();
    eprint_line(&format!("Wrote {shown}. Each key has passed a dry run of Sign."));
    eprint_line(&format!("A program that signs needs {}.", needs_of_program(file)));
    eprint_line("If it is running already, restart it.");
    let found = location::in_use();
    if found.canonicalize().ok() != path.canonicalize().ok() {
        let variable = location::VARIABLE;
        warn([format!(
            "in this shell the module reads {}; set {variable} to {shown}",
            found.display()
        )]);
    }
    for name in VARIABLES_WITH_PATHS {
        let path = value_of(name).map(PathBuf::from);
        if path.is_some_and(|path| path.is_relative() && !path.starts_with("~")) {
            warn([format!(
                "{name} is a relative path, and daemons such as ssh-agent change their working directory"
            )]);
        }
    }
    warn_of_rare_specs(&file.keys);
}

fn value_of(variable: &str) -> Option<OsString> {
    std::env::var_os(variable).filter(|value| !value.is_empty())
}

fn needs_of_program(file: &ModuleFile) -> String {
    let Some(profile) = &file.profile else {
        return "the same variables and credentials as this command".into();
    };
    let is_set = |name: &&str| value_of(name).is_some();
    let variables = Vec::from_iter(VARIABLES_BESIDE_PROFILE.into_iter().filter(is_set));
    if variables.is_empty() || profile_folder::is_folder(profile) {
        return format!("to read the profile {profile}");
    }
    format!("to read the profile {profile}, and the same values of {}", variables.join(", "))
}

/// Some tools give up at a key of a type that they do not know, and then use no other key either.
fn warn_of_rare_specs(keys: &[Key]) {
    use KeySpec::{EccNistEdwards25519, EccSecgP256k1, MlDsa44, MlDsa65, MlDsa87};
    let is_rare = |key: &&Key| {
        let spec = key.public_key().spec();
        matches!(spec, EccNistEdwards25519 | EccSecgP256k1 | MlDsa44 | MlDsa65 | MlDsa87)
    };
    let rare_labels = Vec::from_iter(keys.iter().filter(is_rare).map(Key::label));
    if !rare_labels.is_empty() && rare_labels.len() < keys.len() {
        warn([format!(
            "OpenSSL's engine or ssh-agent may use none of the keys, because they do not know the \
             type of {}; --out gives such keys a file of their own",
            rare_labels.join(", ")
        )]);
    }
}
