//! Finds leaked secrets in text, in any of their common encodings.

use std::collections::HashSet;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

/// Only this many leading bytes of each encoding are compared. That rules out chance matches.
const PREFIX_LEN: usize = 12;

/// A set of secrets to search for.
///
/// A secret is found raw, in hexadecimal, or in standard or URL-safe base64 at any alignment, if at
/// least its first 14 bytes are present.
#[derive(Debug, Default)]
pub struct SecretScanner {
    prefixes: HashSet<[u8; PREFIX_LEN]>,
    secret_count: usize,
}

impl SecretScanner {
    /// Adds a secret of at least 14 bytes. Shorter ones could match by chance.
    pub fn add(&mut self, secret: &[u8]) {
        self.secret_count += 1;
        self.add_encoding(secret);
        self.add_encoding(hex::encode(secret).as_bytes());
        self.add_encoding(hex::encode_upper(secret).as_bytes());
        for shift in 0..3 {
            let rest = secret.get(shift..).unwrap_or_default();
            self.add_encoding(STANDARD_NO_PAD.encode(rest).as_bytes());
            self.add_encoding(URL_SAFE_NO_PAD.encode(rest).as_bytes());
        }
    }

    pub fn secret_count(&self) -> usize {
        self.secret_count
    }

    /// Returns the offset of the first secret in `text`.
    pub fn find(&self, text: &[u8]) -> Option<usize> {
        text.windows(PREFIX_LEN).position(|window| {
            <&[u8; PREFIX_LEN]>::try_from(window).is_ok_and(|window| self.prefixes.contains(window))
        })
    }

    fn add_encoding(&mut self, form: &[u8]) {
        if let Some(start) = form.first_chunk::<PREFIX_LEN>() {
            self.prefixes.insert(*start);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_found_raw_in_hex_and_in_base64() {
        let secret: [u8; 32] = std::array::from_fn(|at| 0xF9 ^ (at as u8).wrapping_mul(73));
        let mut scanner = SecretScanner::default();
        scanner.add(&secret);
        let mut forms = vec![
            secret.to_vec(),
            hex::encode(secret).into_bytes(),
            hex::encode_upper(secret).into_bytes(),
        ];
        for before in 0..3 {
            let longer = [&vec![7u8; before][..], &secret].concat();
            forms.push(STANDARD_NO_PAD.encode(&longer).into_bytes());
            forms.push(URL_SAFE_NO_PAD.encode(&longer).into_bytes());
        }
        for form in forms {
            let text = [&b"{\"a\":\""[..], &form, b"\"}"].concat();
            assert!(scanner.find(&text).is_some(), "{}", String::from_utf8_lossy(&text));
        }
        assert_eq!(scanner.find(&vec![b'A'; 1000]), None);
    }
}
