//! Builds an identifier on the stack. Each request formats a dozen of them, and a formatter that
//! gets one piece allocates once, or escapes once.

use std::fmt;

/// A text of at most `N` bytes. More is a mistake of the caller, and panics.
pub(crate) struct ShortText<const N: usize> {
    bytes: [u8; N],
    len: usize,
}

impl<const N: usize> ShortText<N> {
    pub(crate) fn new() -> Self {
        Self { bytes: [0; N], len: 0 }
    }

    fn grow(&mut self, by: usize) -> &mut [u8] {
        self.len += by;
        &mut self.bytes[self.len - by..self.len]
    }

    pub(crate) fn push(&mut self, text: &str) -> &mut Self {
        self.grow(text.len()).copy_from_slice(text.as_bytes());
        self
    }

    /// Appends the last `count` decimal digits of a number, with leading zeros.
    pub(crate) fn push_digits(&mut self, number: impl Into<u64>, count: usize) -> &mut Self {
        let mut rest = number.into();
        for digit in self.grow(count).iter_mut().rev() {
            *digit = b'0' + (rest % 10) as u8;
            rest /= 10;
        }
        self
    }

    pub(crate) fn push_hex(&mut self, bytes: &[u8]) -> &mut Self {
        write_hex(bytes, self.grow(2 * bytes.len()));
        self
    }

    pub(crate) fn push_uuid(&mut self, bytes: &[u8; 16]) -> &mut Self {
        self.push_hex(&bytes[..4]).push("-").push_hex(&bytes[4..6]).push("-");
        self.push_hex(&bytes[6..8]).push("-").push_hex(&bytes[8..10]).push("-");
        self.push_hex(&bytes[10..])
    }

    pub(crate) fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(std::str::from_utf8(&self.bytes[..self.len]).map_err(|_| fmt::Error)?)
    }
}

pub(crate) fn write_hex(bytes: &[u8], text: &mut [u8]) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    for (byte, pair) in bytes.iter().zip(text.as_chunks_mut().0) {
        *pair = [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]];
    }
}
