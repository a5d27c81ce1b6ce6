//! Lets the package's unit write to the directory that `cluster prepare --backups` has named.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::unit;
use crate::packaged_service::ServiceUser;
use crate::prepared::kit_history::digest;

const DROP_IN_DIR: &str = "/etc/systemd/system/keystead.service.d";

/// The directory is never created, because that would hide a file system that is not mounted.
pub fn check(directory: &str, user: ServiceUser) -> Result<()> {
    let mut test = user.setpriv();
    test.args(["--init-groups", "test", "-w", &format!("{directory}/.")]);
    ensure!(
        test.status().context("run setpriv, which is part of util-linux")?.success(),
        "the user keystead cannot write backups to {directory}. Mount that directory, and run \
         `sudo chown keystead: {directory}`"
    );
    Ok(())
}

/// Each directory has a file of its own, because an edited configuration may still name an earlier one.
pub fn allow_in_unit(directory: &str) -> Result<()> {
    let name = format!("backups-{}.conf", &digest(directory.as_bytes())[..8]);
    let file = Path::new(DROP_IN_DIR).join(name);
    // The node must also start while the file server is down, so the unit requires nothing.
    let text = format!(
        "# Written by `keystead cluster install`.\n\
         [Unit]\nAfter=remote-fs.target\n\n\
         [Service]\nReadWritePaths=-{directory}\n"
    );
    write_for_everybody(&file, &text).with_context(|| format!("write {}", file.display()))?;
    if unit::has_systemd() { unit::reload_units() } else { Ok(()) }
}

fn write_for_everybody(file: &Path, text: &str) -> std::io::Result<()> {
    if !Path::new(DROP_IN_DIR).exists() {
        fs::create_dir_all(DROP_IN_DIR)?;
        fs::set_permissions(DROP_IN_DIR, Permissions::from_mode(0o755))?;
    }
    fs::write(file, text)?;
    fs::set_permissions(file, Permissions::from_mode(0o644))?;
    fs::File::open(file)?.sync_all()
}
