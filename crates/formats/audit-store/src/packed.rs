//! Compressed records: one zstd frame for each block, so that `zstdcat` reads the whole file.

use std::io::{self, Read};

use zstd::bulk::Compressor;
use zstd::stream::read::Decoder;
use zstd::zstd_safe::{CParameter, find_frame_compressed_size};

use crate::files::invalid;

const LEVEL: i32 = 1;
const FRAME_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// More than a whole segment, which another program may have compressed as one frame.
pub(crate) const MAX_FRAME_BYTES: u64 = 256 << 20;

pub(crate) fn compressor() -> io::Result<Compressor<'static>> {
    let mut compressor = Compressor::new(LEVEL)?;
    compressor.set_parameter(CParameter::ChecksumFlag(true))?;
    Ok(compressor)
}

pub(crate) fn decompress(frame: &[u8]) -> io::Result<Vec<u8>> {
    let mut lines = Vec::with_capacity(1 << 20);
    Decoder::with_buffer(frame)?.take(MAX_FRAME_BYTES + 1).read_to_end(&mut lines)?;
    if lines.len() as u64 > MAX_FRAME_BYTES {
        return Err(invalid("a frame is too large"));
    }
    Ok(lines)
}

/// Returns each frame of a file with its lines. For damaged bytes it returns an error, and goes on
/// with the next frame.
pub(crate) fn frames(mut file: &[u8]) -> impl Iterator<Item = (&[u8], io::Result<Vec<u8>>)> {
    std::iter::from_fn(move || {
        let after_first = file.get(1..)?;
        let frame = find_frame_compressed_size(file).ok().and_then(|length| file.get(..length));
        let lines = frame.map_or_else(|| Err(invalid("no zstd frame")), decompress);
        let length = match frame {
            Some(frame) if lines.is_ok() => frame.len(),
            _ => memchr::memmem::find(after_first, &FRAME_MAGIC).map_or(file.len(), |at| at + 1),
        };
        let (frame, rest) = file.split_at(length);
        file = rest;
        Some((frame, lines))
    })
}
