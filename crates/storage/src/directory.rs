//! A directory as a place. It is never created, so that an unmounted disk is noticed.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::Semaphore;

use crate::place::Place;

/// Ends the name of a file that is not complete.
pub const DRAFT_SUFFIX: &str = ".part";
/// A file server that hangs keeps a thread for each call, also after the caller's timeout.
const MAX_THREADS: usize = 8;

pub struct Directory {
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
    ) -> io::Result<T> {
        let thread = Arc::clone(&self.threads).acquire_owned().await.map_err(io::Error::other)?;
        let (root, path) = (self.root.clone(), path.to_owned());
        let running = tokio::task::spawn_blocking(move || {
            let _thread = thread;
            work(&root, &path)
        });
        running.await?
    }
}

#[async_trait]
impl Place for Directory {
    async fn list(&self, folder: &str, after: &str, limit: usize) -> io::Result<Vec<String>> {
        let (after, mut found) = (after.to_owned(), Vec::new());
        let list = move |root: &Path, folder: &str| {
            collect_files(root, folder, (&after, limit), &mut found).map(|()| found)
        };
        self.run(folder, list).await
    }

    async fn folders(&self, folder: &str) -> io::Result<Vec<String>> {
        let names = self.run(folder, names_in).await?;
        Ok(names.iter().filter_map(|name| name.strip_suffix('/')).map(str::to_owned).collect())
    }

    async fn read(&self, path: &str, limit: Option<u64>) -> io::Result<Vec<u8>> {
        let read = move |root: &Path, path: &str| {
            let mut bytes = Vec::new();
            File::open(root.join(path))?.take(limit.unwrap_or(u64::MAX)).read_to_end(&mut bytes)?;
            Ok(bytes)
        };
        self.run(path, read).await
    }

    async fn write(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        self.run(path, move |root, path| write_atomically(root, path, &bytes)).await
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        let remove = |root: &Path, path: &str| {
            let path = root.join(path);
            remove_if_exists(&path)?;
            // This fails unless the folder is empty.
            drop(path.parent().map(fs::remove_dir));
            Ok(())
        };
        self.run(path, remove).await
    }
}

/// Returns the names in a folder, in order. Those of folders end with `/`.
fn names_in(root: &Path, folder: &str) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(root.join(folder)) {
        Err(error) if error.kind() == ErrorKind::NotFound && root.is_dir() => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        let follow = |kind: fs::FileType| match kind.is_symlink() {
            true => entry.path().metadata().map(|target| target.file_type()),
            false => Ok(kind),
        };
        match (entry.file_type().and_then(follow), entry.file_name().into_string()) {
            (Ok(kind), Ok(name)) if kind.is_dir() => names.push(name + "/"),
            (Ok(kind), Ok(name)) if kind.is_file() => names.push(name),
            _ => {}
        }
    }
    names.sort_unstable();
    Ok(names)
}

fn collect_files(
    root: &Path,
    folder: &str,
    (after, limit): (&str, usize),
    found: &mut Vec<String>,
) -> io::Result<()> {
    for path in names_in(root, folder)?.iter().map(|name| format!("{folder}{name}")) {
        if found.len() >= limit {
            break;
        }
        if path.ends_with('/') && (*path > *after || after.starts_with(&path)) {
            collect_files(root, &path, (after, limit), found)?;
        } else if *path > *after {
            found.push(path);
        }
    }
    Ok(())
}

fn write_atomically(root: &Path, path: &str, bytes: &[u8]) -> io::Result<()> {
    let mut folder = root.to_owned();
    for name in Path::new(path).parent().into_iter().flatten() {
        match fs::create_dir(folder.join(name)) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => created.and_then(|()| File::open(&folder)?.sync_all())?,
        }
        folder.push(name);
    }
    let draft = root.join(format!("{path}{DRAFT_SUFFIX}"));
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&draft)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    let placed = written.and_then(|()| fs::rename(&draft, root.join(path)));
    // A partial file must not keep the disk full.
    placed.inspect_err(|_| drop(fs::remove_file(&draft)))?;
    File::open(folder)?.sync_all()
}

/// Removes a file. Another member that shares the directory may already have removed it.
pub fn remove_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
