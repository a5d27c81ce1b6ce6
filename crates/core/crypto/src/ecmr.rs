//! The keys and points of Tang's McCallum-Relyea exchange (ECMR), which uses the curve P-521.

use aws_lc_rs::digest;
use keystead_types::KeySpec;
use zeroize::Zeroizing;

use crate::error::{MaterialError, OperationError};
use crate::ffi::Pkey;
use crate::fips::{self, Service};
use crate::material::KeyMaterial;
use crate::public_key::PublicKey;

pub const SPEC: KeySpec = KeySpec::EccNistP521;
/// The length of a coordinate, of a private key, and of each half of a signature.
pub const NUMBER_LEN: usize = 66;
/// The length of an uncompressed point (SEC 1, section 2.3.3).
const POINT_LEN: usize = 1 + 2 * NUMBER_LEN;

const UNCOMPRESSED_POINT_TAG: u8 = 4;
/// What precedes the point in a SubjectPublicKeyInfo (RFC 5480).
const PUBLIC_KEY_PREFIX: &[u8] = b"\x30\x81\x9b\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                                   \x06\x05\x2b\x81\x04\x00\x23\x03\x81\x86\x00";
/// What precedes the private key in PKCS#8 (RFC 5915), and (below) what lies between it and the point.
const PRIVATE_KEY_PREFIX: &[u8] = b"\x30\x81\xee\x02\x01\x00\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\
                                    \x02\x01\x06\x05\x2b\x81\x04\x00\x23\x04\x81\xd6\x30\x81\xd3\
                                    \x02\x01\x01\x04\x42";
const PRIVATE_KEY_INFIX: &[u8] = b"\xa1\x81\x89\x03\x81\x86\x00";

/// A point that is known to be on the curve, and is not the point at infinity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Point {
    public_key_der: Vec<u8>,
}

impl Point {
    /// The coordinates are big-endian, and may lack their leading zeros.
    pub fn from_coordinates(x: &[u8], y: &[u8]) -> Result<Self, OperationError> {
        let mut point = vec![UNCOMPRESSED_POINT_TAG];
        for coordinate in [x, y] {
            let zeros = NUMBER_LEN.checked_sub(coordinate.len());
            point.resize(point.len() + zeros.ok_or(OperationError::InvalidPublicKey)?, 0);
            point.extend_from_slice(coordinate);
        }
        Self::from_uncompressed(&point)
    }

    pub fn from_uncompressed(point: &[u8]) -> Result<Self, OperationError> {
        Self::from_public_key_der(&[PUBLIC_KEY_PREFIX, point].concat())
    }

    /// Parses a SubjectPublicKeyInfo.
    pub fn from_public_key_der(der: &[u8]) -> Result<Self, OperationError> {
        PublicKey::parse(SPEC, der)?;
        Ok(Self { public_key_der: der.to_vec() })
    }

    pub fn public_key_der(&self) -> &[u8] {
        &self.public_key_der
    }

    /// Returns x and y, each of [`NUMBER_LEN`] bytes.
    pub fn coordinates(&self) -> (&[u8], &[u8]) {
        self.uncompressed()[1..].split_at(NUMBER_LEN)
    }

    /// Returns the private key of this public key as PKCS#8. Fails unless they belong together.
    pub fn with_private_key(&self, secret: &[u8]) -> Result<Zeroizing<Vec<u8>>, MaterialError> {
        let parts = [PRIVATE_KEY_PREFIX, secret, PRIVATE_KEY_INFIX, self.uncompressed()];
        let pkcs8 = Zeroizing::new(parts.concat());
        KeyMaterial::import(SPEC, &pkcs8)?;
        Ok(pkcs8)
    }

    /// Multiplies this point by a private key, as a Tang server does. Returns the uncompressed
    /// result, of which ECDH gives only x.
    ///
    /// # Errors
    /// [`OperationError::Unsupported`], also if this process refuses what FIPS does not approve.
    pub fn multiplied_by(&self, key: &KeyMaterial) -> Result<Zeroizing<Vec<u8>>, OperationError> {
        let (KeyMaterial::Ec(key), SPEC) = (key, key.spec()) else {
            return Err(OperationError::Unsupported);
        };
        fips::use_outside_module(Service::Ecmr).map_err(|_| OperationError::Unsupported)?;
        let point = Pkey::from_spki(&self.public_key_der)?;
        Ok(Pkey::from_pkcs8(key.secret())?.multiply(&point, POINT_LEN)?)
    }

    fn uncompressed(&self) -> &[u8] {
        &self.public_key_der[PUBLIC_KEY_PREFIX.len()..]
    }
}

/// Hashes a JWK with SHA-1, by which older versions of Clevis name a key. Nothing trusts this hash.
pub fn legacy_thumbprint(canonical_jwk: &[u8]) -> Vec<u8> {
    digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, canonical_jwk).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use keystead_types::KeyAgreementAlgorithm;

    use super::*;

    fn generate() -> (KeyMaterial, Point) {
        let key = KeyMaterial::generate(SPEC).unwrap();
        let point = Point::from_public_key_der(key.public_key().unwrap().der()).unwrap();
        (key, point)
    }

    #[test]
    fn both_sides_get_the_same_point_and_its_x_is_that_of_ecdh() {
        let ((server, of_server), (client, of_client)) = (generate(), generate());
        let shared = of_client.multiplied_by(&server).unwrap();
        assert_eq!(shared, of_server.multiplied_by(&client).unwrap());
        let ecdh = KeyAgreementAlgorithm::Ecdh;
        let x = server.derive_shared_secret(ecdh, of_client.public_key_der()).unwrap();
        assert_eq!(Point::from_uncompressed(&shared).unwrap().coordinates().0, *x);
    }

    #[test]
    fn only_points_on_the_curve_are_accepted() {
        let (_, point) = generate();
        let (x, y) = point.coordinates();
        assert_eq!(Point::from_coordinates(x, y).as_ref(), Ok(&point));
        // The prime is 2^521 - 1, so this number is congruent to x.
        let mut beyond_the_prime = x.to_vec();
        beyond_the_prime[0] += 2;
        for byte in beyond_the_prime.iter_mut().rev() {
            let has_borrowed;
            (*byte, has_borrowed) = byte.overflowing_sub(1);
            if !has_borrowed {
                break;
            }
        }
        let longer = [&[0], x].concat();
        for (x, y) in [(y, x), (x, x), (&[][..], &[][..]), (&longer, y), (&beyond_the_prime, y)] {
            assert!(Point::from_coordinates(x, y).is_err());
        }
        assert!(Point::from_uncompressed(&[0]).is_err());
    }

    #[test]
    fn a_private_key_must_belong_to_its_point() {
        let ((key, point), (_, other)) = (generate(), generate());
        let KeyMaterial::Ec(key) = &key else { panic!() };
        let secret = &key.secret()[PRIVATE_KEY_PREFIX.len()..][..NUMBER_LEN];
        assert_eq!(*point.with_private_key(secret).unwrap(), key.secret());
        assert!(other.with_private_key(secret).is_err());
        assert!(point.with_private_key(&secret[1..]).is_err());
    }
}
