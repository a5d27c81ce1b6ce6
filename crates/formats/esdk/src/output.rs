//! Writes on a second thread, while the first reads the next frames and encrypts or decrypts them in place.

use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use crate::error::Error;

const CHUNK_BYTES: usize = 256 * 1024;
/// The number of chunks besides the one that is being filled.
const SPARE_CHUNKS: usize = 2;

pub(crate) struct Output {
    chunk: Vec<u8>,
    /// How many bytes of `chunk` are to be written.
    len: usize,
    full: Sender<(Vec<u8>, usize)>,
    written: Receiver<Vec<u8>>,
    spare: Vec<Vec<u8>>,
}

impl Output {
    /// Passes all that `produce` releases to `write`, also if `produce` then fails.
    pub fn run(
        mut write: impl FnMut(&[u8]) -> io::Result<()> + Send,
        produce: impl FnOnce(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let ((full, to_write), (done, written)) = (channel::<(Vec<u8>, usize)>(), channel());
        let writing = move || {
            to_write
                .into_iter()
                .try_for_each(|(chunk, len)| write(&chunk[..len]).map(|()| _ = done.send(chunk)))
        };
        thread::scope(|scope| {
            let writer =
                thread::Builder::new().spawn_scoped(scope, writing).map_err(Error::Write)?;
            let mut output = Self {
                chunk: Vec::new(),
                len: 0,
                full,
                written,
                spare: vec![Vec::new(); SPARE_CHUNKS],
            };
            let produced = produce(&mut output);
            output.send();
            drop(output);
            let written = writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            written.map_err(Error::Write).and(produced)
        })
    }

    /// Returns room for the next bytes. Only those that are then released are written.
    pub fn room(&mut self, len: usize) -> Result<&mut [u8], Error> {
        if self.len >= CHUNK_BYTES {
            self.send();
            // Frames that are larger than a chunk use one buffer, because they may have 64 MiB.
            let next =
                self.spare.pop_if(|_| len <= CHUNK_BYTES).or_else(|| self.written.recv().ok());
            // `run` reports why the writer has ended.
            self.chunk = next.ok_or_else(|| Error::Write(io::ErrorKind::BrokenPipe.into()))?;
        }
        self.chunk.resize(self.chunk.len().max(self.len + len), 0);
        Ok(&mut self.chunk[self.len..self.len + len])
    }

    pub fn release(&mut self, len: usize) {
        self.len += len;
    }

    pub fn push(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.room(bytes.len())?.copy_from_slice(bytes);
        self.release(bytes.len());
        Ok(())
    }

    fn send(&mut self) {
        let _ = self.full.send((std::mem::take(&mut self.chunk), std::mem::take(&mut self.len)));
    }
}
