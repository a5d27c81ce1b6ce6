//! Bindings to AWS-LC functions that `aws-lc-rs` does not offer: Ed25519ph, ML-DSA signatures over
//! a precomputed message representative (mu), SHAKE256, ML-KEM keys from a seed, XChaCha20, RSA-PSS
//! with a salt of any length, AES-GCM with an IV of any length, a whole shared point, and the service
//! indicator of the FIPS module.
#![allow(unsafe_code)]

use std::fmt;
use std::ptr::{self, NonNull};

#[cfg(feature = "fips")]
use aws_lc_fips_sys as sys;
#[cfg(not(feature = "fips"))]
use aws_lc_sys as sys;
use sys::{
    CBS, CBS_init, ED25519ph_sign_digest, ED25519ph_verify_digest, EVP_DigestFinalXOF,
    EVP_DigestInit_ex, EVP_DigestUpdate, EVP_MD_CTX, EVP_MD_CTX_free, EVP_MD_CTX_new, EVP_PKEY,
    EVP_PKEY_CTX, EVP_PKEY_CTX_free, EVP_PKEY_CTX_new, EVP_PKEY_free, EVP_PKEY_get_raw_private_key,
    EVP_PKEY_get_raw_public_key, EVP_PKEY_sign, EVP_PKEY_sign_init, EVP_PKEY_verify,
    EVP_PKEY_verify_init, EVP_parse_private_key, EVP_parse_public_key, EVP_shake256,
};
use zeroize::Zeroizing;

use crate::error::CryptoError;
use crate::ml_kem::{Parameters, SEED_LEN};

pub(crate) const ED25519_SIGNATURE_LEN: usize = 64;

#[derive(Clone, Copy)]
pub(crate) enum Aead {
    Aes128Gcm,
    Aes256Gcm,
    /// With Poly1305, like the next one.
    ChaCha20,
    XChaCha20,
}

/// Decrypts a ciphertext that ends with its tag. Returns `None` for every failure.
pub(crate) fn aead_open(
    aead: Aead,
    key: &[u8],
    nonce: &[u8],
    associated_data: &[u8],
    sealed: &[u8],
) -> Option<Zeroizing<Vec<u8>>> {
    /// Selects the full length of the tag.
    const DEFAULT_TAG_LEN: usize = 0;
    let (mut plaintext, mut written) = (Zeroizing::new(vec![0; sealed.len()]), 0);
    // SAFETY: each pointer comes with the length of its slice, and only `plaintext` is written.
    // AWS-LC checks the lengths of the key and the nonce. The context is freed, and so erased, once.
    let is_authentic = unsafe {
        let algorithm = match aead {
            Aead::Aes128Gcm => sys::EVP_aead_aes_128_gcm(),
            Aead::Aes256Gcm => sys::EVP_aead_aes_256_gcm(),
            Aead::ChaCha20 => sys::EVP_aead_chacha20_poly1305(),
            Aead::XChaCha20 => sys::EVP_aead_xchacha20_poly1305(),
        };
        let context = sys::EVP_AEAD_CTX_new(algorithm, key.as_ptr(), key.len(), DEFAULT_TAG_LEN);
        let context = NonNull::new(context)?.as_ptr();
        let result = sys::EVP_AEAD_CTX_open(
            context,
            plaintext.as_mut_ptr(),
            &raw mut written,
            plaintext.len(),
            nonce.as_ptr(),
            nonce.len(),
            sealed.as_ptr(),
            sealed.len(),
            associated_data.as_ptr(),
            associated_data.len(),
        );
        sys::EVP_AEAD_CTX_free(context);
        result == 1
    };
    plaintext.truncate(written);
    is_authentic.then_some(plaintext)
}

/// Seals or opens with AES-GCM, for a key, an IV and a tag of any valid length. The tag follows the
/// ciphertext. Returns `None` for every failure.
pub(crate) fn aes_gcm(
    seals: bool,
    (key, iv, tag_len): (&[u8], &[u8], usize),
    associated_data: &[u8],
    input: &[u8],
) -> Option<Zeroizing<Vec<u8>>> {
    let (mut output, mut written) = (Zeroizing::new(vec![0; input.len() + tag_len]), 0);
    let run = if seals { sys::EVP_AEAD_CTX_seal } else { sys::EVP_AEAD_CTX_open };
    // SAFETY: each pointer comes with the length of its slice, and only `output` is written. AWS-LC
    // checks the lengths of the key, the IV and the tag. The context is freed, and so erased, once.
    let has_succeeded = unsafe {
        let algorithm = match key.len() {
            16 => sys::EVP_aead_aes_128_gcm(),
            24 => sys::EVP_aead_aes_192_gcm(),
            _ => sys::EVP_aead_aes_256_gcm(),
        };
        let context = sys::EVP_AEAD_CTX_new(algorithm, key.as_ptr(), key.len(), tag_len);
        let context = NonNull::new(context)?.as_ptr();
        let result = run(
            context,
            output.as_mut_ptr(),
            &raw mut written,
            output.len(),
            iv.as_ptr(),
            iv.len(),
            input.as_ptr(),
            input.len(),
            associated_data.as_ptr(),
            associated_data.len(),
        );
        sys::EVP_AEAD_CTX_free(context);
        result == 1
    };
    output.truncate(written);
    has_succeeded.then_some(output)
}

/// A key parsed by AWS-LC, which erases the key's memory when it is freed.
pub(crate) struct Pkey(NonNull<EVP_PKEY>);

// SAFETY: AWS-LC lets any threads use an EVP_PKEY concurrently if they do not modify it. This
// module changes only the reference count, which is atomic.
unsafe impl Send for Pkey {}

// SAFETY: as above.
unsafe impl Sync for Pkey {}

impl Pkey {
    pub(crate) fn from_pkcs8(der: &[u8]) -> Result<Self, CryptoError> {
        let mut input = cbs(der);
        // SAFETY: `input` describes `der`, which outlives the call and is only read.
        Self::from_owned_ptr(unsafe { EVP_parse_private_key(&raw mut input) })
    }

    pub(crate) fn from_spki(der: &[u8]) -> Result<Self, CryptoError> {
        let mut input = cbs(der);
        // SAFETY: as in `from_pkcs8`.
        Self::from_owned_ptr(unsafe { EVP_parse_public_key(&raw mut input) })
    }

    /// Derives an ML-KEM key from its seed.
    #[cfg(not(feature = "fips"))]
    pub(crate) fn from_ml_kem_seed(
        parameters: Parameters,
        seed: &[u8; SEED_LEN],
    ) -> Result<Self, CryptoError> {
        Self::from_pkcs8(&parameters.pkcs8(seed))
    }

    /// Derives an ML-KEM key from its seed. The FIPS module cannot parse PKCS#8 with a seed.
    #[cfg(feature = "fips")]
    pub(crate) fn from_ml_kem_seed(
        parameters: Parameters,
        seed: &[u8; SEED_LEN],
    ) -> Result<Self, CryptoError> {
        use aws_lc_rs::kem::AlgorithmIdentifier as _;

        // SAFETY: the engine may be null.
        let context = unsafe { sys::EVP_PKEY_CTX_new_id(sys::EVP_PKEY_KEM, ptr::null_mut()) };
        let context = NonNull::new(context).map(Context).ok_or(CryptoError::Library)?;
        let (context, nid) = (context.0.as_ptr(), parameters.algorithm.id().nid());
        let (mut key, mut len) = (ptr::null_mut(), SEED_LEN);
        // SAFETY: the context lives to the end of this function, and `seed` has `len` bytes. After a
        // failure, `key` is null.
        let is_derived = unsafe {
            sys::EVP_PKEY_CTX_kem_set_params(context, nid) == 1
                && sys::EVP_PKEY_keygen_init(context) == 1
                && sys::EVP_PKEY_keygen_deterministic(
                    context,
                    &raw mut key,
                    seed.as_ptr(),
                    &raw mut len,
                ) == 1
        };
        if is_derived { Self::from_owned_ptr(key) } else { Err(CryptoError::Library) }
    }

    /// The raw private key, which must have `len` bytes.
    pub(crate) fn raw_private(&self, len: usize) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
        let mut raw = Zeroizing::new(vec![0; len]);
        let mut written = len;
        // SAFETY: `raw` has room for `written` bytes. The key is valid and is only read.
        let result = unsafe {
            EVP_PKEY_get_raw_private_key(self.0.as_ptr(), raw.as_mut_ptr(), &raw mut written)
        };
        if result == 1 && written == len { Ok(raw) } else { Err(CryptoError::Library) }
    }

    /// The raw public key, which must have `len` bytes.
    pub(crate) fn raw_public(&self, len: usize) -> Result<Vec<u8>, CryptoError> {
        let mut raw = vec![0; len];
        let mut written = len;
        // SAFETY: as in `raw_private`.
        let result = unsafe {
            EVP_PKEY_get_raw_public_key(self.0.as_ptr(), raw.as_mut_ptr(), &raw mut written)
        };
        if result == 1 && written == len { Ok(raw) } else { Err(CryptoError::Library) }
    }

    /// Signs a message representative (mu for ML-DSA) without hashing it. The signature must have
    /// `len` bytes.
    pub(crate) fn sign(&self, input: &[u8], len: usize) -> Result<Vec<u8>, CryptoError> {
        let context = Context::new(self)?;
        let mut signature = vec![0; len];
        let mut written = len;
        // SAFETY: the context is valid, `signature` has room for `written` bytes, and `input` is
        // only read.
        let result = unsafe {
            if EVP_PKEY_sign_init(context.0.as_ptr()) != 1 {
                return Err(CryptoError::Library);
            }
            EVP_PKEY_sign(
                context.0.as_ptr(),
                signature.as_mut_ptr(),
                &raw mut written,
                input.as_ptr(),
                input.len(),
            )
        };
        if result == 1 && written == len { Ok(signature) } else { Err(CryptoError::Library) }
    }

    /// Verifies the signature of a message representative; see [`sign`](Self::sign).
    pub(crate) fn verify(&self, input: &[u8], signature: &[u8]) -> Result<bool, CryptoError> {
        let context = Context::new(self)?;
        // SAFETY: the context is valid; both slices are only read.
        unsafe {
            if EVP_PKEY_verify_init(context.0.as_ptr()) != 1 {
                return Err(CryptoError::Library);
            }
            Ok(EVP_PKEY_verify(
                context.0.as_ptr(),
                signature.as_ptr(),
                signature.len(),
                input.as_ptr(),
                input.len(),
            ) == 1)
        }
    }

    /// Verifies the RSA-PSS signature of a SHA-2 digest. Without a length, any salt is accepted.
    pub(crate) fn verify_pss(
        &self,
        digest: &[u8],
        salt_len: Option<u16>,
        signature: &[u8],
    ) -> Result<bool, CryptoError> {
        const PSS_PADDING: i32 = 6;
        const ANY_SALT_LEN: i32 = -2;
        let (owned, salt_len) = (Context::new(self)?, salt_len.map_or(ANY_SALT_LEN, i32::from));
        let context = owned.0.as_ptr();
        // SAFETY: the context lives to the end of this function, the hash functions are static, and
        // both slices are only read.
        unsafe {
            let hash = match digest.len() {
                32 => sys::EVP_sha256(),
                48 => sys::EVP_sha384(),
                64 => sys::EVP_sha512(),
                _ => return Err(CryptoError::Library),
            };
            let is_ready = EVP_PKEY_verify_init(context) == 1
                && sys::EVP_PKEY_CTX_set_rsa_padding(context, PSS_PADDING) == 1
                && sys::EVP_PKEY_CTX_set_signature_md(context, hash) == 1
                && sys::EVP_PKEY_CTX_set_rsa_pss_saltlen(context, salt_len) == 1;
            if !is_ready {
                return Err(CryptoError::Library);
            }
            let (signed, signed_len) = (digest.as_ptr(), digest.len());
            Ok(EVP_PKEY_verify(context, signature.as_ptr(), signature.len(), signed, signed_len)
                == 1)
        }
    }

    /// Multiplies the public key `peer` by this private key, in constant time. Both must be on the
    /// same curve. Returns the uncompressed point, which must have `len` bytes.
    pub(crate) fn multiply(
        &self,
        peer: &Self,
        len: usize,
    ) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
        const UNCOMPRESSED: sys::point_conversion_form_t =
            sys::point_conversion_form_t::POINT_CONVERSION_UNCOMPRESSED;
        let mut encoded = Zeroizing::new(vec![0; len]);
        // SAFETY: the `get0` functions borrow from keys that outlive this block, and each result is
        // checked for null. AWS-LC refuses points of different groups. At most `len` bytes are
        // written. The product is freed, and so erased, once.
        let written = unsafe {
            let own = sys::EVP_PKEY_get0_EC_KEY(self.0.as_ptr());
            let other = sys::EVP_PKEY_get0_EC_KEY(peer.0.as_ptr());
            if own.is_null() || other.is_null() {
                return Err(CryptoError::Library);
            }
            let (group, scalar) = (sys::EC_KEY_get0_group(own), sys::EC_KEY_get0_private_key(own));
            let point = sys::EC_KEY_get0_public_key(other);
            if group.is_null() || scalar.is_null() || point.is_null() {
                return Err(CryptoError::Library);
            }
            let product = NonNull::new(sys::EC_POINT_new(group)).ok_or(CryptoError::Library)?;
            let (product, output) = (product.as_ptr(), encoded.as_mut_ptr());
            let written = match sys::EC_POINT_mul(
                group,
                product,
                ptr::null(),
                point,
                scalar,
                ptr::null_mut(),
            ) {
                1 => sys::EC_POINT_point2oct(
                    group,
                    product,
                    UNCOMPRESSED,
                    output,
                    len,
                    ptr::null_mut(),
                ),
                _ => 0,
            };
            sys::EC_POINT_free(product);
            written
        };
        (written == len).then_some(encoded).ok_or(CryptoError::Library)
    }

    fn from_owned_ptr(key: *mut EVP_PKEY) -> Result<Self, CryptoError> {
        NonNull::new(key).map(Self).ok_or(CryptoError::Library)
    }
}

impl Drop for Pkey {
    fn drop(&mut self) {
        // SAFETY: `self` owns one reference to the key, and releases it only here.
        unsafe { EVP_PKEY_free(self.0.as_ptr()) }
    }
}

impl fmt::Debug for Pkey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pkey(..)")
    }
}

/// The AWS-LC context of one operation with a key.
struct Context(NonNull<EVP_PKEY_CTX>);

impl Context {
    fn new(key: &Pkey) -> Result<Self, CryptoError> {
        // SAFETY: the key is valid, and the context increments its reference count.
        let context = unsafe { EVP_PKEY_CTX_new(key.0.as_ptr(), ptr::null_mut()) };
        NonNull::new(context).map(Self).ok_or(CryptoError::Library)
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: `self` owns the context, and only this call frees it.
        unsafe { EVP_PKEY_CTX_free(self.0.as_ptr()) }
    }
}

/// Signs the SHA-512 digest of a message with Ed25519ph and an empty context string (RFC 8032,
/// section 5.1). `key` is the seed followed by the public key.
pub(crate) fn ed25519ph_sign(
    key: &[u8; 64],
    digest: &[u8; 64],
) -> Result<[u8; ED25519_SIGNATURE_LEN], CryptoError> {
    let mut signature = [0; ED25519_SIGNATURE_LEN];
    // SAFETY: `signature`, `digest` and `key` have 64 bytes each, as the function requires. The
    // context pointer may be null because its length is 0.
    let result = unsafe {
        ED25519ph_sign_digest(signature.as_mut_ptr(), digest.as_ptr(), key.as_ptr(), ptr::null(), 0)
    };
    if result == 1 { Ok(signature) } else { Err(CryptoError::Library) }
}

/// Whether `signature` is a valid signature of `digest`, as made by [`ed25519ph_sign`].
pub(crate) fn ed25519ph_verify(
    public_key: &[u8; 32],
    digest: &[u8; 64],
    signature: &[u8; ED25519_SIGNATURE_LEN],
) -> bool {
    // SAFETY: `public_key` has 32 bytes and the others have 64, as the function requires. All
    // inputs are only read. The context pointer may be null because its length is 0.
    let result = unsafe {
        ED25519ph_verify_digest(
            digest.as_ptr(),
            signature.as_ptr(),
            public_key.as_ptr(),
            ptr::null(),
            0,
        )
    };
    result == 1
}

/// SHAKE256 (FIPS 202) of an input that comes in parts.
pub(crate) struct Shake256(NonNull<EVP_MD_CTX>);

// SAFETY: the value is the only owner of the context, which AWS-LC does not tie to a thread.
unsafe impl Send for Shake256 {}

impl Shake256 {
    pub(crate) fn new() -> Result<Self, CryptoError> {
        // SAFETY: the function has no preconditions.
        let context =
            NonNull::new(unsafe { EVP_MD_CTX_new() }).map(Self).ok_or(CryptoError::Library)?;
        // SAFETY: the context is valid, the algorithm is static, and the engine may be null.
        let result =
            unsafe { EVP_DigestInit_ex(context.0.as_ptr(), EVP_shake256(), ptr::null_mut()) };
        if result == 1 { Ok(context) } else { Err(CryptoError::Library) }
    }

    pub(crate) fn update(&mut self, part: &[u8]) -> Result<(), CryptoError> {
        // SAFETY: the context is initialised, and `part` is only read.
        let result = unsafe { EVP_DigestUpdate(self.0.as_ptr(), part.as_ptr().cast(), part.len()) };
        if result == 1 { Ok(()) } else { Err(CryptoError::Library) }
    }

    pub(crate) fn finish(self) -> Result<[u8; 64], CryptoError> {
        let mut output = [0; 64];
        // SAFETY: the context is initialised, and `output` has room for the given length.
        let result =
            unsafe { EVP_DigestFinalXOF(self.0.as_ptr(), output.as_mut_ptr(), output.len()) };
        if result == 1 { Ok(output) } else { Err(CryptoError::Library) }
    }
}

impl Drop for Shake256 {
    fn drop(&mut self) {
        // SAFETY: `new` allocated the context, and only this call frees it.
        unsafe { EVP_MD_CTX_free(self.0.as_ptr()) }
    }
}

/// Runs `work`, and returns whether the FIPS module has indicated an approved service meanwhile.
#[inline]
pub(crate) fn with_service_indicator<T>(work: impl FnOnce() -> T) -> (T, bool) {
    #[cfg(feature = "fips")]
    {
        // SAFETY: the function has no preconditions.
        let before = unsafe { sys::FIPS_service_indicator_before_call() };
        let output = work();
        // SAFETY: as above.
        (output, unsafe { sys::FIPS_service_indicator_after_call() } != before)
    }
    #[cfg(not(feature = "fips"))]
    (work(), false)
}

/// Wraps a slice for AWS-LC. The result is valid only as long as the slice.
fn cbs(bytes: &[u8]) -> CBS {
    let mut view = CBS { data: ptr::null(), len: 0 };
    // SAFETY: only the pointer and the length are stored.
    unsafe { CBS_init(&raw mut view, bytes.as_ptr(), bytes.len()) };
    view
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::digest::{SHA512, digest};

    use super::*;

    #[test]
    fn ed25519ph_known_answer() {
        // RFC 8032, section 7.3.
        let seed = "833fe62409237b9d62ec77587520911e9a759cec1d19755b7da901b96dca3d42";
        let public = "ec172b93ad5e563bf4932c70e1245034c35467ef2efd4d64ebf819683467e2bf";
        let signature = "98a70222f0b8121aa9d30f813d683f809e462b469c7ff87639499bb94e6dae41\
                         31f85042463c2a355a2003d062adf5aaa10b8c61e636062aaad11c2a26083406";
        let key = hex::decode([seed, public].concat()).unwrap().try_into().unwrap();
        let hash = |text| digest(&SHA512, text).as_ref().try_into().unwrap();
        let signed = ed25519ph_sign(&key, &hash(b"abc")).unwrap();
        assert_eq!(hex::encode(signed), signature);
        let public = hex::decode(public).unwrap().try_into().unwrap();
        assert!(ed25519ph_verify(&public, &hash(b"abc"), &signed));
        assert!(!ed25519ph_verify(&public, &hash(b"abd"), &signed));
    }

    #[test]
    fn malformed_keys_are_rejected() {
        for bytes in [&b""[..], b"\x30\x00", &[0x30; 100]] {
            assert_eq!(Pkey::from_pkcs8(bytes).unwrap_err(), CryptoError::Library);
            assert_eq!(Pkey::from_spki(bytes).unwrap_err(), CryptoError::Library);
        }
    }
}
