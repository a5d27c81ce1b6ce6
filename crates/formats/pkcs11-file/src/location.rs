//! Where the module looks for its file.

use std::env;
use std::path::PathBuf;

/// Names the file. The module then looks nowhere else.
pub const VARIABLE: &str = "KEYSTEAD_PKCS11_CONFIG";
/// The file for all users. It is not in `/etc/keystead`, which only a node's user may enter.
pub const SYSTEM_FILE: &str = "/etc/keystead-pkcs11.toml";

/// Returns the file that the variable names, or else the place of this user's own file.
pub fn of_user() -> Option<PathBuf> {
    path_in(VARIABLE).or_else(|| {
        let config_home = path_in("XDG_CONFIG_HOME").filter(|folder| folder.is_absolute());
        let config_home = config_home.or_else(|| Some(path_in("HOME")?.join(".config")))?;
        Some(config_home.join("keystead/pkcs11.toml"))
    })
}

/// Returns the file that the module reads in a process with these variables. It need not exist.
pub fn in_use() -> PathBuf {
    let is_named = path_in(VARIABLE).is_some();
    of_user().filter(|path| is_named || path.exists()).unwrap_or_else(|| SYSTEM_FILE.into())
}

fn path_in(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}
