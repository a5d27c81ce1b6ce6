//! The driver for a directory. The directory is never created, so that an unmounted disk is noticed.

use std::fs::{self, DirEntry, File, FileType};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use keystead_background::spawn_blocking;
use tokio::sync::Semaphore;

use crate::driver::{Contents, Download, Driver, ListRequest, Page, ReadRequest};
use crate::error::{ErrorKind, Result, StorageError};

/// Ends the name of a file that is not complete.
pub const DRAFT_SUFFIX: &str = ".part";
/// A file server that hangs keeps a thread for each call, also after the caller's timeout.
const MAX_THREADS: usize = 8;
/// One request reads at most this much, so that its timeout need not depend on the file's size.
const MAX_READ_BYTES: u64 = 1 << 20;

pub(crate) struct Directory {
    root: PathBuf,
    threads: Arc<Semaphore>,
}

impl Directory {
    pub fn new(root: PathBuf) -> Self {
        Self { root, threads: Arc::new(Semaphore::new(MAX_THREADS)) }
    }

    async fn run<T: Send + 'static>(
        &self,
        path: &str,
        work: impl FnOnce(&Path, &str) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let thread =
            Arc::clone(&self.threads).acquire_owned().await.map_err(StorageError::other)?;
        let root = self.root.clone();
        let path = path.to_owned();
        let running = spawn_blocking(move || {
            let _thread = thread;
            let own_uid = rustix::process::geteuid().as_raw();
            work(&root, &path).map_err(|error| explain(&error, &root.join(path), own_uid))
        });
        running.await.map_err(StorageError::other)?
    }
}

#[async_trait]
impl Driver for Directory {
    async fn list(&self, request: &ListRequest<'_>) -> Result<Page> {
        let ListRequest { is_recursive, limit, .. } = *request;
        let after = request.after.to_owned();
        let list = move |root: &Path, folder: &str| {
            let mut page = Page::default();
            if is_recursive {
                collect_files(root, folder, &after, limit, &mut page.files)?;
            } else {
                let paths = paths_in(root, folder)?.into_iter();
                (page.folders, page.files) = paths.partition(|path| path.ends_with('/'));
            }
            Ok(page)
        };
        self.run(request.folder, list).await
    }

    async fn read(&self, request: &ReadRequest<'_>) -> Result<Download> {
        if request.version.is_some() {
            return Err(StorageError::new(ErrorKind::Missing, "a directory has no versions"));
        }
        let start = request.start;
        let length = MAX_READ_BYTES.min(request.end.unwrap_or(u64::MAX) - start);
        let read = move |root: &Path, path: &str| {
            let mut file = File::open(root.join(path))?;
            let metadata = file.metadata()?;
            let mut bytes = Vec::new();
            file.seek(SeekFrom::Start(start))?;
            file.take(length).read_to_end(&mut bytes)?;
            let tag = Some(format!("{} {:?}", metadata.len(), metadata.modified()?));
            Ok(Download { start, file_length: Some(metadata.len()), tag, ..Download::whole(bytes) })
        };
        self.run(request.path, read).await.map_err(|error| match error.kind() {
            ErrorKind::Missing => error,
            _ => StorageError::new(ErrorKind::Unreadable, error),
        })
    }

    async fn write(
        &self,
        path: &str,
        contents: &Contents,
        metadata: &[(&str, &str)],
    ) -> Result<()> {
        if !metadata.is_empty() {
            return Err(StorageError::other("a directory cannot keep the metadata of a file"));
        }
        let contents = contents.clone();
        self.run(path, move |root, path| write_atomically(root, path, &contents)).await
    }

    async fn remove(&self, path: &str) -> Result<()> {
        let remove = |root: &Path, path: &str| {
            remove_if_exists(&root.join(path))?;
            if let Some((folder, _)) = path.rsplit_once('/') {
                // This fails unless the folder is empty.
                drop(fs::remove_dir(root.join(folder)));
            }
            Ok(())
        };
        self.run(path, remove).await
    }

    async fn real_path(&self) -> Result<Option<PathBuf>> {
        self.run("", |root, _| fs::canonicalize(root).map(Some)).await
    }
}

/// Converts an error, and names the owner if the file or its nearest folder is another user's.
pub(crate) fn explain(error: &io::Error, path: &Path, own_uid: u32) -> StorageError {
    let kind = match error.kind() {
        io::ErrorKind::NotFound => ErrorKind::Missing,
        io::ErrorKind::AlreadyExists => ErrorKind::Exists,
        io::ErrorKind::PermissionDenied => ErrorKind::Refused,
        _ => ErrorKind::Other,
    };
    if kind != ErrorKind::Refused {
        return StorageError::new(kind, error);
    }
    match path.ancestors().find_map(|path| Some((path, path.metadata().ok()?.uid()))) {
        Some((path, owner)) if owner != own_uid => {
            let message = format!(
                "{error}: {} belongs to uid {owner}, but this process runs as uid {own_uid}. \
                 Members that share a directory need the same uid",
                path.display()
            );
            StorageError::new(kind, message)
        }
        _ => StorageError::new(kind, error),
    }
}

/// Returns the paths of a folder's entries, in order. Those of folders end with `/`.
fn paths_in(root: &Path, folder: &str) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(root.join(folder));
    if entries.is_err() {
        check_links(root, folder)?;
    }
    let entries = match entries {
        Err(error) if error.kind() == io::ErrorKind::NotFound && root.is_dir() => {
            return Ok(Vec::new());
        }
        entries => entries?,
    };
    let mut paths = Vec::new();
    for entry in entries {
        let entry = entry?;
        // All names that Keystead writes are UTF-8.
        let Ok(name) = entry.file_name().into_string() else { continue };
        let unknown =
            |error| io::Error::other(format!("cannot read the type of {folder}{name}: {error}"));
        match type_of(&entry).map_err(unknown)? {
            Some(kind) if kind.is_dir() => paths.push(format!("{folder}{name}/")),
            Some(kind) if kind.is_file() => paths.push(format!("{folder}{name}")),
            Some(kind) if kind.is_symlink() && hides_no_folder(&root.join(folder), &name) => {
                paths.push(format!("{folder}{name}"));
            }
            // Another broken link may stand for either. It fails only the callers that need its contents.
            Some(kind) if kind.is_symlink() => {
                paths.extend([format!("{folder}{name}"), format!("{folder}{name}/")]);
            }
            _ => {}
        }
    }
    paths.sort_unstable();
    Ok(paths)
}

/// Whether a broken link stands for a backup, or for something that was removed from the same folder.
fn hides_no_folder(folder: &Path, name: &str) -> bool {
    let is_backup =
        |path: &Path| path.extension().is_some_and(|it| it == "backup" || it == "keystead");
    let link = folder.join(name);
    let Ok(target) = fs::read_link(&link) else { return false };
    let is_removed = is_backup(&target) || folder.join(&target).parent() == Some(folder);
    is_backup(&link) || (is_removed && !may_be_part_of_archive(name))
}

fn may_be_part_of_archive(name: &str) -> bool {
    matches!(name, "bases" | "segments")
        || name.starts_with("archive-")
        || name.starts_with(|first: char| first.is_ascii_digit())
}

/// Whether this is a broken link, such as `latest`, under a name that no part of an archive has.
fn is_stray_link(root: &Path, path: &str) -> bool {
    let path = path.trim_end_matches('/');
    let name = path.rsplit('/').next().unwrap_or_default();
    !may_be_part_of_archive(name) && root.join(path).is_symlink() && !root.join(path).exists()
}

/// Fails if the path of a folder leads through a broken link, as to a disk that is not mounted.
fn check_links(root: &Path, folder: &str) -> io::Result<()> {
    for path in Path::new(folder.trim_end_matches('/')).ancestors() {
        let link = root.join(path);
        if link.is_symlink()
            && let Err(error) = link.metadata()
        {
            let message = format!(
                "{} is a broken symbolic link ({error}); mount what it leads to, or remove it",
                path.display()
            );
            return Err(io::Error::other(message));
        }
    }
    Ok(())
}

/// Follows links that work. Returns `None` if another member has just removed or renamed the entry.
fn type_of(entry: &DirEntry) -> io::Result<Option<FileType>> {
    match entry.file_type() {
        Ok(kind) if kind.is_symlink() => {
            Ok(Some(entry.path().metadata().map_or(kind, |target| target.file_type())))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        kind => kind.map(Some),
    }
}

fn collect_files(
    root: &Path,
    folder: &str,
    after: &str,
    limit: usize,
    found: &mut Vec<String>,
) -> io::Result<()> {
    for path in paths_in(root, folder)? {
        if found.len() >= limit {
            break;
        }
        if is_stray_link(root, &path) {
            continue;
        }
        if path.ends_with('/') && (*path > *after || after.starts_with(&path)) {
            collect_files(root, &path, after, limit, found)?;
        } else if *path > *after {
            found.push(path);
        }
    }
    Ok(())
}

fn write_atomically(root: &Path, path: &str, contents: &Contents) -> io::Result<()> {
    let mut folder = root.to_owned();
    for name in Path::new(path).parent().into_iter().flatten() {
        match fs::create_dir(folder.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => created.and_then(|()| File::open(&folder)?.sync_all())?,
        }
        folder.push(name);
    }
    if root.join(path).try_exists()? {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    let draft = root.join(match contents {
        Contents::Bytes(_) => format!("{path}{DRAFT_SUFFIX}"),
        // Several members may upload a backup of the same name at one time.
        Contents::File { .. } => {
            format!("{path}.{:x}{DRAFT_SUFFIX}", RandomState::new().hash_one(path))
        }
    });
    let file = File::options().write(true).create_new(true).mode(0o600).open(&draft)?;
    let placed = fill(file, contents).and_then(|()| fs::rename(&draft, root.join(path)));
    // A partial file must not keep the disk full.
    placed.inspect_err(|_| drop(fs::remove_file(&draft)))?;
    File::open(folder)?.sync_all()
}

/// Also closes the file, because an SMB server may refuse to rename one that is open.
fn fill(mut file: File, contents: &Contents) -> io::Result<()> {
    match contents {
        Contents::Bytes(bytes) => file.write_all(bytes)?,
        Contents::File { path, .. } => io::copy(&mut File::open(path)?, &mut file).map(drop)?,
    }
    file.sync_all()
}

/// Removes a file. Another member that shares the directory may already have removed it.
pub fn remove_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
