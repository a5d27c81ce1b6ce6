//! A stream that reports whether its first read returned data.
//!
//! The admin client uses it to detect that a node rejected the operator's certificate. In TLS 1.3,
//! the client finishes its handshake before the node checks the certificate. The rejection then
//! arrives on the first read, as an alert or a connection reset. A gRPC channel reports neither.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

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
