//! Keeps a connection's read buffers small, and counts large ones in the [budget](crate::budget).

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Sleep;

use crate::budget::{Budget, Reservation};
use crate::read_timeout::RequestCounts;

/// The bytes that a connection reads before it yields to other tasks. HTTP/2 buffers these bytes
/// until the tasks of its streams consume them.
const MAX_BURST_BYTES: usize = 12 << 10;
/// The TLS handshake and the HTTP/1 headers may have this many bytes before they count against the
/// budget. The allowance includes one TLS record of the body, which may arrive with the headers.
const UNCHARGED_HEADER_BYTES: usize = 24 << 10;
/// How long reading pauses when the budget is used up.
const BUDGET_RETRY_DELAY: Duration = Duration::from_millis(50);

/// A socket that yields after each burst of reads, and stops reading while the budget is used up.
pub(crate) struct MeteredStream {
    stream: TcpStream,
    budget: &'static Budget,
    requests: Arc<RequestCounts>,
    /// The bytes read since the task last yielded.
    burst_bytes: usize,
    /// The bytes read so far of the next request's headers, and the number of requests before it.
    header_bytes: (usize, u64),
    /// The reservation for a read buffer that long headers have enlarged. The buffer never shrinks.
    buffer_reservation: Reservation,
    pause: Option<Pin<Box<Sleep>>>,
}

impl MeteredStream {
    pub(crate) fn new(
        stream: TcpStream,
        budget: &'static Budget,
        buffer: Reservation,
        requests: Arc<RequestCounts>,
    ) -> Self {
        Self {
            stream,
            budget,
            requests,
            burst_bytes: 0,
            header_bytes: (0, 0),
            buffer_reservation: buffer,
            pause: None,
        }
    }

    pub(crate) fn socket(&mut self) -> &mut TcpStream {
        &mut self.stream
    }

    fn poll_budget_available(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while self.budget.is_full() {
            let pause =
                self.pause.get_or_insert_with(|| Box::pin(tokio::time::sleep(BUDGET_RETRY_DELAY)));
            ready!(pause.as_mut().poll(context));
            self.pause = None;
        }
        self.pause = None;
        Poll::Ready(())
    }

    fn record_read(&mut self, bytes: usize) {
        self.burst_bytes += bytes;
        if self.requests.is_http2() {
            // HTTP/2 needs no reservation here: frames are small, and requests reserve for headers.
            if self.buffer_reservation.is_waiting() {
                self.buffer_reservation.set(0, false);
            }
        } else if !self.requests.has_active_request() {
            let started = self.requests.started();
            let header_bytes =
                bytes + if self.header_bytes.1 == started { self.header_bytes.0 } else { 0 };
            self.header_bytes = (header_bytes, started);
            // Reserve twice the size, because the buffer grows by doubling.
            if header_bytes > UNCHARGED_HEADER_BYTES
                && 2 * header_bytes > self.buffer_reservation.bytes()
            {
                self.buffer_reservation.set(2 * header_bytes, true);
            }
        }
    }
}

impl AsyncRead for MeteredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.burst_bytes >= MAX_BURST_BYTES {
            self.burst_bytes = 0;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(self.poll_budget_available(context));
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        match read {
            Poll::Pending => self.burst_bytes = 0,
            Poll::Ready(_) => self.record_read(buffer.filled().len() - before),
        }
        read
    }
}

impl AsyncWrite for MeteredStream {
    crate::delegate_async_write!(stream);
}
