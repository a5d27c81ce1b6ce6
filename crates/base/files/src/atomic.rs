//! Creates or replaces a file in one step. After a crash, the file has its old contents or all of
//! its new ones.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

/// Writes a file that only its owner can read, in a folder that only this process writes.
pub fn replace(path: &Path, contents: &[u8]) -> io::Result<()> {
    Draft::named(path, path.with_added_extension("draft"))?.finish(contents)
}

/// The new contents of a file, in a second file beside it. Only the owner can read a draft, and a
/// draft that is dropped is removed.
pub struct Draft {
    file: File,
    /// `None` once the draft has replaced its target.
    path: Option<PathBuf>,
    target: PathBuf,
    is_in_shared_folder: bool,
}

impl Draft {
    /// Starts a draft at `path`, over any that a crash has left there.
    pub fn named(target: &Path, path: PathBuf) -> io::Result<Self> {
        let mut options = File::options();
        let file = options.write(true).create(true).truncate(true).mode(0o600).open(&path)?;
        Ok(Self { file, path: Some(path), target: target.to_owned(), is_in_shared_folder: false })
    }

    /// Starts a draft with a new, random name, for a folder that others write too.
    pub fn unique(target: &Path) -> io::Result<Self> {
        let (file, path) = tempfile::NamedTempFile::new_in(folder_of(target))?.keep()?;
        Ok(Self { file, path: Some(path), target: target.to_owned(), is_in_shared_folder: true })
    }

    pub fn file(&mut self) -> &mut File {
        &mut self.file
    }

    /// Gives the draft the owner and the mode of another file, also if the command runs under `sudo`.
    pub fn take_access_of(&self, model: &fs::Metadata) -> io::Result<()> {
        self.set_access((Some(model.uid()), Some(model.gid())), model.permissions())
    }

    pub fn set_access(
        &self,
        (user, group): (Option<u32>, Option<u32>),
        mode: Permissions,
    ) -> io::Result<()> {
        fchown(&self.file, user, group)?;
        self.file.set_permissions(mode)
    }

    /// Appends `contents`, and then replaces the target.
    pub fn finish(mut self, contents: &[u8]) -> io::Result<()> {
        self.file.write_all(contents)?;
        self.place()
    }

    /// Replaces the target with what has been written, and makes that durable.
    pub fn place(mut self) -> io::Result<()> {
        self.file.sync_all()?;
        self.path.iter().try_for_each(|path| fs::rename(path, &self.target))?;
        self.path = None;
        // A user's folder may be unreadable, or on a file system that cannot sync folders.
        sync_folder_of(&self.target).or_else(|error| match error.kind() {
            ErrorKind::PermissionDenied | ErrorKind::InvalidInput if self.is_in_shared_folder => {
                Ok(())
            }
            _ => Err(error),
        })
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if let Some(path) = &self.path {
            // If the removal fails, the draft's name still marks it as incomplete.
            let _ = fs::remove_file(path);
        }
    }
}

/// Makes the name of a file durable.
pub fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn names(folder: &Path) -> Vec<std::ffi::OsString> {
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name()).collect()
    }

    #[test]
    fn an_abandoned_draft_leaves_only_the_old_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        replace(&path, b"old").unwrap();
        Draft::unique(&path).unwrap().file().write_all(b"half").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(names(folder.path()), ["file"]);
    }

    #[test]
    fn a_file_is_private_unless_it_takes_the_mode_of_another() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        let mode = || path.metadata().unwrap().mode() & 0o777;
        fs::write(path.with_added_extension("draft"), "left by a crash").unwrap();
        replace(&path, b"old").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        replace(&path, b"old").unwrap();
        assert_eq!(mode(), 0o600);
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        let draft = Draft::unique(&path).unwrap();
        draft.take_access_of(&path.metadata().unwrap()).unwrap();
        draft.finish(b"new").unwrap();
        assert_eq!((fs::read(&path).unwrap(), mode()), (b"new".to_vec(), 0o640));
        assert_eq!(names(folder.path()), ["file"]);
    }
}
