//! A profile in a folder of its own, as `keystead cluster prepare` writes it for the administrator.
//!
//! The folder names its cluster completely. So AWS's variables, which may be set for an S3 store or
//! for another cluster, do not override it.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::guest;
use crate::warning::warn;

/// Names the folder for commands that have no `--profile`.
pub const VARIABLE: &str = "KEYSTEAD_PROFILE";
/// This file of the folder has the format of `~/.aws/config`.
pub const CONFIG_FILE: &str = "aws-config";
/// The header of the profile in that file.
pub const SECTION: &str = "profile admin";
/// The CA of the nodes' certificates.
pub const CA_FILE: &str = "ca.pem";

/// Whoever sets one of these may expect the command to use another cluster or another identity.
const COMPETING_VARIABLES: [&str; 4] =
    ["AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_PROFILE"];

static SELECTED: OnceLock<Option<String>> = OnceLock::new();
/// Whether the command has `--profile`.
static HAS_OPTION: AtomicBool = AtomicBool::new(false);

/// Selects the folder that `--profile` names, or without that option the folder of the variable.
pub(crate) fn select(option: Option<&str>) -> Option<&'static str> {
    let selected = SELECTED.get_or_init(|| match option {
        Some(name) => {
            HAS_OPTION.store(true, Ordering::Relaxed);
            is_folder(name).then(|| name.to_owned())
        }
        None => of_variable().inspect(|_| warn_of_competing_variables()),
    });
    selected.as_deref()
}

pub(crate) fn selected() -> Option<String> {
    let Some(guest) = guest::current() else { return SELECTED.get()?.clone() };
    guest.profile.as_ref().map_or_else(of_variable, |name| is_folder(name).then(|| name.clone()))
}

/// Returns the folder of this command, also if the command calls no API of AWS.
pub fn current() -> Option<PathBuf> {
    SELECTED.get().cloned().unwrap_or_else(of_variable).map(PathBuf::from)
}

/// Returns the folder of this command, if the variable names it and no option does.
pub(crate) fn implied() -> Option<String> {
    of_variable().filter(|_| !HAS_OPTION.load(Ordering::Relaxed))
}

/// Whether the selected folder replaces this variable.
pub(crate) fn replaces(variable: &str) -> bool {
    let names_cluster = ["ENDPOINT_URL", "REGION"].iter().any(|part| variable.contains(part));
    names_cluster && selected().is_some()
}

/// Returns the CA of the selected folder, or else the value of `AWS_CA_BUNDLE`.
pub(crate) fn ca_bundle() -> Option<PathBuf> {
    match selected() {
        Some(folder) => Some(Path::new(&folder).join(CA_FILE)),
        None => guest::var_os("AWS_CA_BUNDLE").map(PathBuf::from),
    }
}

/// The name of a profile in `~/.aws/config` may have a slash, too.
pub fn is_folder(name: &str) -> bool {
    name.contains('/') && Path::new(name).join(CONFIG_FILE).exists()
}

/// Returns the folder that the variable names. An empty value names none.
pub fn of_variable() -> Option<String> {
    guest::var(VARIABLE).filter(|folder| !folder.is_empty())
}

fn warn_of_competing_variables() {
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    if let Some(name) = COMPETING_VARIABLES.into_iter().find(is_set) {
        warn(&format!("{name} is not used, because {VARIABLE} is set"));
    }
}
