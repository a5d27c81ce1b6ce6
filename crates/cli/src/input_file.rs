//! An input of any size: a file or standard input, with a progress bar on a terminal.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::fd::AsFd;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

pub const BUFFER_BYTES: usize = 256 * 1024;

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
    ensure!(!about.is_dir(), "{name} is a directory; pack it first, for example with tar");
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
    Ok(BufReader::with_capacity(BUFFER_BYTES, Progress { file, bar }))
}

struct Progress {
    file: File,
    bar: ProgressBar,
}

impl Read for Progress {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.file.read(buffer)?;
        // A small input shows no bar, so that none stands between the lines on a terminal.
        if self.bar.position() > 0 || len >= BUFFER_BYTES / 4 {
            self.bar.inc(len as u64);
        }
        Ok(len)
    }
}
