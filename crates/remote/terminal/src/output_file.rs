//! An output that appears only when it is complete. Until then it has no name, so not even a kill
//! leaves a part of it. A file system without such files gets a hidden one.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustix::fs::{AtFlags, CWD, Mode, OFlags};
use tempfile::{Builder, NamedTempFile, TempPath};

const OWN_FILES: &str = "/proc/self/fd";
const HIDDEN_PREFIX: &str = ".keystead-";
/// Linux follows no more symbolic links in a row.
const MAX_LINKS: usize = 40;

pub struct OutputFile {
    file: File,
    /// `None` for standard output, a pipe or a device.
    target: Option<Target>,
}

struct Target {
    path: PathBuf,
    may_replace: bool,
    /// The temporary name, if the file has one. Dropping it removes the file.
    hidden: Option<TempPath>,
}

impl OutputFile {
    /// Begins a file with mode 0600, or takes standard output.
    pub fn create(path: Option<&Path>, may_replace: bool) -> Result<Self> {
        let Some(path) = path.filter(|path| !is_standard_output(path)) else {
            return Ok(Self {
                file: io::stdout().as_fd().try_clone_to_owned()?.into(),
                target: None,
            });
        };
        let failed = || format!("write {}", path.display());
        match fs::metadata(path) {
            Ok(about) if about.is_dir() => bail!("{} is a directory", path.display()),
            Ok(about) if is_stream(&about) => {
                let file = OpenOptions::new().write(true).open(path).with_context(failed)?;
                return Ok(Self { file, target: None });
            }
            Ok(about) if !about.is_file() => bail!("{} is not a regular file", path.display()),
            // It may be the input. And opening it again would not move the shell's offset.
            Ok(about) if descriptor_of(path).is_some() && about.len() > 0 => bail!(
                "{} stands for an open file with content; use --out - and redirect that",
                path.display()
            ),
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(error).with_context(failed);
            }
            _ if !may_replace && path.symlink_metadata().is_ok() => return Err(exists(path)),
            _ => {}
        }
        // The target of a symbolic link is replaced, and the link remains.
        let given = path;
        let path =
            fs::canonicalize(path).or_else(|_| std::path::absolute(path)).with_context(failed)?;
        ensure!(
            folder_of(&path).try_exists().with_context(failed)?,
            "{}: its folder does not exist",
            given.display()
        );
        let (file, hidden) = match create_unnamed(folder_of(&path)) {
            Some(file) => (file, None),
            None => {
                let hidden = Builder::new().prefix(HIDDEN_PREFIX).tempfile_in(folder_of(&path));
                // The error of `tempfile` would name the hidden file.
                let hidden =
                    hidden.map_err(|error| io::Error::from(error.kind())).with_context(failed)?;
                let (file, hidden) = hidden.into_parts();
                (file, Some(hidden))
            }
        };
        Ok(Self { file, target: Some(Target { path, may_replace, hidden }) })
    }

    pub fn writer(&self) -> Result<File> {
        Ok(self.file.try_clone()?)
    }

    /// Syncs the file, and gives it its name.
    pub fn finish(self) -> Result<()> {
        let Some(target) = self.target else { return Ok(()) };
        let path = target.path.clone();
        match self.file.sync_all().and_then(|()| target.publish(&self.file)) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(exists(&path)),
            result => result.with_context(|| format!("write {}", path.display())),
        }
    }
}

impl Target {
    fn publish(self, file: &File) -> io::Result<()> {
        let (path, folder) = (&self.path, folder_of(&self.path));
        let unnamed = format!("{OWN_FILES}/{}", file.as_raw_fd());
        let link = |name: &Path| {
            Ok(rustix::fs::linkat(CWD, &unnamed, CWD, name, AtFlags::SYMLINK_FOLLOW)?)
        };
        let link_hidden = || {
            Builder::new()
                .prefix(HIDDEN_PREFIX)
                .make_in(folder, link)
                .map(NamedTempFile::into_temp_path)
        };
        match (self.hidden, self.may_replace) {
            (None, false) => link(path)?,
            (None, true) => link_hidden()?.persist(path)?,
            (Some(hidden), false) => hidden.persist_noclobber(path)?,
            (Some(hidden), true) => hidden.persist(path)?,
        }
        // A user may be allowed to write into a folder, but not to open it.
        File::open(folder).map_or(Ok(()), |folder| folder.sync_all())
    }
}

pub fn is_standard_output(path: &Path) -> bool {
    descriptor_of(path) == Some(io::stdout().as_raw_fd())
}

/// Returns the descriptor for which a path such as `/dev/stdout` stands. Its file may have content
/// that the shell appends to, and that must not be replaced.
fn descriptor_of(path: &Path) -> Option<RawFd> {
    let own = [OWN_FILES, "/proc/thread-self/fd"].map(|folder| fs::canonicalize(folder).ok());
    let follow = |link: &PathBuf| Some(folder_of(link).join(fs::read_link(link).ok()?));
    let mut links = std::iter::successors(std::path::absolute(path).ok(), follow).take(MAX_LINKS);
    let is_own =
        |link: &PathBuf| fs::canonicalize(folder_of(link)).is_ok_and(|at| own.contains(&Some(at)));
    links.find(is_own)?.file_name()?.to_str()?.parse().ok()
}

fn create_unnamed(folder: &Path) -> Option<File> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    let file = rustix::fs::open(folder, flags, Mode::RUSR | Mode::WUSR).ok()?;
    // The file gets its name through this path.
    Path::new(OWN_FILES).join(file.as_raw_fd().to_string()).exists().then(|| file.into())
}

fn is_stream(about: &fs::Metadata) -> bool {
    use std::os::unix::fs::FileTypeExt;
    about.file_type().is_fifo() || about.file_type().is_char_device()
}

fn folder_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn exists(path: &Path) -> anyhow::Error {
    anyhow!("{} exists already; --force replaces it", path.display())
}
