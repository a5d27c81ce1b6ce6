//! A seal whose random key is split into shares, one per person. A threshold number of shares
//! recovers the key (Shamir, "How to share a secret", 1979).
//!
//! Each byte of the key is the value at 0 of a random polynomial over GF(2⁸), modulo x⁸ + x⁴ + x³ +
//! x + 1 as in AES. The number of coefficients equals the threshold. Share number `x` holds the
//! values at `x`. Fewer shares than the threshold reveal nothing about the key.
//!
//! A share is written as `SEAL-NUMBER-DIGITS`, such as `shares-1f2e3d4c-3-…`. `SEAL` is the seal's
//! id and `NUMBER` is `x`. `DIGITS` is hexadecimal: the 32 values, then a four-byte SHA-256
//! checksum of the id, the number and the values. The seal's parameters are public:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | version, `0x01` |
//! | 1 | 1 | how many shares are needed |
//! | 2 | 1 | n, the number of shares |
//! | 3 | 16 × n | a check value for each share, in order, to detect a wrong share immediately |

use std::fmt;

use zeroize::Zeroizing;

use super::{Seal, SealError, SealKind, WrappedRootKey};
use crate::digest::sha256;
use crate::error::CryptoError;
use crate::fips::{self, Service};
use crate::secret::Key32;
use crate::{constant_time_eq, kbkdf};

const VERSION: u8 = 1;
const CHECK_LABEL: &str = "keystead.v1.share-check";
const CHECK_LEN: usize = 16;
const CHECKSUM_LEN: usize = 4;
const KEY_LEN: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ShareError {
    /// The text is not a share, or has been mistyped.
    #[error("not a valid share; check it for typing errors")]
    Malformed,
    /// The share belongs to a seal that the cluster does not have.
    #[error("this share belongs to seal {0}, which this node does not know")]
    OtherSeal(String),
    /// The share differs from the one that was issued with this number.
    #[error("share {number} is wrong for seal {seal_id}")]
    Wrong { seal_id: String, number: u8 },
    /// Too few distinct shares were given.
    #[error("{given} of {needed} shares were entered")]
    TooFew {
        /// The number of distinct shares given.
        given: usize,
        needed: usize,
    },
    #[error(
        "invalid number of shares: at least 2 must be needed, and at most as many as exist (255 or \
        fewer)"
    )]
    InvalidThreshold,
}

/// One share of a seal's key.
pub struct Share {
    seal_id: String,
    number: u8,
    values: Key32,
}

impl Share {
    /// Parses the output of [`Share::to_text`]. Ignores white space.
    pub fn parse(text: &str) -> Result<Self, SealError> {
        let text = Zeroizing::new(text.split_whitespace().collect::<String>().to_lowercase());
        let (head, digits) = text.rsplit_once('-').ok_or(ShareError::Malformed)?;
        let (seal_id, number) = head.rsplit_once('-').ok_or(ShareError::Malformed)?;
        let bytes = read_hex(digits).ok_or(ShareError::Malformed)?;
        let (values, digest) = bytes.split_at_checked(KEY_LEN).ok_or(ShareError::Malformed)?;
        let number = number.parse().map_err(|_| ShareError::Malformed)?;
        if number == 0
            || SealKind::from_seal_id(seal_id) != Some(SealKind::Shares)
            || digest != checksum(head, values)
        {
            return Err(ShareError::Malformed.into());
        }
        let values = values.first_chunk().ok_or(ShareError::Malformed)?;
        Ok(Self { seal_id: seal_id.to_owned(), number, values: Key32::from_bytes(values)? })
    }

    /// Returns the text form that the share's holder keeps.
    pub fn to_text(&self) -> Zeroizing<String> {
        let head = format!("{}-{}", self.seal_id, self.number);
        let values = self.values.expose();
        // Allocate enough at once, because growing would leave copies of the share.
        let mut text = Zeroizing::new(String::with_capacity(256));
        text.push_str(&head);
        text.push('-');
        for byte in values.iter().chain(&checksum(&head, values)) {
            for digit in [byte >> 4, byte & 0xf] {
                text.push(char::from_digit(digit.into(), 16).unwrap_or_default());
            }
        }
        text
    }

    pub fn seal_id(&self) -> &str {
        &self.seal_id
    }

    /// Returns the number of the share, starting at 1.
    pub fn number(&self) -> u8 {
        self.number
    }

    /// Checks that this share was issued for the seal that wraps `sealed`.
    pub fn verify(&self, sealed: &WrappedRootKey) -> Result<(), SealError> {
        fips::use_outside_module(Service::Shamir)?;
        let (seal_id, number) = (self.seal_id.clone(), self.number);
        if sealed.seal_id != seal_id {
            return Err(ShareError::OtherSeal(seal_id).into());
        }
        let ShareScheme { check_values, .. } = ShareScheme::parse(sealed)?;
        let (check_values, _) = check_values.as_chunks::<CHECK_LEN>();
        let expected = check_values.get(usize::from(number) - 1);
        let known = check_value(number, &self.values)?;
        if expected.is_some_and(|expected| constant_time_eq(expected, &known)) {
            return Ok(());
        }
        Err(ShareError::Wrong { seal_id, number }.into())
    }
}

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Share({}, {})", self.seal_id, self.number)
    }
}

/// The threshold and the number of shares of a seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareScheme<'a> {
    pub threshold: u8,
    pub count: u8,
    check_values: &'a [u8],
}

impl<'a> ShareScheme<'a> {
    /// Parses the parameters of a shares seal.
    pub fn parse(sealed: &'a WrappedRootKey) -> Result<Self, SealError> {
        match sealed.parameters.as_slice() {
            [VERSION, needed, count, check_values @ ..]
                if (2..=*count).contains(needed)
                    && check_values.len() == usize::from(*count) * CHECK_LEN =>
            {
                Ok(Self { threshold: *needed, count: *count, check_values })
            }
            _ => Err(SealError::Damaged(sealed.seal_id.clone())),
        }
    }
}

/// Creates a seal and `count` shares, any `needed` of which recover its key. Stores no share.
pub fn create(needed: u8, count: u8) -> Result<(Seal, Vec<Share>), SealError> {
    if needed < 2 || needed > count {
        return Err(ShareError::InvalidThreshold.into());
    }
    fips::use_outside_module(Service::Shamir)?;
    let coefficients = (0..needed).map(|_| Key32::generate()).collect::<Result<Vec<_>, _>>()?;
    let values = (1..=count).map(|number| evaluate_polynomials(number, &coefficients));
    let values = values.collect::<Result<Vec<_>, _>>()?;
    let mut parameters = vec![VERSION, needed, count];
    for (number, values) in (1..=count).zip(&values) {
        parameters.extend_from_slice(&check_value(number, values)?);
    }
    let key = Key32::from_bytes(coefficients[0].expose())?;
    let seal = Seal::new(SealKind::Shares, parameters, key)?;
    let share = |(number, values)| Share { seal_id: seal.id.clone(), number, values };
    let shares = (1..=count).zip(values).map(share).collect();
    Ok((seal, shares))
}

/// Recovers a seal from its shares.
pub fn combine(shares: &[Share], sealed: &WrappedRootKey) -> Result<Seal, SealError> {
    let needed = usize::from(ShareScheme::parse(sealed)?.threshold);
    let mut used: Vec<&Share> = Vec::new();
    for share in shares {
        share.verify(sealed)?;
        if used.len() < needed && used.iter().all(|known| known.number != share.number) {
            used.push(share);
        }
    }
    if used.len() < needed {
        return Err(ShareError::TooFew { given: used.len(), needed }.into());
    }
    let key = Key32::fill_with(|key| {
        for share in &used {
            let factor = lagrange_coefficient(share.number, &used);
            for (byte, value) in key.iter_mut().zip(share.values.expose()) {
                *byte ^= multiply(*value, factor);
            }
        }
        Ok::<_, CryptoError>(())
    })?;
    let seal = Seal::new(SealKind::Shares, sealed.parameters.clone(), key)?;
    if seal.matches(sealed) { Ok(seal) } else { Err(SealError::Damaged(sealed.seal_id.clone())) }
}

/// Returns a share's Lagrange coefficient for interpolation at 0.
fn lagrange_coefficient(number: u8, used: &[&Share]) -> u8 {
    let others = used.iter().map(|share| share.number).filter(|other| *other != number);
    others.fold(1, |factor, other| multiply(factor, multiply(other, invert(other ^ number))))
}

/// Evaluates the 32 polynomials at `number`. Coefficient 0 comes first.
fn evaluate_polynomials(number: u8, coefficients: &[Key32]) -> Result<Key32, CryptoError> {
    Key32::fill_with(|values| {
        for coefficient in coefficients.iter().rev() {
            for (value, add) in values.iter_mut().zip(coefficient.expose()) {
                *value = multiply(*value, number) ^ add;
            }
        }
        Ok(())
    })
}

/// Derives a share's public check value. Without all 32 bytes of the share, it reveals nothing.
fn check_value(number: u8, values: &Key32) -> Result<[u8; CHECK_LEN], CryptoError> {
    let mut check = [0; CHECK_LEN];
    kbkdf::derive(values.expose(), CHECK_LABEL, &[&[number]], &mut check)?;
    Ok(check)
}

/// The product in GF(2⁸), in a time that does not depend on the factors.
fn multiply(mut a: u8, mut b: u8) -> u8 {
    let mut product = 0;
    for _ in 0..8 {
        product ^= a & (b & 1).wrapping_neg();
        let carry = (a >> 7).wrapping_neg();
        a = (a << 1) ^ (carry & 0x1b);
        b >>= 1;
    }
    product
}

/// Returns the inverse in GF(2⁸), computed as a²⁵⁴. Zero has no inverse and returns zero.
fn invert(a: u8) -> u8 {
    let mut power = a;
    for _ in 0..6 {
        power = multiply(multiply(power, power), a);
    }
    multiply(power, power)
}

fn checksum(head: &str, values: &[u8]) -> [u8; CHECKSUM_LEN] {
    let text = Zeroizing::new([head.as_bytes(), b"-", values].concat());
    let [a, b, c, d, ..] = sha256(&text);
    [a, b, c, d]
}

fn read_hex(digits: &str) -> Option<Zeroizing<Vec<u8>>> {
    if digits.len() != 2 * (KEY_LEN + CHECKSUM_LEN) {
        return None;
    }
    let mut bytes = Zeroizing::new(Vec::with_capacity(KEY_LEN + CHECKSUM_LEN));
    let (pairs, _) = digits.as_bytes().as_chunks::<2>();
    for pair in pairs {
        let digit = |at: usize| char::from(pair[at]).to_digit(16);
        bytes.push(u8::try_from((digit(0)? << 4) | digit(1)?).ok()?);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gf256_arithmetic_matches_fips_197() {
        // FIPS 197, section 4.2.
        assert_eq!(multiply(0x57, 0x83), 0xc1);
        assert_eq!(multiply(0x57, 0x13), 0xfe);
        for a in 1..=255 {
            assert_eq!(multiply(a, invert(a)), 1, "{a}");
            assert_eq!(multiply(a, 1), a);
        }
    }
}
