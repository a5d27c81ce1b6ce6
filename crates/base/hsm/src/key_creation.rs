//! Creates AES keys in a PKCS#11 token, and checks that they are strong and that they work.

use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::Session;

use crate::aes_gcm::{self, ExpectedIv};
use crate::error::Pkcs11Error;
use crate::token;

pub(crate) const KEY_LEN: usize = 32;

/// Creates the key unless the token has one with this label, and tests it with an encryption.
pub(crate) fn ensure_key(session: &Session, token: &str, label: &str) -> Result<(), Pkcs11Error> {
    if let Some(key) = token::find_key(session, token, label)? {
        return test_key(session, key, label);
    }
    let key = generate_key(session, label)?;
    let tested = test_key(session, key, label);
    if let Err(Pkcs11Error::WeakKey(_) | Pkcs11Error::UnusableMechanism { .. }) = tested {
        // The caller needs the first error. A leftover key is harmless: it never encrypted data.
        let _ = session.destroy_object(key);
    }
    tested
}

/// Rejects a key that could leave the token, or that does not have 256 bits.
pub(crate) fn reject_weak_key(
    session: &Session,
    key: ObjectHandle,
    label: &str,
) -> Result<(), Pkcs11Error> {
    let asked = [AttributeType::Sensitive, AttributeType::Extractable, AttributeType::ValueLen];
    let weak = |attribute: &Attribute| match attribute {
        Attribute::Sensitive(sensitive) => !sensitive,
        Attribute::Extractable(extractable) => *extractable,
        Attribute::ValueLen(len) => usize::from(*len) != KEY_LEN,
        _ => false,
    };
    if session.get_attributes(key, &asked)?.iter().any(weak) {
        return Err(Pkcs11Error::WeakKey(label.to_owned()));
    }
    Ok(())
}

fn test_key(session: &Session, key: ObjectHandle, label: &str) -> Result<(), Pkcs11Error> {
    reject_weak_key(session, key, label)?;
    aes_gcm::encrypt(session, key, ExpectedIv::default(), &[0; KEY_LEN], b"keystead.test").map(drop)
}

/// Creates a key that cannot leave the token, and that can only encrypt and decrypt.
fn generate_key(session: &Session, label: &str) -> Result<ObjectHandle, Pkcs11Error> {
    let required: &[Attribute] = &[
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        Attribute::ValueLen(KEY_LEN.try_into()?),
        Attribute::Label(label.into()),
        Attribute::Token(true),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::Encrypt(true),
        Attribute::Decrypt(true),
    ];
    // While the token rejects the template, the last group is left out. The order suits CloudHSM,
    // which has only modifiable keys, and tokens of PKCS#11 2.20, which lack the last attributes.
    let mut groups: &[&[Attribute]] = &[
        required,
        &[Attribute::Wrap(false), Attribute::Unwrap(false), Attribute::Derive(false)],
        &[Attribute::Sign(false), Attribute::Verify(false)],
        &[Attribute::Modifiable(false)],
        &[Attribute::Copyable(false), Attribute::Destroyable(true)],
    ];
    loop {
        match session.generate_key(&Mechanism::AesKeyGen, &groups.concat()) {
            Err(error) if groups.len() > 1 && rejects_template(&error) => {
                groups = &groups[..groups.len() - 1];
            }
            Err(Error::Pkcs11(RvError::MechanismInvalid | RvError::FunctionNotSupported, _)) => {
                return Err(Pkcs11Error::UnusableMechanism {
                    mechanism: "CKM_AES_KEY_GEN",
                    reason: "it lacks this mechanism, or its policy forbids it",
                });
            }
            generated => return Ok(generated?),
        }
    }
}

fn rejects_template(error: &Error) -> bool {
    matches!(
        error,
        Error::Pkcs11(
            RvError::ArgumentsBad
                | RvError::AttributeReadOnly
                | RvError::AttributeTypeInvalid
                | RvError::AttributeValueInvalid
                | RvError::TemplateInconsistent,
            _
        )
    )
}
