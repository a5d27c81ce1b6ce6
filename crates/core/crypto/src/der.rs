//! A minimal DER reader and writer. Its callers use it to reject encodings that aws-lc-rs accepts but AWS KMS
//! does not, and to extract the components of keys.

/// Returns the contents of a SEQUENCE, if `bytes` is exactly one SEQUENCE.
pub(crate) fn parse_sequence(bytes: &[u8]) -> Option<&[u8]> {
    let (len, contents) = match bytes {
        [0x30, len @ 0..=0x7f, contents @ ..] => (usize::from(*len), contents),
        [0x30, 0x81, len @ 0x80..=0xff, contents @ ..] => (usize::from(*len), contents),
        [0x30, 0x82, high @ 1..=0xff, low, contents @ ..] => {
            (usize::from(u16::from_be_bytes([*high, *low])), contents)
        }
        _ => return None,
    };
    (contents.len() == len).then_some(contents)
}

/// Returns the tag and the contents of the first element, and the remaining bytes.
pub(crate) fn parse_element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (len, rest) = match bytes {
        [_, len @ 0..=0x7f, rest @ ..] => (usize::from(*len), rest),
        [_, 0x81, len, rest @ ..] => (usize::from(*len), rest),
        [_, 0x82, high, low, rest @ ..] => (usize::from(u16::from_be_bytes([*high, *low])), rest),
        _ => return None,
    };
    let (contents, rest) = rest.split_at_checked(len)?;
    Some((*bytes.first()?, contents, rest))
}

/// Returns an element whose contents are `parts`, one after the other.
pub(crate) fn encode_element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let contents = parts.concat();
    let length = contents.len().to_be_bytes();
    let mut element = vec![tag];
    match length.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<_>>()[..] {
        [] => element.push(0),
        [short @ 0..0x80] => element.push(short),
        ref long => element.extend([&[0x80 | long.len() as u8], long].concat()),
    }
    element.extend(contents);
    element
}

#[cfg(test)]
mod tests {
    use super::{parse_element, parse_sequence};

    #[test]
    fn consecutive_elements_are_parsed_in_order() {
        let two = [&[0x02, 1, 7][..], &[0x04, 0x81, 130], &[9; 130]].concat();
        let (tag, contents, rest) = parse_element(&two).unwrap();
        assert_eq!((tag, contents), (0x02, &[7][..]));
        assert_eq!(parse_element(rest), Some((0x04, &[9; 130][..], &[][..])));
        for bad in [&[][..], &[0x02], &[0x02, 2, 7], &[0x02, 0x80, 7], &[0x04, 0x82, 1]] {
            assert_eq!(parse_element(bad), None);
        }
    }

    #[test]
    fn sequence_rejects_trailing_bytes_and_non_minimal_lengths() {
        let of =
            |header: &[u8], len| parse_sequence(&[header, &vec![7; len]].concat()).map(<[u8]>::len);
        assert_eq!(of(&[0x30, 0], 0), Some(0));
        assert_eq!(of(&[0x30, 127], 127), Some(127));
        assert_eq!(of(&[0x30, 0x81, 128], 128), Some(128));
        assert_eq!(of(&[0x30, 0x82, 1, 0], 256), Some(256));
        for (header, len) in [
            (&[0x31, 0][..], 0),
            (&[0x30, 1], 2),
            (&[0x30, 2], 1),
            (&[0x30, 0x80], 0),
            (&[0x30, 0x81, 127], 127),
            (&[0x30, 0x82, 0, 200], 200),
            (&[0x30, 0x83, 0, 1, 0], 256),
            (&[0x30], 0),
            (&[], 0),
        ] {
            assert_eq!(of(header, len), None, "{header:?}");
        }
    }
}
