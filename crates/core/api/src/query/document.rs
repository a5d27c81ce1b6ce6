//! The encoding of policy documents in responses.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The characters to percent-encode: all but the unreserved ones of RFC 3986.
const ENCODE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// URL-encodes a policy document (RFC 3986), as IAM does in its responses.
pub fn encode_document(document: &str) -> String {
    utf8_percent_encode(document, ENCODE_SET).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_but_unreserved_characters_are_percent_encoded() {
        assert_eq!(
            encode_document("{\"a\": [\"-._~é+\"]}"),
            "%7B%22a%22%3A%20%5B%22-._~%C3%A9%2B%22%5D%7D"
        );
    }
}
