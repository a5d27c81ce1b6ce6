//! Read timeouts for the first bytes of a connection and for request headers.
//!
//! hyper's HTTP/1.1 header timeout also runs between requests, so we must set it to the long idle
//! timeout. A client that sends nothing, or half a request, gets less time here.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http::Version;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The length of the HTTP/2 preface. No HTTP/1.1 request for this server is shorter.
const PREFACE_LEN: usize = PREFACE.len();

/// The start of the HTTP/2 preface. No HTTP/1.1 request starts with these bytes.
const HTTP2_PREFIX: &[u8] = b"PRI";

/// Limits each read, because hyper doubles a connection's buffer whenever a read fills it.
const MAX_READ_BYTES: u64 = 8 * 1024;

/// Counts the started and the completed requests of a connection.
#[derive(Default)]
pub(super) struct RequestCounts {
    started: AtomicU64,
    completed: AtomicU64,
    is_http2: AtomicBool,
}

/// A guard that counts a request as completed when it is dropped.
pub(super) struct ActiveRequest(Arc<RequestCounts>);

impl RequestCounts {
    /// Records that the headers of a request have arrived.
    pub(super) fn begin(self: Arc<Self>, version: Version) -> ActiveRequest {
        self.is_http2.store(version == Version::HTTP_2, Ordering::Relaxed);
        self.started.fetch_add(1, Ordering::Relaxed);
        ActiveRequest(self)
    }

    pub(super) fn is_http2(&self) -> bool {
        self.is_http2.load(Ordering::Relaxed)
    }

    pub(super) fn started(&self) -> u64 {
        self.started.load(Ordering::Relaxed)
    }

    pub(super) fn has_active_request(&self) -> bool {
        self.started() != self.completed.load(Ordering::Relaxed)
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.completed.fetch_add(1, Ordering::Relaxed);
    }
}

/// A stream whose reads time out if its first bytes or a request's headers arrive too slowly.
pub(super) struct ReadTimeoutStream<S> {
    stream: S,
    /// The first bytes of the connection, up to `PREFACE_LEN`.
    first_bytes: Vec<u8>,
    /// Those of the first bytes that hyper has not read yet.
    held_back: Vec<u8>,
    /// The deadline for the first bytes, and later for request headers.
    deadline: Option<Pin<Box<Sleep>>>,
    /// Set while headers are arriving: the time of their first byte, and `requests.started()` then.
    pending_headers: Option<(Instant, u64)>,
    header_timeout: Duration,
    requests: Arc<RequestCounts>,
}

impl<S> ReadTimeoutStream<S> {
    pub(super) fn new(
        stream: S,
        opening: Duration,
        header_timeout: Duration,
        requests: Arc<RequestCounts>,
    ) -> Self {
        let deadline = Some(Box::pin(tokio::time::sleep(opening)));
        Self {
            stream,
            first_bytes: Vec::new(),
            held_back: Vec::new(),
            deadline,
            pending_headers: None,
            header_timeout,
            requests,
        }
    }

    /// Updates the timeouts after a read.
    fn record_read(&mut self, bytes: &[u8]) {
        let missing = PREFACE_LEN - self.first_bytes.len();
        if missing > 0 {
            self.first_bytes.extend(bytes.iter().take(missing));
            if self.first_bytes.len() == PREFACE_LEN {
                self.deadline = None;
            }
        }
        if self.pending_headers.is_none()
            && !bytes.is_empty()
            && !self.requests.has_active_request()
        {
            self.pending_headers = Some((Instant::now(), self.requests.started()));
        }
    }

    /// Returns `Ready` if the current deadline has passed.
    fn poll_deadline(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.first_bytes.len() == PREFACE_LEN {
            let (requests, header_timeout) = (&self.requests, self.header_timeout);
            let still = |(_, before): &(Instant, u64)| *before == requests.started();
            self.pending_headers = self.pending_headers.filter(still);
            let Some((since, _)) =
                self.pending_headers.filter(|_| !self.first_bytes.starts_with(HTTP2_PREFIX))
            else {
                self.deadline = None;
                return Poll::Pending;
            };
            let sleep = || Box::pin(tokio::time::sleep_until(since + header_timeout));
            self.deadline.get_or_insert_with(sleep);
        }
        match &mut self.deadline {
            Some(deadline) => deadline.as_mut().poll(context),
            None => Poll::Pending,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadTimeoutStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // hyper takes a part of the preface for a malformed HTTP/1.1 request, so wait for the rest.
        while self.first_bytes.len() < PREFACE_LEN && PREFACE.starts_with(&self.first_bytes) {
            let mut bytes = [0; PREFACE_LEN];
            let mut part = ReadBuf::new(&mut bytes[self.first_bytes.len()..]);
            ready!(self.poll_read_in_time(context, &mut part))?;
            if part.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            self.held_back.extend(part.filled());
        }
        if self.held_back.is_empty() {
            return self.poll_read_in_time(context, buffer);
        }
        let length = self.held_back.len().min(buffer.remaining());
        buffer.put_slice(self.held_back.drain(..length).as_slice());
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> ReadTimeoutStream<S> {
    fn poll_read_in_time(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read =
            Pin::new(&mut (&mut self.stream).take(MAX_READ_BYTES)).poll_read(context, buffer);
        if read.is_pending() {
            ready!(self.poll_deadline(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.record_read(&buffer.filled()[before..]);
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadTimeoutStream<S> {
    crate::delegate_async_write!(stream);
}
