//! Deadlines for a client that has begun to say something.
//!
//! The deadlines of either HTTP begin when it is known which one is spoken: a client that says nothing,
//! or half a preface of HTTP/2, would be listened to for ever. And hyper has one for a whole HTTP/1.1
//! request, the time before its first byte included, so that it is as long as a connection may be idle.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http::Version;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

/// The length of the HTTP/2 preface. No request of HTTP/1.1 that is for us is shorter.
const PREFACE: usize = 24;

/// How that preface begins, and no request of HTTP/1.1.
const HTTP2: &[u8] = b"PRI";

/// The most bytes of one read. hyper doubles the buffer of a connection whenever a read fills it.
const MAX_READ: usize = 8 * 1024;

/// How many requests of a connection have begun, and how many were answered.
#[derive(Default)]
pub(super) struct Progress {
    begun: AtomicU64,
    answered: AtomicU64,
    is_http2: AtomicBool,
}

/// A request that is being answered.
pub(super) struct Begun(Arc<Progress>);

impl Progress {
    /// Notes that the headers of a request are there.
    pub(super) fn begin(self: Arc<Self>, version: Version) -> Begun {
        self.is_http2.store(version == Version::HTTP_2, Ordering::Relaxed);
        self.begun.fetch_add(1, Ordering::Relaxed);
        Begun(self)
    }

    pub(super) fn is_http2(&self) -> bool {
        self.is_http2.load(Ordering::Relaxed)
    }

    pub(super) fn begun(&self) -> u64 {
        self.begun.load(Ordering::Relaxed)
    }

    pub(super) fn is_answering(&self) -> bool {
        self.begun() != self.answered.load(Ordering::Relaxed)
    }
}

impl Drop for Begun {
    fn drop(&mut self) {
        self.0.answered.fetch_add(1, Ordering::Relaxed);
    }
}

/// A stream whose reads fail when its first bytes take too long, or the headers of a request that has
/// begun.
pub(super) struct Patient<S> {
    stream: S,
    /// The first bytes.
    opening: Vec<u8>,
    /// For the first bytes, then for headers.
    deadline: Option<Pin<Box<Sleep>>>,
    /// When the first byte of headers came, after how many requests.
    headers: Option<(Instant, u64)>,
    patience: Duration,
    progress: Arc<Progress>,
}

impl<S> Patient<S> {
    pub(super) fn new(
        stream: S,
        opening: Duration,
        patience: Duration,
        progress: Arc<Progress>,
    ) -> Self {
        let deadline = Some(Box::pin(tokio::time::sleep(opening)));
        Self { stream, opening: Vec::new(), deadline, headers: None, patience, progress }
    }

    /// Notes what was read.
    fn note(&mut self, bytes: &[u8]) {
        let missing = PREFACE - self.opening.len();
        if missing > 0 {
            self.opening.extend(bytes.iter().take(missing));
            if self.opening.len() == PREFACE {
                self.deadline = None;
            }
        }
        if self.headers.is_none() && !bytes.is_empty() && !self.progress.is_answering() {
            self.headers = Some((Instant::now(), self.progress.begun()));
        }
    }

    /// Whether a client that says nothing has taken too long.
    fn poll_deadline(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.opening.len() == PREFACE {
            let (progress, patience) = (&self.progress, self.patience);
            let still = |(_, before): &(Instant, u64)| *before == progress.begun();
            self.headers = self.headers.filter(still);
            let Some((since, _)) = self.headers.filter(|_| !self.opening.starts_with(HTTP2)) else {
                self.deadline = None;
                return Poll::Pending;
            };
            let sleep = || Box::pin(tokio::time::sleep_until(since + patience));
            self.deadline.get_or_insert_with(sleep);
        }
        match &mut self.deadline {
            Some(deadline) => deadline.as_mut().poll(context),
            None => Poll::Pending,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Patient<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let stream = Pin::new(&mut self.stream);
        let read = if buffer.remaining() <= MAX_READ {
            stream.poll_read(context, buffer)
        } else {
            let mut part = ReadBuf::new(buffer.initialize_unfilled_to(MAX_READ));
            let read = stream.poll_read(context, &mut part);
            let length = part.filled().len();
            buffer.advance(length);
            read
        };
        if read.is_pending() {
            ready!(self.poll_deadline(context));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        self.note(&buffer.filled()[before..]);
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Patient<S> {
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
