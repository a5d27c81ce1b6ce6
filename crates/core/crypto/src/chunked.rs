//! Chunked encryption of long plaintexts, such as backups.
//!
//! ```text
//! ( last (1) ‖ u32 length ‖ envelope )*
//! ```
//!
//! Each chunk is an envelope (see [`crate::envelope`]) of up to 64 KiB. It authenticates the
//! stream's associated data, its own index and whether it is the last chunk. So decryption fails if
//! chunks are missing, reordered, altered or from another stream. This is STREAM in Hoang et al.,
//! "Online Authenticated-Encryption and its Nonce-Reuse Misuse-Resistance", 2015, section 7.

use std::io::{self, Read, Write};

use zeroize::Zeroizing;

use crate::envelope;
use crate::keyring::{Keyring, Purpose};

/// Bytes of plaintext in each chunk except the last.
const CHUNK_LEN: usize = 64 * 1024;
const CHUNK_HEADER_LEN: usize = 5;

/// The keys and the associated data that all chunks of a stream share.
#[derive(Debug, Clone, Copy)]
pub struct StreamContext<'a> {
    pub keyring: &'a Keyring,
    /// Selects which of the keys derived from the root key encrypts the chunks.
    pub purpose: Purpose,
    /// The associated data of the stream. It is not stored, so the reader must supply it.
    pub aad: &'a [u8],
}

impl StreamContext<'_> {
    fn chunk_aad(&self, chunk_index: u64, last: bool) -> Vec<u8> {
        [self.aad, &chunk_index.to_be_bytes(), &[u8::from(last)]].concat()
    }
}

/// Encrypts a stream. The output is unreadable until [`EncryptingWriter::finish`] is called.
pub struct EncryptingWriter<'a, W> {
    stream: StreamContext<'a>,
    inner: W,
    chunk_index: u64,
    chunk: Zeroizing<Vec<u8>>,
}

impl<'a, W: Write> EncryptingWriter<'a, W> {
    pub fn new(stream: StreamContext<'a>, inner: W) -> Self {
        Self { stream, inner, chunk_index: 0, chunk: Zeroizing::new(Vec::with_capacity(CHUNK_LEN)) }
    }

    /// Writes the last chunk and returns the inner writer.
    pub fn finish(mut self) -> io::Result<W> {
        self.write_chunk(true)?;
        Ok(self.inner)
    }

    fn write_chunk(&mut self, last: bool) -> io::Result<()> {
        let StreamContext { keyring, purpose, .. } = self.stream;
        let binding = self.stream.chunk_aad(self.chunk_index, last);
        let sealed =
            keyring.encrypt_value(purpose, &binding, &self.chunk).map_err(io::Error::other)?;
        let length = u32::try_from(sealed.len()).map_err(io::Error::other)?;
        self.inner.write_all(&[u8::from(last)])?;
        self.inner.write_all(&length.to_be_bytes())?;
        self.inner.write_all(&sealed)?;
        self.chunk.clear();
        self.chunk_index += 1;
        Ok(())
    }
}

impl<W: Write> Write for EncryptingWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Hold back a full chunk until more data arrives, because it may turn out to be the last.
        if self.chunk.len() == CHUNK_LEN {
            self.write_chunk(false)?;
        }
        let taken = bytes.len().min(CHUNK_LEN - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Decrypts the output of an [`EncryptingWriter`]. Reading fails if the last chunk is missing or is
/// followed by more data.
pub struct DecryptingReader<'a, R> {
    stream: StreamContext<'a>,
    inner: R,
    chunk_index: u64,
    chunk: Zeroizing<Vec<u8>>,
    position: usize,
    ended: bool,
    oldest_epoch: u32,
}

impl<'a, R: Read> DecryptingReader<'a, R> {
    pub fn new(stream: StreamContext<'a>, inner: R) -> Self {
        Self {
            stream,
            inner,
            chunk_index: 0,
            chunk: Zeroizing::default(),
            position: 0,
            ended: false,
            oldest_epoch: u32::MAX,
        }
    }

    /// Returns the epoch of the oldest root key that any chunk so far was encrypted under.
    pub fn oldest_epoch(&self) -> u32 {
        self.oldest_epoch
    }

    fn read_chunk(&mut self) -> io::Result<()> {
        let mut head = [0; CHUNK_HEADER_LEN];
        self.inner.read_exact(&mut head).map_err(|_| corrupt_stream_error())?;
        let [last, length @ ..] = head;
        let length = u32::from_be_bytes(length) as usize;
        if last > 1 || length > CHUNK_LEN + envelope::OVERHEAD {
            return Err(corrupt_stream_error());
        }
        let mut sealed = vec![0; length];
        self.inner.read_exact(&mut sealed).map_err(|_| corrupt_stream_error())?;
        let binding = self.stream.chunk_aad(self.chunk_index, last == 1);
        let StreamContext { keyring, purpose, .. } = self.stream;
        let opened = keyring.decrypt_value(purpose, &binding, &sealed);
        (self.chunk, self.position) = (opened.map_err(|_| corrupt_stream_error())?, 0);
        self.chunk_index += 1;
        let epoch = envelope::epoch(&sealed).map_err(|_| corrupt_stream_error())?;
        self.oldest_epoch = self.oldest_epoch.min(epoch);
        self.ended = last == 1;
        if self.ended && self.inner.read(&mut [0])? != 0 {
            return Err(corrupt_stream_error());
        }
        Ok(())
    }
}

impl<R: Read> Read for DecryptingReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.chunk.len() {
            if self.ended {
                return Ok(0);
            }
            self.read_chunk()?;
        }
        let count = (&self.chunk[self.position..]).read(buffer)?;
        self.position += count;
        Ok(count)
    }
}

fn corrupt_stream_error() -> io::Error {
    let text = "it is damaged, cut short, or sealed with another root key";
    io::Error::new(io::ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::RootKey;

    fn encrypt(keyring: &Keyring, binding: &[u8], plaintext: &[u8]) -> Vec<u8> {
        let stream = StreamContext { keyring, purpose: Purpose::Backup, aad: binding };
        let mut writer = EncryptingWriter::new(stream, Vec::new());
        writer.write_all(plaintext).unwrap();
        writer.finish().unwrap()
    }

    fn decrypt(keyring: &Keyring, binding: &[u8], sealed: &[u8]) -> io::Result<Vec<u8>> {
        let stream = StreamContext { keyring, purpose: Purpose::Backup, aad: binding };
        let mut plaintext = Vec::new();
        DecryptingReader::new(stream, sealed).read_to_end(&mut plaintext)?;
        Ok(plaintext)
    }

    #[test]
    fn streams_of_any_length_round_trip() {
        let keyring = Keyring::new(&RootKey::generate().unwrap()).unwrap();
        for length in [0, 1, CHUNK_LEN - 1, CHUNK_LEN, CHUNK_LEN + 1, 3 * CHUNK_LEN] {
            let plaintext: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let sealed = encrypt(&keyring, b"x", &plaintext);
            assert_eq!(decrypt(&keyring, b"x", &sealed).unwrap(), plaintext);
            assert!(decrypt(&keyring, b"y", &sealed).is_err());
        }
    }

    #[test]
    fn missing_reordered_or_extra_chunks_are_rejected() {
        let keyring = Keyring::new(&RootKey::generate().unwrap()).unwrap();
        let sealed = encrypt(&keyring, b"", &vec![7; 2 * CHUNK_LEN + 5]);
        let chunk = CHUNK_HEADER_LEN + CHUNK_LEN + envelope::OVERHEAD;
        let (first, rest) = sealed.split_at(chunk);
        let (second, last) = rest.split_at(chunk);
        assert!(decrypt(&keyring, b"", &[first, second, last].concat()).is_ok());
        let mut early = [first, second].concat();
        early[chunk] = 1;
        for wrong in [
            [first, second].concat(),
            [second, first, last].concat(),
            [first, last].concat(),
            [first, second, last, last].concat(),
            [first, second, last, b"x"].concat(),
            early,
        ] {
            assert!(decrypt(&keyring, b"", &wrong).is_err());
        }
    }
}
