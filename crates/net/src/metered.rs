//! Keeps the read buffers of a connection small, and charges the [budget](crate::budget) for large ones.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Sleep;

use crate::budget::{Budget, Reservation};
use crate::read_timeout::Progress;

/// The bytes that a connection reads before it yields to other tasks. HTTP/2 buffers these bytes
/// until the tasks of its streams consume them.
const STEP: usize = 12 << 10;
/// Handshake and header bytes that are not charged. They may include one TLS record of the body.
const FREE_HEADER_BYTES: usize = 24 << 10;
/// How long reading pauses when the budget is used up.
const PAUSE: Duration = Duration::from_millis(50);

/// A socket that yields after each burst of reads, and pauses while the budget is full.
pub(crate) struct Metered {
    stream: TcpStream,
    budget: &'static Budget,
    progress: Arc<Progress>,
    /// The bytes read since the task last yielded.
    burst: usize,
    /// The header bytes read since the last request began, and that request's sequence number.
    head: (usize, u64),
    /// The reservation for a read buffer that long headers have enlarged. The buffer never shrinks.
    buffer: Reservation,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Metered {
    pub(crate) fn new(
        stream: TcpStream,
        budget: &'static Budget,
        buffer: Reservation,
        progress: Arc<Progress>,
    ) -> Self {
        Self { stream, budget, progress, burst: 0, head: (0, 0), buffer, pause: None }
    }

    pub(crate) fn socket(&mut self) -> &mut TcpStream {
        &mut self.stream
    }

    fn poll_room(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while self.budget.is_full() {
            let pause = self.pause.get_or_insert_with(|| Box::pin(tokio::time::sleep(PAUSE)));
            ready!(pause.as_mut().poll(context));
            self.pause = None;
        }
        self.pause = None;
        Poll::Ready(())
    }

    fn count(&mut self, bytes: usize) {
        self.burst += bytes;
        if self.progress.is_http2() {
            // HTTP/2 frames are small, and each request is charged for its own headers.
            if self.buffer.is_waiting() {
                self.buffer.set(0, false);
            }
        } else if !self.progress.is_answering() {
            let begun = self.progress.begun();
            let head = bytes + if self.head.1 == begun { self.head.0 } else { 0 };
            self.head = (head, begun);
            // Reserve twice the size, because the buffer grows by doubling.
            if head > FREE_HEADER_BYTES && 2 * head > self.buffer.bytes() {
                self.buffer.set(2 * head, true);
            }
        }
    }
}

impl AsyncRead for Metered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.burst >= STEP {
            self.burst = 0;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(self.poll_room(context));
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        match read {
            Poll::Pending => self.burst = 0,
            Poll::Ready(_) => self.count(buffer.filled().len() - before),
        }
        read
    }
}

impl AsyncWrite for Metered {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
