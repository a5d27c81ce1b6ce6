//! Lets gRPC clients on a Unix socket send any `:authority`.
//!
//! Kubernetes before 1.32 sends the socket's path. That is no host name, so the crate `h2` resets
//! the stream, and it has no option to accept the request. The plugin ignores the authority, so
//! this module replaces it before `h2` reads it. See RFC 9113 for frames, and RFC 7541 for headers.

use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio_util::io::StreamReader;
use tonic::transport::server::Connected;

/// The length of the fixed text with which a client starts HTTP/2.
const PREFACE_BYTES: usize = 24;
/// The length of a frame's head: its length (3 bytes), type, flags and stream (4 bytes).
const HEAD_BYTES: usize = 9;
/// The default of `SETTINGS_MAX_FRAME_SIZE`, which the plugin does not raise.
const MAX_PAYLOAD_BYTES: usize = 16_384;
const HEADERS_TYPE: u8 = 1;
const PADDED_FLAG: u8 = 0x08;
const PRIORITY_FLAG: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;
/// The index of `:authority` in the static table.
const AUTHORITY_INDEX: usize = 1;
/// The new authority, after its length. It must not be longer than the client's. Otherwise the
/// server would evict entries from the dynamic table to which the client still refers.
const REPLACEMENT: &[u8] = b"\x01k";

/// A client's connection, in which every request has a valid `:authority`.
pub(super) struct AnyAuthority {
    reader: StreamReader<BoxStream<'static, io::Result<Bytes>>, Bytes>,
    writer: OwnedWriteHalf,
}

impl AnyAuthority {
    pub(super) fn new(client: UnixStream) -> Self {
        let (reader, writer) = client.into_split();
        let parts = stream::unfold((reader, true), |(mut reader, is_first)| async move {
            let part = match is_first {
                true => read_preface(&mut reader).await,
                false => read_frame(&mut reader).await,
            };
            match part {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => None,
                part => Some((part.map(Bytes::from), (reader, false))),
            }
        });
        Self { reader: StreamReader::new(parts.fuse().boxed()), writer }
    }
}

async fn read_preface(reader: &mut OwnedReadHalf) -> io::Result<Vec<u8>> {
    let mut preface = vec![0; PREFACE_BYTES];
    reader.read_exact(&mut preface).await?;
    Ok(preface)
}

/// Reads one frame, and replaces the authority in it.
async fn read_frame(reader: &mut OwnedReadHalf) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; HEAD_BYTES];
    reader.read_exact(&mut frame).await?;
    let length = u32::from_be_bytes([0, frame[0], frame[1], frame[2]]) as usize;
    if length > MAX_PAYLOAD_BYTES {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the frame is too long"));
    }
    frame.resize(HEAD_BYTES + length, 0);
    reader.read_exact(&mut frame[HEAD_BYTES..]).await?;
    if let Some(authority) = find_authority(&frame).filter(|old| old.len() >= REPLACEMENT.len()) {
        frame.splice(authority, REPLACEMENT.iter().copied());
        let length = (frame.len() - HEAD_BYTES).to_be_bytes();
        frame[..3].copy_from_slice(&length[length.len() - 3..]);
    }
    Ok(frame)
}

/// Returns the place of the value of `:authority`, with its length, if the frame spells it out.
fn find_authority(frame: &[u8]) -> Option<Range<usize>> {
    if frame[3] != HEADERS_TYPE {
        return None;
    }
    let skipped = |flag, bytes| if frame[4] & flag == 0 { 0 } else { bytes };
    let at = HEAD_BYTES + skipped(PADDED_FLAG, 1) + skipped(PRIORITY_FLAG, PRIORITY_BYTES);
    let mut fields = FieldReader { frame, at };
    loop {
        // The first bits say whether this is an index, the table's size, or a field with a value.
        let (index, has_value) = match *frame.get(fields.at)? {
            0x80.. => (fields.integer(0x7f)?, false),
            0x40.. => (fields.integer(0x3f)?, true),
            0x20.. => (fields.integer(0x1f)?, false),
            _ => (fields.integer(0x0f)?, true),
        };
        if has_value {
            let is_authority = match index {
                0 => fields.string()? == b":authority",
                index => index == AUTHORITY_INDEX,
            };
            let start = fields.at;
            fields.string()?;
            if is_authority {
                return Some(start..fields.at);
            }
        }
    }
}

/// Reads the integers and strings of header fields. Returns `None` at the end of the frame.
struct FieldReader<'a> {
    frame: &'a [u8],
    at: usize,
}

impl FieldReader<'_> {
    fn byte(&mut self) -> Option<u8> {
        self.at += 1;
        self.frame.get(self.at - 1).copied()
    }

    /// Reads an integer that starts in the bits `mask` of the next byte.
    fn integer(&mut self, mask: u8) -> Option<usize> {
        let mut value = usize::from(self.byte()? & mask);
        if value < usize::from(mask) {
            return Some(value);
        }
        for shift in [0, 7, 14, 21] {
            let byte = self.byte()?;
            value += usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    /// Reads a string, without decoding Huffman's code.
    fn string(&mut self) -> Option<&[u8]> {
        let length = self.integer(0x7f)?;
        self.at += length;
        self.frame.get(self.at - length..self.at)
    }
}

impl Connected for AnyAuthority {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for AnyAuthority {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reader).poll_read(context, buffer)
    }
}

impl AsyncWrite for AnyAuthority {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.writer).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_shutdown(context)
    }
}
