//! Converts imported PKCS#8 keys from BER to DER (X.690).
//!
//! Unlike DER, BER allows several encodings of a length, indefinite lengths, and segmented strings.
//! This module normalises only these three things, and returns DER input unchanged. It does not
//! check that the input is a valid key: the DER parser does that later.

#[cfg(test)]
mod tests;

use std::slice;

use zeroize::Zeroizing;

/// AWS's limit for wrapped key material, in bytes. Every importable key is smaller.
const MAX_LEN: usize = 6144;
/// The nesting limit. PKCS#8 has five levels.
const MAX_DEPTH: usize = 16;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const CONSTRUCTED: u8 = 0x20;
const CLASS_MASK: u8 = 0xc0;
/// The tag number which means that the tag continues in the next byte.
const MULTI_BYTE_TAG: u8 = 0x1f;

const END_OF_CONTENTS: [u8; 2] = [0, 0];

/// Converts a `PrivateKeyInfo` (RFC 5208) to DER, including the private key that is encoded inside
/// its OCTET STRING. Returns `None` if the input is not BER, has trailing bytes, or is larger or
/// more deeply nested than a key can be.
pub(crate) fn pkcs8_to_der(bytes: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    if bytes.len() > MAX_LEN {
        return None;
    }
    let info = Element::parse_exact(bytes)?;
    let Contents::Elements(parts) = &info.contents else { return None };
    let [version, algorithm, private_key, attributes @ ..] = &parts[..] else { return None };
    if info.tag != SEQUENCE || private_key.tag & !CONSTRUCTED != OCTET_STRING {
        return None;
    }
    let octets = private_key.octet_string()?;
    let private_key = encode_der(OCTET_STRING, &Element::parse_exact(&octets)?.to_der()?);
    let mut contents = vec![version.to_der()?, algorithm.to_der()?, private_key];
    for attribute in attributes {
        contents.push(attribute.to_der()?);
    }
    Some(encode_der(SEQUENCE, &concat_parts(&contents)))
}

struct Element<'a> {
    tag: u8,
    contents: Contents<'a>,
}

enum Contents<'a> {
    Bytes(&'a [u8]),
    Elements(Vec<Element<'a>>),
}

impl<'a> Element<'a> {
    /// Parses one element, and rejects trailing bytes.
    fn parse_exact(bytes: &'a [u8]) -> Option<Self> {
        let (element, rest) = Self::read(bytes, MAX_DEPTH)?;
        rest.is_empty().then_some(element)
    }

    /// Parses the first element, and returns it with the remaining bytes.
    fn read(bytes: &'a [u8], depth: usize) -> Option<(Self, &'a [u8])> {
        let depth = depth.checked_sub(1)?;
        let (&tag, rest) = bytes.split_first()?;
        let (length, rest) = parse_length(rest)?;
        if !is_valid_tag(tag) {
            return None;
        }
        let constructed = tag & CONSTRUCTED != 0;
        let (contents, rest) = match length {
            Some(length) => {
                let (contents, rest) = rest.split_at_checked(length)?;
                match constructed {
                    true => (Contents::Elements(Self::read_all(contents, depth)?), rest),
                    false => (Contents::Bytes(contents), rest),
                }
            }
            None if constructed => {
                let (elements, rest) = Self::read_until_end_marker(rest, depth)?;
                (Contents::Elements(elements), rest)
            }
            None => return None,
        };
        Some((Self { tag, contents }, rest))
    }

    /// Parses all of `bytes` as a series of elements.
    fn read_all(mut bytes: &'a [u8], depth: usize) -> Option<Vec<Self>> {
        let mut elements = Vec::new();
        while !bytes.is_empty() {
            let (element, rest) = Self::read(bytes, depth)?;
            elements.push(element);
            bytes = rest;
        }
        Some(elements)
    }

    /// Parses elements up to the end-of-contents marker. Also returns the remaining bytes.
    fn read_until_end_marker(mut bytes: &'a [u8], depth: usize) -> Option<(Vec<Self>, &'a [u8])> {
        let mut elements = Vec::new();
        loop {
            if let Some(rest) = bytes.strip_prefix(&END_OF_CONTENTS) {
                return Some((elements, rest));
            }
            let (element, rest) = Self::read(bytes, depth)?;
            elements.push(element);
            bytes = rest;
        }
    }

    fn to_der(&self) -> Option<Zeroizing<Vec<u8>>> {
        let parts = match &self.contents {
            Contents::Bytes(bytes) => return Some(encode_der(self.tag, bytes)),
            Contents::Elements(parts) => parts,
        };
        match self.tag & !CONSTRUCTED {
            OCTET_STRING => Some(encode_der(OCTET_STRING, &self.octet_string()?)),
            BIT_STRING => Some(encode_der(BIT_STRING, &self.bit_string()?)),
            _ => {
                let parts: Option<Vec<_>> = parts.iter().map(Self::to_der).collect();
                Some(encode_der(self.tag, &concat_parts(&parts?)))
            }
        }
    }

    /// Returns the contents of an OCTET STRING, joining its segments if it has several.
    fn octet_string(&self) -> Option<Zeroizing<Vec<u8>>> {
        Some(Zeroizing::new(self.segments(OCTET_STRING)?.concat()))
    }

    /// Returns the DER contents of a BIT STRING: one byte that counts the unused bits, then the
    /// joined segments. Only the last segment may have unused bits.
    fn bit_string(&self) -> Option<Zeroizing<Vec<u8>>> {
        let (mut unused, mut bits) = (0, vec![&[][..]]);
        for piece in self.segments(BIT_STRING)? {
            if unused != 0 {
                return None;
            }
            let (&count, piece) = piece.split_first()?;
            unused = count;
            bits.push(piece);
        }
        bits[0] = slice::from_ref(&unused);
        Some(Zeroizing::new(bits.concat()))
    }

    /// Returns a string's segments in order, or `None` if any of them lacks the tag `string`.
    fn segments(&self, string: u8) -> Option<Vec<&'a [u8]>> {
        if self.tag & !CONSTRUCTED != string {
            return None;
        }
        match &self.contents {
            Contents::Bytes(bytes) => Some(vec![bytes]),
            Contents::Elements(parts) => {
                let pieces = parts.iter().map(|part| part.segments(string));
                Some(pieces.collect::<Option<Vec<_>>>()?.concat())
            }
        }
    }
}

/// Accepts only one-byte tags. Among the universal types, 0 is invalid, SEQUENCE and SET must be
/// constructed, BIT STRING and OCTET STRING may have either form, and the rest must be primitive.
fn is_valid_tag(tag: u8) -> bool {
    if tag & MULTI_BYTE_TAG == MULTI_BYTE_TAG {
        return false;
    }
    if tag & CLASS_MASK != 0 {
        return true;
    }
    let constructed = tag & CONSTRUCTED != 0;
    match tag & !CONSTRUCTED {
        0 => false,
        BIT_STRING | OCTET_STRING => true,
        _ => constructed == matches!(tag | CONSTRUCTED, SEQUENCE | SET),
    }
}

/// Parses a length (`None` if indefinite), and returns it with the remaining bytes.
fn parse_length(bytes: &[u8]) -> Option<(Option<usize>, &[u8])> {
    let (&first, rest) = bytes.split_first()?;
    match first {
        0..=0x7f => Some((Some(first.into()), rest)),
        0x80 => Some((None, rest)),
        // Reserved.
        0xff => None,
        _ => {
            let (digits, rest) = rest.split_at_checked((first & 0x7f).into())?;
            let length = digits.iter().try_fold(0_usize, |length, &digit| {
                length.checked_mul(256)?.checked_add(digit.into())
            })?;
            Some((Some(length), rest))
        }
    }
}

fn encode_der(tag: u8, contents: &[u8]) -> Zeroizing<Vec<u8>> {
    let header = match contents.len().to_be_bytes() {
        [.., 0, len @ 0..=0x7f] => vec![tag, len],
        [.., 0, len] => vec![tag, 0x81, len],
        // Two bytes are enough: no element is much longer than `MAX_LEN`.
        [.., high, low] => vec![tag, 0x82, high, low],
    };
    Zeroizing::new([&header, contents].concat())
}

fn concat_parts(parts: &[Zeroizing<Vec<u8>>]) -> Zeroizing<Vec<u8>> {
    let parts: Vec<&[u8]> = parts.iter().map(|part| &part[..]).collect();
    Zeroizing::new(parts.concat())
}
