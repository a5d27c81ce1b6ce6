//! An input of any size: a file or standard input, with a progress bar on a terminal.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Larger reads, such as most of a frame, go past the buffer.
const BUFFER_BYTES: usize = 16 * 1024;
const SMALL_INPUT_BYTES: u64 = 64 * 1024;

/// Returns the path, unless it is absent or `-`. Both stand for standard input or output.
pub fn named(path: Option<&Path>) -> Option<&Path> {
    path.filter(|path| *path != Path::new("-"))
}

/// Opens a file, or standard input.
pub fn open(path: Option<&Path>) -> Result<impl Read + Send + use<>> {
    let (file, name) = match named(path) {
        Some(path) => (File::open(path), path.display().to_string()),
        None => (io::stdin().as_fd().try_clone_to_owned().map(File::from), "standard input".into()),
    };
    let file = file.with_context(|| format!("read {name}"))?;
    let about = file.metadata().with_context(|| format!("read {name}"))?;
    ensure!(
        !about.is_dir(),
        "{name} is a directory; this command takes one file, such as an archive"
    );
    let (bar, template) = match about.is_file() {
        true => (
            ProgressBar::new(about.len()),
            "{bar:30} {bytes}/{total_bytes}  {bytes_per_sec}  {eta}",
        ),
        false => (ProgressBar::no_length(), "{bytes}  {bytes_per_sec}"),
    };
    let bar = bar
        .with_style(ProgressStyle::with_template(template)?)
        .with_finish(ProgressFinish::AndClear);
    Ok(BufReader::with_capacity(BUFFER_BYTES, Progress { file, bar, bytes: 0 }))
}

/// Fails if the input is the same file as `output`, or as standard output without one.
pub fn ensure_is_not_output(input: Option<&Path>, output: Option<&Path>) -> Result<()> {
    let identity = |path: Option<&Path>, standard: BorrowedFd<'_>| {
        let about = named(path)
            .map_or_else(|| File::from(standard.try_clone_to_owned()?).metadata(), fs::metadata);
        about.ok().filter(fs::Metadata::is_file).map(|about| (about.dev(), about.ino()))
    };
    let (input, output) =
        (identity(input, io::stdin().as_fd()), identity(output, io::stdout().as_fd()));
    ensure!(input.is_none() || input != output, "the input file is also the output");
    Ok(())
}

struct Progress {
    file: File,
    bar: ProgressBar,
    bytes: u64,
}

impl Read for Progress {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.file.read(buffer)?;
        self.bytes += len as u64;
        // A small input shows no bar, so that none stands between the lines on a terminal.
        if self.bytes >= SMALL_INPUT_BYTES {
            self.bar.set_position(self.bytes);
        }
        Ok(len)
    }
}
