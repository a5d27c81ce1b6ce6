//! The identifiers and the kinds of credentials.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::ids::text_type;
use crate::{AccessKeyId, InvalidIdentifier, UnixMillis, lower_hex};

/// The access key id of an access key, a session or a token, or the SHA-256 fingerprint of a
/// certificate in lower-case hexadecimal. It is never a secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CredentialId(Arc<str>);

text_type!(CredentialId);

impl CredentialId {
    pub fn of_certificate(fingerprint: &[u8; 32]) -> Self {
        Self(lower_hex(fingerprint).into())
    }

    pub fn fingerprint(&self) -> Option<[u8; 32]> {
        parse_fingerprint(&self.0)
    }

    /// Whether this is the id of a long-term access key.
    pub fn is_access_key(&self) -> bool {
        !self.is_temporary() && self.fingerprint().is_none()
    }

    /// Whether this is the id of a session or a token.
    pub fn is_temporary(&self) -> bool {
        self.0.len() == 20 && self.0.starts_with("ASIA")
    }
}

fn parse_fingerprint(text: &str) -> Option<[u8; 32]> {
    let mut digits = text.chars().filter(|symbol| *symbol != ':').map(|digit| digit.to_digit(16));
    let mut bytes = [0; 32];
    for byte in &mut bytes {
        *byte = u8::try_from(digits.next()?? * 16 + digits.next()??).ok()?;
    }
    digits.next().is_none().then_some(bytes)
}

impl From<AccessKeyId> for CredentialId {
    fn from(id: AccessKeyId) -> Self {
        Self(id.into())
    }
}

impl From<CredentialId> for Arc<str> {
    fn from(id: CredentialId) -> Self {
        id.0
    }
}

impl FromStr for CredentialId {
    type Err = InvalidIdentifier;

    /// Also accepts a fingerprint as OpenSSL prints it: in upper case, and with colons.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(fingerprint) = parse_fingerprint(text) {
            return Ok(Self::of_certificate(&fingerprint));
        }
        let id = text.parse::<AccessKeyId>();
        id.map(Self::from).map_err(|_| InvalidIdentifier::new("credential id", text))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CredentialKind {
    AccessKey,
    Session,
    Token,
    /// The client certificate of a user, a role or the root of an account.
    UserCertificate,
    KmipCertificate,
    OperatorCertificate,
}

impl CredentialKind {
    pub const ALL: [Self; 6] = [
        Self::AccessKey,
        Self::Session,
        Self::Token,
        Self::UserCertificate,
        Self::KmipCertificate,
        Self::OperatorCertificate,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::AccessKey => "access-key",
            Self::Session => "session",
            Self::Token => "token",
            Self::UserCertificate => "user-certificate",
            Self::KmipCertificate => "kmip-certificate",
            Self::OperatorCertificate => "operator-certificate",
        }
    }
}

impl fmt::Display for CredentialKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for CredentialKind {
    type Err = InvalidIdentifier;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let kind = Self::ALL.into_iter().find(|kind| kind.as_str() == text);
        kind.ok_or_else(|| InvalidIdentifier::new("kind of credential", text))
    }
}

/// What a revocation can know a client's certificate by.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    pub id: CredentialId,
    /// The SHA-256 of the public key in hexadecimal. Anybody can give a certificate with an ECDSA
    /// signature a second fingerprint, but not another key.
    pub public_key: String,
    pub begins: UnixMillis,
    pub expires: UnixMillis,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_has_one_form_however_it_is_typed() {
        let id: CredentialId = ["AB"; 32].join(":").parse().unwrap();
        assert_eq!((id.to_string(), id.fingerprint()), ("ab".repeat(32), Some([0xAB; 32])));
        for text in [["AB"; 31].join(":"), ["AB"; 33].join(":"), "é".repeat(32), String::new()] {
            assert!(text.parse::<CredentialId>().is_err(), "{text}");
        }
    }
}
