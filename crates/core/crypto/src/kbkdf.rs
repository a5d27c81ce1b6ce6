//! KBKDF in counter mode with HMAC-SHA-512 (NIST SP 800-108r1, section 4.1).
//!
//! All derivations use one layout of the fixed input data, so that derivations for different
//! purposes cannot collide: `label ‖ 0x00 ‖ context ‖ u32(bits of output)`. A label contains no
//! zero byte. The counter is 32 bits, big-endian, and precedes the fixed input.

use aws_lc_rs::kdf::{
    KbkdfCtrHmacAlgorithmId, get_kbkdf_ctr_hmac_algorithm, kbkdf_ctr_hmac as derive_from_info,
};

use crate::error::CryptoError;
use crate::fips::{self, Service};

/// Derives `output` from `key`, `label` and the concatenated parts of `context`.
///
/// # Errors
/// [`CryptoError::Library`] if `key` or `output` is empty, or `output` is far too long.
pub fn derive(
    key: &[u8],
    label: &str,
    context: &[&[u8]],
    output: &mut [u8],
) -> Result<(), CryptoError> {
    let bits = u32::try_from(output.len() * 8).map_err(|_| CryptoError::Library)?;
    let algorithm = get_kbkdf_ctr_hmac_algorithm(KbkdfCtrHmacAlgorithmId::Sha512)
        .ok_or(CryptoError::Library)?;
    let context_len: usize = context.iter().map(|part| part.len()).sum();
    let mut info = Vec::with_capacity(label.len() + 1 + context_len + 4);
    info.extend_from_slice(label.as_bytes());
    info.push(0);
    for part in context {
        info.extend_from_slice(part);
    }
    info.extend_from_slice(&bits.to_be_bytes());
    fips::call(Service::Kbkdf, || derive_from_info(algorithm, key, &info, output))
        .map_err(|_| CryptoError::Library)
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::hmac;

    use super::*;

    /// SP 800-108 by hand: K(i) = HMAC(key, u32(i) ‖ info).
    fn reference_kbkdf(key: &[u8], info: &[u8], len: usize) -> Vec<u8> {
        let key = hmac::Key::new(hmac::HMAC_SHA512, key);
        let mut output = Vec::new();
        for counter in 1u32.. {
            if output.len() >= len {
                break;
            }
            let block = [&counter.to_be_bytes(), info].concat();
            output.extend_from_slice(hmac::sign(&key, &block).as_ref());
        }
        output.truncate(len);
        output
    }

    #[test]
    fn matches_the_sp_800_108_reference_implementation() {
        for len in [16, 32, 64, 100] {
            let mut output = vec![0; len];
            derive(&[7; 32], "label", &[b"con", b"text"], &mut output).unwrap();
            let bits = u32::try_from(len * 8).unwrap().to_be_bytes();
            let info = [b"label\0context", &bits[..]].concat();
            assert_eq!(output, reference_kbkdf(&[7; 32], &info, len));
        }
    }

    #[test]
    fn empty_output_or_key_is_an_error() {
        assert_eq!(derive(&[7; 32], "label", &[], &mut []), Err(CryptoError::Library));
        assert_eq!(derive(&[], "label", &[], &mut [0; 32]), Err(CryptoError::Library));
    }
}
