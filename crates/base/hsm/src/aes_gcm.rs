//! AES-GCM in a PKCS#11 token. Tokens differ in who chooses the IV, and in how they return it.

use cryptoki::context::Function;
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::ObjectHandle;
use cryptoki::session::Session;
use zeroize::Zeroizing;

use crate::error::Pkcs11Error;

pub(crate) const IV_LEN: usize = 12;
/// The length of the IV that some tokens generate instead.
pub(crate) const LONG_IV_LEN: usize = 16;
pub(crate) const TAG_LEN: usize = 16;

/// The IV that a token expects from the caller of an encryption.
#[derive(Clone, Copy, Default)]
pub(crate) enum ExpectedIv {
    /// The caller chooses the IV, as the standard says.
    #[default]
    Random,
    /// The token overwrites zeros with an IV of its own. AWS CloudHSM does this.
    Zeros,
    /// The token appends an IV of its own to the tag. Thales Luna does this in FIPS mode.
    Empty,
}

impl ExpectedIv {
    /// Returns what to try after the token has rejected this kind of IV.
    fn next(self) -> Option<Self> {
        match self {
            Self::Random => Some(Self::Zeros),
            Self::Zeros => Some(Self::Empty),
            Self::Empty => None,
        }
    }

    fn new_iv(self, session: &Session) -> Result<Vec<u8>, Error> {
        let mut iv = vec![0; IV_LEN];
        match self {
            Self::Random => session.generate_random_slice(&mut iv)?,
            Self::Zeros => {}
            Self::Empty => iv.clear(),
        }
        Ok(iv)
    }
}

pub(crate) struct Encrypted {
    /// The IV has [`IV_LEN`] or [`LONG_IV_LEN`] bytes.
    pub(crate) iv: Vec<u8>,
    pub(crate) ciphertext_and_tag: Vec<u8>,
    /// What the token accepted. The next encryption saves calls if it begins with this.
    pub(crate) expected_iv: ExpectedIv,
}

/// Encrypts, and decrypts the result as a check, because some tokens use a different IV than they
/// report. Tries `expected_iv` first, and the later kinds if the token rejects it.
pub(crate) fn encrypt(
    session: &Session,
    key: ObjectHandle,
    mut expected_iv: ExpectedIv,
    plaintext: &[u8],
    aad: &[u8],
) -> Result<Encrypted, Pkcs11Error> {
    let (mut iv, mut output) = loop {
        let mut iv = expected_iv.new_iv(session)?;
        let output = session.encrypt(&mechanism(&mut iv, aad)?, key, plaintext);
        match (output, expected_iv.next()) {
            (Ok(output), _) => break (iv, output),
            (Err(error), Some(next)) if rejects_parameters(&error) => expected_iv = next,
            (Err(error), _) => return Err(explain(error)),
        }
    };
    let usual_len = plaintext.len() + TAG_LEN;
    if output.len() > usual_len {
        iv = output.split_off(usual_len);
    }
    let has_iv = [IV_LEN, LONG_IV_LEN].contains(&iv.len()) && iv.iter().any(|byte| *byte != 0);
    if !has_iv || output.len() != usual_len {
        return Err(unusable("it does not return an IV of 12 or 16 bytes and a tag of 16 bytes"));
    }
    match decrypt(session, key, &iv, &output, aad) {
        Ok(decrypted) if *decrypted == plaintext => {
            Ok(Encrypted { iv, ciphertext_and_tag: output, expected_iv })
        }
        Err(error) if !is_decryption_failure(&error) => Err(explain(error)),
        _ => Err(unusable("it cannot decrypt its own ciphertext")),
    }
}

pub(crate) fn decrypt(
    session: &Session,
    key: ObjectHandle,
    iv: &[u8],
    ciphertext_and_tag: &[u8],
    aad: &[u8],
) -> Result<Zeroizing<Vec<u8>>, Error> {
    let mut iv = iv.to_vec();
    session.decrypt(&mechanism(&mut iv, aad)?, key, ciphertext_and_tag).map(Zeroizing::new)
}

/// Whether an error means that the token cannot decrypt a ciphertext. This includes the generic
/// errors, because SoftHSM and others return those for a wrong tag.
pub(crate) fn is_decryption_failure(error: &Error) -> bool {
    use RvError::{EncryptedDataInvalid, EncryptedDataLenRange, FunctionFailed, GeneralError};
    matches!(
        error,
        Error::Pkcs11(
            EncryptedDataInvalid | EncryptedDataLenRange | FunctionFailed | GeneralError,
            Function::Decrypt
        )
    )
}

/// Converts the error of an encryption or decryption. Names the mechanism if that is the cause.
pub(crate) fn explain(error: Error) -> Pkcs11Error {
    match error {
        Error::Pkcs11(RvError::MechanismInvalid | RvError::FunctionNotSupported, _) => {
            unusable("it lacks this mechanism, or its policy forbids it")
        }
        _ if rejects_parameters(&error) => unusable("it rejects the parameters"),
        _ => error.into(),
    }
}

fn rejects_parameters(error: &Error) -> bool {
    matches!(error, Error::Pkcs11(RvError::MechanismParamInvalid | RvError::ArgumentsBad, _))
}

fn unusable(reason: &'static str) -> Pkcs11Error {
    Pkcs11Error::UnusableMechanism { mechanism: "CKM_AES_GCM", reason }
}

fn mechanism<'a>(iv: &'a mut [u8], aad: &'a [u8]) -> Result<Mechanism<'a>, Error> {
    Ok(Mechanism::AesGcm(GcmParams::new(iv, aad, (TAG_LEN * 8).try_into()?)?))
}
