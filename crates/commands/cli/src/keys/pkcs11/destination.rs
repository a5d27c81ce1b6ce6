//! Writes the module's file, without losing what an earlier set-up has put there.

use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use keystead_files::atomic::Draft;
use keystead_pkcs11_file::{ModuleFile, location};

/// The file has no secret, and programs of other users may need it.
const MODE: u32 = 0o644;

/// `out` is the value of `--out`.
pub(super) fn choose(out: Option<&Path>) -> Result<PathBuf> {
    ensure!(out != Some(Path::new("-")), "the module reads a file, so --out must name one");
    let path = out.map(Path::to_owned).or_else(location::of_user);
    Ok(std::path::absolute(path.context("HOME is not set; name the module's file with --out")?)?)
}

pub(super) fn create_folder_of(path: &Path) -> Result<()> {
    let Some(folder) = path.parent() else { return Ok(()) };
    fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))
}

pub(super) fn write(path: &Path, file: &ModuleFile, is_forced: bool) -> Result<()> {
    let text = file.to_text()?;
    let shown = path.display();
    let failed = || format!("write {shown}");
    let earlier = match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        metadata => Some(metadata.with_context(failed)?),
    };
    ensure!(earlier.as_ref().is_none_or(fs::Metadata::is_file), "{shown} is not a regular file");
    ensure!(earlier.is_some() || !path.is_symlink(), "{shown} is a link that leads to no file");
    if earlier.is_some() && !is_forced {
        let earlier_file = ModuleFile::read(path)
            .context("the existing file is not one that the module reads; --force replaces it")?;
        let losses = losses(&earlier_file, file).join(", ");
        ensure!(losses.is_empty(), "{shown} would lose {losses}; name them again, or use --force");
    }
    // The target of a symbolic link is replaced, and the link remains.
    let target = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    ensure!(target.parent().is_some_and(Path::is_dir), "{shown}: its folder does not exist");
    let draft = Draft::unique(&target).with_context(failed)?;
    let access = match &earlier {
        Some(metadata) => draft.take_access_of(metadata),
        None => draft.set_access((None, None), Permissions::from_mode(MODE)),
    };
    access.and_then(|()| draft.finish(text.as_bytes())).with_context(failed)
}

/// Names what the earlier file has, and the new one neither has nor replaces.
fn losses(earlier: &ModuleFile, new: &ModuleFile) -> Vec<String> {
    let mut losses = Vec::new();
    for earlier_key in &earlier.keys {
        let label = earlier_key.label();
        match new.keys.iter().find(|key| key.label() == label) {
            None => losses.push(format!("the key {label}")),
            Some(key) if key.arn() != earlier_key.arn() => {
                losses.push(format!(
                    "the key {}, because {label} is now {}",
                    earlier_key.arn(),
                    key.arn()
                ));
            }
            Some(key) if key.chain().is_empty() && !earlier_key.chain().is_empty() => {
                losses.push(format!("the certificates of {label}"));
            }
            Some(_) => {}
        }
    }
    let options = [
        ("--profile", earlier.profile.is_some() && new.profile.is_none()),
        ("--region", earlier.region.is_some() && new.region.is_none()),
    ];
    let lost_options = options.into_iter().filter(|(_, is_lost)| *is_lost);
    losses.extend(lost_options.map(|(option, _)| format!("the option {option}")));
    let lost_urls = earlier.endpoint_urls.iter().filter(|url| !new.endpoint_urls.contains(url));
    losses.extend(lost_urls.map(|url| format!("the endpoint {url}")));
    losses
}
