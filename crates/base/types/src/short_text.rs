//! Builds an identifier on the stack. Each request formats a dozen of them, and a formatter that
//! gets one piece allocates once, or escapes once.

use std::fmt;

/// A text of at most `N` bytes. More is a mistake of the caller, and panics.
pub struct ShortText<const N: usize> {
    bytes: [u8; N],
    len: usize,
}

impl<const N: usize> ShortText<N> {
    pub(crate) fn new() -> Self {
        Self { bytes: [0; N], len: 0 }
    }

    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    #[inline]
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(self.as_bytes()).expect("invariant: only whole texts are appended")
    }

    #[inline]
    fn grow(&mut self, by: usize) -> &mut [u8] {
        self.len += by;
        &mut self.bytes[self.len - by..self.len]
    }

    #[inline]
    pub(crate) fn push(&mut self, text: &str) -> &mut Self {
        self.grow(text.len()).copy_from_slice(text.as_bytes());
        self
    }

    /// Appends the last `count` decimal digits of a number, with leading zeros. `count` is even.
    #[inline]
    pub(crate) fn push_digits(&mut self, number: impl Into<u64>, count: usize) -> &mut Self {
        let mut rest = number.into();
        for pair in self.grow(count).as_chunks_mut().0.iter_mut().rev() {
            *pair = DECIMAL_PAIRS[(rest % 100) as usize];
            rest /= 100;
        }
        self
    }

    #[inline]
    pub(crate) fn push_hex(&mut self, bytes: &[u8]) -> &mut Self {
        write_hex(bytes, self.grow(2 * bytes.len()));
        self
    }

    pub(crate) fn push_uuid(&mut self, bytes: &[u8; 16]) -> &mut Self {
        let text = self.grow(36);
        text.fill(b'-');
        for (hyphens, group) in [0..4, 4..6, 6..8, 8..10, 10..16].into_iter().enumerate() {
            write_hex(&bytes[group.clone()], &mut text[2 * group.start + hyphens..]);
        }
        self
    }

    pub(crate) fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

static DECIMAL_PAIRS: [[u8; 2]; 100] = digit_pairs(10);
static HEX_PAIRS: [[u8; 2]; 256] = digit_pairs(16);

const fn digit_pairs<const N: usize>(base: usize) -> [[u8; 2]; N] {
    let (digits, mut pairs, mut number) = (b"0123456789abcdef", [[0; 2]; N], 0);
    while number < N {
        pairs[number] = [digits[number / base], digits[number % base]];
        number += 1;
    }
    pairs
}

#[inline]
pub(crate) fn write_hex(bytes: &[u8], text: &mut [u8]) {
    for (byte, pair) in bytes.iter().zip(text.as_chunks_mut().0) {
        *pair = HEX_PAIRS[usize::from(*byte)];
    }
}

/// Returns a hash in lower-case hexadecimal.
#[inline]
pub fn hash_text(hash: &[u8; 32]) -> ShortText<64> {
    let mut text = ShortText::new();
    text.push_hex(hash);
    text
}
