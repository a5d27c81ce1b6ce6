//! Converts a signature of ECDSA between DER and the form of JWS (RFC 7518, section 3.4), in which
//! r and s each have the length of the curve's order. aws-lc-rs has no function for this.

use crate::der::{parse_element, parse_sequence};

const INTEGER: u8 = 0x02;
const SEQUENCE: u8 = 0x30;

pub fn to_fixed(der: &[u8], number_len: usize) -> Option<Vec<u8>> {
    let (mut rest, mut fixed) = (parse_sequence(der)?, Vec::with_capacity(2 * number_len));
    for _ in 0..2 {
        let (INTEGER, number, after) = parse_element(rest)? else { return None };
        let number = without_leading_zeros(number);
        fixed.resize(fixed.len() + number_len.checked_sub(number.len())?, 0);
        fixed.extend_from_slice(number);
        rest = after;
    }
    rest.is_empty().then_some(fixed)
}

pub fn to_der(fixed: &[u8], number_len: usize) -> Option<Vec<u8>> {
    if fixed.len() != 2 * number_len {
        return None;
    }
    let mut numbers = Vec::new();
    for number in fixed.chunks(number_len).map(without_leading_zeros) {
        let sign: &[u8] =
            if number.first().is_none_or(|first| *first >= 0x80) { &[0] } else { &[] };
        numbers.extend([INTEGER, u8::try_from(sign.len() + number.len()).ok()?]);
        numbers.extend(sign.iter().chain(number));
    }
    let len = u8::try_from(numbers.len()).ok()?;
    let header: &[u8] = if len < 0x80 { &[SEQUENCE, len] } else { &[SEQUENCE, 0x81, len] };
    Some([header, &numbers].concat())
}

fn without_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}

#[cfg(test)]
mod tests {
    use keystead_types::{KeySpec, MessageType, SigningAlgorithm};

    use super::*;
    use crate::material::KeyMaterial;

    #[test]
    fn the_signatures_of_the_library_keep_their_bytes() {
        for (spec, algorithm, number_len) in [
            (KeySpec::EccNistP256, SigningAlgorithm::EcdsaSha256, 32),
            // Half of these numbers begin with a zero.
            (KeySpec::EccNistP521, SigningAlgorithm::EcdsaSha512, 66),
        ] {
            let key = KeyMaterial::generate(spec).unwrap();
            for _ in 0..50 {
                let der = key.sign(algorithm, MessageType::Raw, b"x").unwrap();
                let fixed = to_fixed(&der, number_len).unwrap();
                assert_eq!(to_der(&fixed, number_len), Some(der));
                assert_eq!(to_der(&fixed[1..], number_len), None);
            }
        }
    }
}
