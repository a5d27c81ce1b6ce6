//! A stream that reports whether its first read returned data.
//!
//! In TLS 1.3, a node rejects an operator's certificate only after the client has finished the
//! handshake. The client then gets an alert or only a reset, and a gRPC channel reports neither.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// A stream that sends the result of its first read to a channel.
pub struct FirstByteNotifier<S> {
    stream: S,
    first_read_sender: Option<oneshot::Sender<io::Result<()>>>,
}

impl<S> FirstByteNotifier<S> {
    /// Wraps `stream`, and returns the receiver for the result of its first read. A `RecvError`
    /// means that no read completed.
    pub fn new(stream: S) -> (Self, oneshot::Receiver<io::Result<()>>) {
        let (first, told) = oneshot::channel();
        (Self { stream, first_read_sender: Some(first) }, told)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for FirstByteNotifier<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.stream).poll_read(context, buffer));
        if let Some(first) = self.first_read_sender.take() {
            let told = match &read {
                Ok(()) if buffer.filled().len() > before => Ok(()),
                Ok(()) => Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
            };
            // The receiver may have been dropped.
            let _ = first.send(told);
        }
        Poll::Ready(read)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for FirstByteNotifier<S> {
    keystead_net::delegate_async_write!(stream);
}
