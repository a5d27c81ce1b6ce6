//! A new directory that appears with all its files, or not at all.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use zeroize::Zeroizing;

const DRAFT_PREFIX: &str = ".keystead-unfinished-";

#[derive(Default)]
pub struct NewDirectory {
    files: Vec<(PathBuf, Zeroizing<String>)>,
}

impl NewDirectory {
    pub fn add(&mut self, path: impl Into<PathBuf>, text: &str) {
        self.files.push((path.into(), text.to_owned().into()));
    }

    /// The umask of this program keeps all files private.
    pub fn write(&self, target: &Path) -> Result<()> {
        let parent = parent_of(target);
        let mut draft = tempfile::Builder::new().prefix(DRAFT_PREFIX).tempdir_in(parent)?;
        let mut folders = BTreeSet::new();
        for (name, text) in &self.files {
            let path = draft.path().join(name);
            fs::create_dir_all(parent_of(&path))?;
            let mut file = File::create_new(&path)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            folders.extend(name.ancestors().skip(1));
        }
        for folder in folders {
            File::open(draft.path().join(folder))?.sync_all()?;
        }
        ensure_is_free(target)?;
        // If another process has written there since the check, this fails.
        fs::rename(draft.path(), target)?;
        draft.disable_cleanup(true);
        Ok(File::open(parent)?.sync_all()?)
    }
}

pub fn ensure_is_free(target: &Path) -> Result<()> {
    let name = target.to_str().filter(|name| !name.contains(char::is_control));
    let name = name.context("the name of the directory must be text without control characters")?;
    ensure!(
        fs::symlink_metadata(target).is_err(),
        "{name} exists, and this command never overwrites. Name a new directory. To write the \
         files of an existing cluster again, also name its recovery kit with --kit"
    );
    let parent = parent_of(target);
    ensure!(parent.is_dir(), "there is no directory {}", parent.display());
    Ok(())
}

/// Returns the drafts beside `target`. Only a power failure or SIGKILL leaves one.
pub fn drafts_beside(target: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(parent_of(target)).into_iter().flatten().flatten();
    let drafts = entries.filter(|one| one.file_name().to_string_lossy().starts_with(DRAFT_PREFIX));
    drafts.map(|draft| draft.path()).collect()
}

fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
