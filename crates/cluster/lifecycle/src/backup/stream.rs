//! Streams a backup to an operator.

use std::io::{self, Write};
use std::sync::Arc;

use futures::Stream;
use futures::stream::unfold;
use keystead_background::spawn_blocking;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use tokio::sync::mpsc::{Sender, channel};

/// The maximum number of chunks queued for the client. A slow client delays only the backup.
const MAX_QUEUED_CHUNKS: usize = 4;

/// Streams a backup of `view` in chunks. The stream ends after an error.
pub fn stream(
    region: Arc<RegionServer>,
    view: Arc<View>,
) -> impl Stream<Item = io::Result<Vec<u8>>> + Send {
    let term = region.node().status().term;
    stream_output(move |output| {
        keystead_background::in_slices(|| super::write(&view, term, region.keyring(), output))
    })
}

/// Runs `write` on a blocking thread, and streams what it writes.
pub(crate) fn stream_output(
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> impl Stream<Item = io::Result<Vec<u8>>> + Send {
    let (parts, received) = channel(MAX_QUEUED_CHUNKS);
    let writing = spawn_blocking(move || {
        if let Err(error) = write(&mut ChunkWriter(parts.clone())) {
            // Sending fails only if the operator has disconnected.
            let _ = parts.blocking_send(Err(error));
        }
    });
    // If the writer panics, end with an error, so that a partial backup does not look complete.
    unfold(Some((received, writing)), async |state| {
        let (mut received, writing) = state?;
        match received.recv().await {
            Some(part) => Some((part, Some((received, writing)))),
            None => writing.await.err().map(|error| (Err(io::Error::other(error)), None)),
        }
    })
}

struct ChunkWriter(Sender<io::Result<Vec<u8>>>);

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(bytes.to_vec()));
        sent.map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
