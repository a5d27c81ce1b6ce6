//! The plain audit file, for log shippers. Other programs may move, remove or truncate it at any
//! time, and a crash may leave its last line incomplete.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keystead_audit_store::{ChangeId, is_of_earlier_release, last_change};
use keystead_types::UnixMillis;
use parking_lot::{Mutex, MutexGuard};

use crate::io_error::at;

pub const UNBOUNDED_FILE_WARNING: &str = "set audit.rotate_at, unless logrotate bounds audit.path: \
    any caller can fill the disk with that file, and the node then stops answering";

/// A rotated file is named `FILE.rotated-MILLISECONDS`. Only such files are ever deleted.
const ROTATED: &str = ".rotated-";
/// The name for a file that an earlier release began. It is never deleted.
const KEPT: &str = ".earlier-";
/// How much of the file's end is searched for the last change.
const TAIL_BYTES: u64 = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rotation {
    /// The size at which the file is renamed.
    pub bytes: u64,
    /// How many renamed files are kept.
    pub keep: usize,
}

#[derive(Debug)]
pub(crate) struct PlainFile {
    path: PathBuf,
    rotation: Option<Rotation>,
    clock: fn() -> UnixMillis,
    current: Mutex<OpenFile>,
}

#[derive(Debug)]
struct OpenFile {
    file: Arc<File>,
    id: FileId,
    /// False for a pipe or a device.
    is_regular: bool,
    ends_mid_line: bool,
}

/// Device and inode, which identify a file even after a rename.
type FileId = (u64, u64);

impl PlainFile {
    /// Opens the file. A missing file is created with mode 0600, missing directories with 0700.
    pub fn open(
        path: &Path,
        rotation: Option<Rotation>,
        clock: fn() -> UnixMillis,
    ) -> io::Result<Self> {
        let current = Mutex::new(OpenFile::open(path).map_err(at(path))?);
        Ok(Self { path: path.to_owned(), rotation, clock, current })
    }

    fn lock(&self) -> MutexGuard<'_, OpenFile> {
        self.current.lock()
    }

    /// Appends lines. Opens the path again first if the file was moved, replaced or removed.
    pub fn append(&self, lines: &[u8]) -> io::Result<()> {
        let mut current = self.lock();
        let named = fs::metadata(&self.path).ok().filter(|named| file_id(named) == current.id);
        let is_due =
            |rotation: &Rotation| named.as_ref().is_some_and(|file| file.len() >= rotation.bytes);
        let rotation = self.rotation.filter(is_due).filter(|_| current.is_regular);
        if let Some(rotation) = rotation {
            self.rotate(rotation).map_err(at(&self.path))?;
        }
        if named.is_none() || rotation.is_some() {
            self.replace(&mut current)?;
        }
        current.append(lines).map_err(at(&self.path))
    }

    pub fn reopen(&self) -> io::Result<()> {
        self.replace(&mut self.lock())
    }

    fn replace(&self, current: &mut OpenFile) -> io::Result<()> {
        let new = OpenFile::open(&self.path).map_err(at(&self.path))?;
        let old = std::mem::replace(current, new);
        if old.is_regular { old.file.sync_data().map_err(at(&self.path)) } else { Ok(()) }
    }

    pub fn sync(&self) -> io::Result<()> {
        let file = Some(self.lock()).filter(|open| open.is_regular).map(|open| open.file.clone());
        file.map_or(Ok(()), |file| file.sync_data()).map_err(at(&self.path))
    }

    /// Returns the directory of the file, unless that is a pipe or a device.
    pub fn dir(&self) -> Option<&Path> {
        self.current.try_lock().is_none_or(|open| open.is_regular).then(|| self.parent())
    }

    pub fn is_unbounded(&self) -> bool {
        self.rotation.is_none() && self.dir().is_some()
    }

    fn parent(&self) -> &Path {
        self.path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Returns the latest replicated change among `known` and those at the end of the file.
    pub fn last_change(&self, known: Option<ChangeId>) -> Option<ChangeId> {
        let read_tail = || {
            let (mut file, mut tail) = (File::open(&self.path)?, Vec::new());
            file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
            file.take(TAIL_BYTES).read_to_end(&mut tail).map(|_| tail)
        };
        let tail = self.lock().is_regular.then(read_tail).and_then(Result::ok);
        let in_file = last_change(None, &tail.unwrap_or_default());
        in_file.filter(|change| change.is_after(known)).or(known)
    }

    fn rotate(&self, rotation: Rotation) -> io::Result<()> {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        let prefix = format!("{name}{ROTATED}");
        let mut rotated = Vec::new();
        for entry in fs::read_dir(self.parent())? {
            let (entry, number) = entry.map(|entry| (entry.path(), entry.file_name()))?;
            let number =
                number.to_str().and_then(|name| name.strip_prefix(&prefix)?.parse::<u64>().ok());
            rotated.extend(number.map(|number| (number, entry)));
        }
        rotated.sort();
        let number = rotated.last().map_or(0, |(last, _)| last + 1).max((self.clock)().0);
        let is_own = begins_with_own_record(&self.path)?;
        let renamed =
            self.parent().join(format!("{name}{}{number}", if is_own { ROTATED } else { KEPT }));
        fs::rename(&self.path, &renamed)?;
        rotated.extend(is_own.then_some((number, renamed)));
        let surplus = rotated.len().saturating_sub(rotation.keep);
        rotated[..surplus].iter().try_for_each(|(_, path)| fs::remove_file(path))
    }
}

fn begins_with_own_record(path: &Path) -> io::Result<bool> {
    let mut line = Vec::new();
    BufReader::new(File::open(path)?.take(TAIL_BYTES)).read_until(b'\n', &mut line)?;
    Ok(!is_of_earlier_release(&line))
}

impl OpenFile {
    fn open(path: &Path) -> io::Result<Self> {
        if let Some(dir) = path.parent() {
            DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        }
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
        let metadata = file.metadata()?;
        let (id, is_regular) = (file_id(&metadata), metadata.is_file());
        let ends_mid_line = is_regular && metadata.len() > 0 && last_byte(path)? != b'\n';
        Ok(Self { file: Arc::new(file), id, is_regular, ends_mid_line })
    }

    fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        let ended;
        let mut left = lines;
        if self.ends_mid_line && !lines.is_empty() {
            ended = [b"\n", lines].concat();
            left = &ended;
        }
        let all = left;
        while !left.is_empty() {
            match (&*self.file).write(left) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    let (done, rest) = left.split_at(written);
                    self.ends_mid_line = done.last() != Some(&b'\n');
                    left = rest;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    // If this fails too, the next write ends the line.
                    let _ = self.remove_incomplete_line(&all[..all.len() - left.len()]);
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// `written` is what a failed write has appended.
    fn remove_incomplete_line(&mut self, written: &[u8]) -> io::Result<()> {
        let incomplete = written.len() - memchr::memrchr(b'\n', written).map_or(0, |at| at + 1);
        if self.is_regular && incomplete > 0 {
            self.file.set_len(self.file.metadata()?.len().saturating_sub(incomplete as u64))?;
            self.ends_mid_line = false;
        }
        Ok(())
    }
}

fn file_id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

fn last_byte(path: &Path) -> io::Result<u8> {
    let mut file = File::open(path)?;
    let mut last = [0];
    file.seek(SeekFrom::End(-1))?;
    file.read_exact(&mut last)?;
    Ok(last[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn append_terminates_an_incomplete_last_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.json");
        fs::write(&path, "{}\n{\"half\":").unwrap();
        let file = PlainFile::open(&path, None, UnixMillis::default).unwrap();
        file.append(b"{\"whole\":1}\n").unwrap();
        file.append(b"{\"whole\":2}\n").unwrap();
        let lines = "{}\n{\"half\":\n{\"whole\":1}\n{\"whole\":2}\n";
        assert_eq!(fs::read_to_string(&path).unwrap(), lines);
    }

    #[test]
    fn append_reopens_a_moved_or_removed_file() {
        let folder = tempfile::tempdir().unwrap();
        let (path, old) = (folder.path().join("audit.json"), folder.path().join("audit.1"));
        let file = PlainFile::open(&path, None, UnixMillis::default).unwrap();
        file.append(b"1\n").unwrap();
        fs::rename(&path, &old).unwrap();
        file.append(b"2\n").unwrap();
        assert_eq!(fs::read_to_string(&old).unwrap(), "1\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "2\n");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        fs::remove_file(&path).unwrap();
        file.append(b"3\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "3\n");
    }
}
