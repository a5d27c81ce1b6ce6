//! The audit file. Other programs may move, remove or truncate the file at any time, and a full
//! disk may leave its last line incomplete.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::sink::Sink;

#[derive(Debug)]
pub(crate) struct LineFile {
    path: PathBuf,
    current: Mutex<OpenFile>,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    id: FileId,
    ends_mid_line: bool,
}

/// Device and inode, which identify a file even after a rename.
type FileId = (u64, u64);

impl LineFile {
    /// Opens the file. A missing file is created with mode 0600, missing directories with 0700.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        }
        Ok(Self { path: path.to_owned(), current: Mutex::new(OpenFile::open(path)?) })
    }

    fn lock(&self) -> MutexGuard<'_, OpenFile> {
        // Poisoning is harmless: a panic leaves at worst an incomplete line, as a full disk does.
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Sink for LineFile {
    /// Appends a line. Reopens the path first if the file was moved, replaced or removed.
    fn append(&self, line: &[u8]) -> io::Result<()> {
        let mut current = self.lock();
        if fs::metadata(&self.path).map_or(true, |named| file_id(&named) != current.id) {
            *current = OpenFile::open(&self.path)?;
        }
        current.append(line)
    }

    fn dir(&self) -> Option<&Path> {
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty());
        folder.or(Some(Path::new(".")))
    }

    fn reopen(&self) -> io::Result<()> {
        *self.lock() = OpenFile::open(&self.path)?;
        Ok(())
    }
}

impl OpenFile {
    fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
        let metadata = file.metadata()?;
        let ends_mid_line = metadata.is_file() && metadata.len() > 0 && last_byte(path)? != b'\n';
        Ok(Self { file, id: file_id(&metadata), ends_mid_line })
    }

    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        let ended;
        let mut left = line;
        if self.ends_mid_line {
            ended = [b"\n", line].concat();
            left = &ended;
        }
        while !left.is_empty() {
            match self.file.write(left) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    let (done, rest) = left.split_at(written);
                    self.ends_mid_line = done.last() != Some(&b'\n');
                    left = rest;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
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
        let file = LineFile::open(&path).unwrap();
        file.append(b"{\"whole\":1}\n").unwrap();
        file.append(b"{\"whole\":2}\n").unwrap();
        let lines = "{}\n{\"half\":\n{\"whole\":1}\n{\"whole\":2}\n";
        assert_eq!(fs::read_to_string(&path).unwrap(), lines);
    }

    #[test]
    fn append_reopens_a_moved_or_removed_file() {
        let folder = tempfile::tempdir().unwrap();
        let (path, old) = (folder.path().join("audit.json"), folder.path().join("audit.1"));
        let file = LineFile::open(&path).unwrap();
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
