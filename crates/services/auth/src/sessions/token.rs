//! Session tokens and the credentials that belong to them.
//!
//! A token is the encrypted session in base64url (purpose "token" in
//! `docs/guarantees/cryptography.md`). The access key id is derived from the session id, and the
//! secret access key from the ciphertext. So neither is stored, and neither works with another
//! token.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use keystead_api::{Error, messages};
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_region::region::{RegionServer, decryption_error};
use keystead_region::session_cache::DecryptedToken;
use keystead_types::AccessKeyId;
use zeroize::Zeroizing;

use super::{PreparedSession, Session, encoding};

/// The maximum size of the session policies and tags in a token, in bytes.
pub const MAX_PACKED_POLICY_BYTES: usize = 4096;

/// The associated data that distinguishes session tokens from other tokens.
const AAD: &[u8] = b"session token";

/// The maximum length of a token in base64 characters, without [`PADDING`]. Besides the policies
/// and tags, a token holds fewer than 3,072 bytes.
pub const MAX_TOKEN_LEN: usize = (MAX_PACKED_POLICY_BYTES + 3072) * 4 / 3;

/// The memory that a decoded tag needs besides its text.
const TAG_OVERHEAD_BYTES: usize = 128;

/// The temporary credentials of a session.
pub struct Credentials {
    /// An id of 20 characters that starts with `ASIA`.
    pub access_key_id: AccessKeyId,
    pub secret: Zeroizing<String>,
    pub token: String,
}

/// Issues the credentials of a new session.
///
/// # Errors
/// The session is too large for the format, or a cryptographic operation failed.
pub fn issue_credentials(keyring: &Keyring, session: &Session) -> Result<Credentials, Error> {
    let content = encoding::encode(session).ok_or_else(messages::internal)?;
    let sealed = keyring.encrypt_value(Purpose::Token, AAD, &content);
    let sealed = sealed.map_err(|_| messages::internal())?;
    let token = URL_SAFE_NO_PAD.encode(&sealed);
    if token.len() > MAX_TOKEN_LEN {
        return Err(messages::internal());
    }
    let secret = derive_secret_access_key(keyring, &sealed)?;
    Ok(Credentials { access_key_id: session.access_key_id(), secret, token })
}

/// Pads a token to the minimum size that a caller asks for, to test its handling of long tokens.
pub const PADDING: char = '=';

/// Returns the session and secret access key of a token, or `None` if this Region did not issue the
/// token. Does not check expiry or revocation.
///
/// # Errors
/// The secret access key cannot be derived.
pub fn decrypt(
    keyring: &Keyring,
    token: &str,
) -> Result<Option<(Session, Zeroizing<String>)>, Error> {
    let Some((content, sealed)) = decrypt_content(keyring, token.trim_end_matches(PADDING)) else {
        return Ok(None);
    };
    let Some(session) = encoding::decode(&content) else { return Ok(None) };
    Ok(Some((session, derive_secret_access_key(keyring, &sealed)?)))
}

/// A session and the secrets of its token.
pub(crate) type CachedSession = (Arc<PreparedSession>, Arc<DecryptedToken>);

/// Like [`decrypt`], but uses the Region's cache.
pub(crate) fn decrypt_cached(
    region: &RegionServer,
    token: &str,
) -> Result<Option<CachedSession>, Error> {
    let (token, root_epoch) = (token.trim_end_matches(PADDING), region.keyring().root_epoch());
    let decrypted = match region.sessions.get(token, root_epoch) {
        Some(known) => known,
        None => {
            let Some((content, sealed)) = decrypt_content(region.keyring(), token) else {
                return Ok(None);
            };
            let Some(session) = encoding::decode(&content) else { return Ok(None) };
            let bytes =
                size_of::<Session>() + content.len() + TAG_OVERHEAD_BYTES * session.tags.len();
            let secret = derive_secret_access_key(region.keyring(), &sealed)?;
            let prepared = Arc::new(PreparedSession::new(session));
            region.sessions.insert(token, root_epoch, prepared, bytes, &secret)?
        }
    };
    Ok(decrypted.session().map(|session| (session, decrypted)))
}

/// Returns the encoded session, and the ciphertext that the token holds.
fn decrypt_content(keyring: &Keyring, token: &str) -> Option<(Vec<u8>, Vec<u8>)> {
    let sealed = (token.len() <= MAX_TOKEN_LEN).then(|| URL_SAFE_NO_PAD.decode(token).ok())??;
    Some((keyring.decrypt_value(Purpose::Token, AAD, &sealed).ok()?.to_vec(), sealed))
}

fn derive_secret_access_key(keyring: &Keyring, sealed: &[u8]) -> Result<Zeroizing<String>, Error> {
    let secret =
        keyring.session_secret(sealed).map_err(|_| decryption_error("a session's secret"))?;
    Ok(STANDARD.encode(*secret).into())
}

impl Session {
    /// Returns the encoded size of the policies and tags, or `None` if they cannot be encoded.
    /// [`MAX_PACKED_POLICY_BYTES`] is the limit for this size.
    pub fn packed_policy_len(&self) -> Option<usize> {
        encoding::encode_policies_and_tags(self).map(|packed| packed.len())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use keystead_crypto::keyring::RootKey;
    use keystead_types::{AccountId, ClientCertificate, CredentialId, UnixMillis};

    use super::*;
    use crate::sessions::{
        SessionClaims, SessionHolder, SessionKind, SessionOidcProvider, SessionOrigin, SessionTag,
        SourceAccessKey, SourceCertificate, ViaService,
    };

    fn keyring() -> Keyring {
        Keyring::new(&RootKey::generate().unwrap()).unwrap()
    }

    fn session(holder: SessionHolder) -> Session {
        let tag = |value: &str, transitive| SessionTag { value: value.to_owned(), transitive };
        Session {
            id: [7; 16],
            account: AccountId::from_number(111_122_223_333).unwrap(),
            holder,
            source_access_key: Some(SourceAccessKey {
                id: "AKIAIOSFODNN7EXAMPLE".parse().unwrap(),
                version: 9,
            }),
            origin: SessionOrigin::default(),
            issued_at: UnixMillis(1),
            replicated_issue_time: UnixMillis(2),
            expires_at: UnixMillis(3),
            chained: true,
            source_identity: "alice".to_owned(),
            oidc_provider: None,
            subject: String::new(),
            person_name: String::new(),
            claims: None,
            inline_policy: "{}".to_owned(),
            managed_policies: vec!["ANPAQ3EGVXKZ7N2YH5W40".parse().unwrap()],
            tags: BTreeMap::from([
                ("team".to_owned(), tag("blue", true)),
                ("é".to_owned(), tag("", false)),
            ]),
            via_service: None,
            kind: SessionKind::Plain,
        }
    }

    /// Returns a provider with the longest possible issuer.
    fn longest_provider() -> Option<SessionOidcProvider> {
        let arn = format!("arn:aws:iam::111122223333:oidc-provider/{}", "p".repeat(247));
        let id = "AOIPQ3EGVXKZ7N2YH5W40".parse().unwrap();
        Some(SessionOidcProvider { id, arn: arn.parse().unwrap() })
    }

    fn role_session() -> Session {
        let id = "AROAQ3EGVXKZ7N2YH5W40".parse().unwrap();
        session(SessionHolder::Role { id, session: "ci-1".parse().unwrap() })
    }

    fn forwarded_session() -> Session {
        let issuer = SourceAccessKey { id: "AKIAIOSFODNN7SERVICE".parse().unwrap(), version: 4 };
        let service = "s3.amazonaws.com".parse().unwrap();
        let certificate = Arc::new(ClientCertificate {
            id: CredentialId::of_certificate(&[1; 32]),
            public_key: "02".repeat(32),
            begins: UnixMillis(4),
            expires: UnixMillis(5),
        });
        let (account, user) = (role_session().account, "AIDAQ3EGVXKZ7N2YH5W40".parse().ok());
        let origin = SessionOrigin {
            certificate: Some(SourceCertificate { account, user, certificate }),
            parents: vec![(account, role_session().access_key_id()); 2],
        };
        Session {
            via_service: Some(ViaService { service, access_key: issuer }),
            origin,
            ..role_session()
        }
    }

    #[test]
    fn sessions_round_trip_through_their_tokens() {
        let keyring = keyring();
        let user = SessionHolder::User("AIDAQ3EGVXKZ7N2YH5W40".parse().unwrap());
        let plain =
            Session { source_access_key: None, chained: false, ..session(SessionHolder::Root) };
        let subject = "system:serviceaccount:a:b".to_owned();
        let claims = Some(SessionClaims::new("app".into(), Some(vec!["pwd".into(), "mfa".into()])));
        let federated =
            Session { oidc_provider: longest_provider(), subject, claims, ..role_session() };
        let named = Session { person_name: "ada@example.com".to_owned(), ..federated.clone() };
        let stored = [SessionKind::Stored, SessionKind::StoredForAccessKey]
            .map(|kind| Session { kind, ..session(user.clone()) });
        let others = [role_session(), session(user), plain, federated, named, forwarded_session()];
        for session in others.into_iter().chain(stored) {
            let made = issue_credentials(&keyring, &session).unwrap();
            let (opened, secret) = decrypt(&keyring, &made.token).unwrap().unwrap();
            assert_eq!(opened, session);
            assert_eq!(secret, made.secret);
            assert_eq!((secret.len(), made.access_key_id.as_str().len()), (40, 20));
            assert!(made.access_key_id.as_str().starts_with("ASIA"));
        }
    }

    #[test]
    fn each_token_has_its_own_secret_access_key() {
        let keyring = keyring();
        let [one, two] = [(); 2].map(|()| issue_credentials(&keyring, &role_session()).unwrap());
        assert_ne!(one.token, two.token);
        assert_ne!(one.secret, two.secret);
    }

    #[test]
    fn tampered_truncated_and_foreign_tokens_are_rejected() {
        let keyring = keyring();
        let token = issue_credentials(&keyring, &role_session()).unwrap().token;
        for at in 0..token.len() {
            let mut bytes = token.clone().into_bytes();
            bytes[at] = if bytes[at] == b'A' { b'B' } else { b'A' };
            let changed = String::from_utf8(bytes).unwrap();
            assert!(decrypt(&keyring, &changed).unwrap().is_none(), "{at}");
            assert!(decrypt(&keyring, &token[..at]).unwrap().is_none(), "{at}");
        }
        assert!(decrypt(&self::keyring(), &token).unwrap().is_none());
        let other = keyring.encrypt_value(Purpose::Token, b"grant token", b"x").unwrap();
        assert!(decrypt(&keyring, &URL_SAFE_NO_PAD.encode(other)).unwrap().is_none());
        assert!(decrypt(&keyring, &"A".repeat(MAX_TOKEN_LEN + 1)).unwrap().is_none());
    }

    #[test]
    fn malformed_session_encodings_are_rejected() {
        let content = encoding::encode(&forwarded_session()).unwrap();
        assert_eq!(encoding::decode(&content), Some(forwarded_session()));
        for length in 0..content.len() {
            assert_eq!(encoding::decode(&content[..length]), None, "{length}");
        }
        assert_eq!(encoding::decode(&[&content[..], b"\0"].concat()), None);
        // An unknown version, and a flag without its field, are both rejected.
        for at in [0, 1] {
            let mut changed = content.clone();
            changed[at] |= 0x80;
            assert_eq!(encoding::decode(&changed), None);
        }
    }

    #[test]
    fn largest_session_fits_the_token_size_limit() {
        let mut session = role_session();
        let name = "x".repeat(64);
        if let SessionHolder::Role { session, .. } = &mut session.holder {
            *session = name.parse().unwrap();
        }
        session.source_identity = "x".repeat(256);
        session.claims = Some(SessionClaims::new("𝐚".repeat(255), Some(vec!["m".repeat(32); 16])));
        (session.oidc_provider, session.subject) = (longest_provider(), "s".repeat(255));
        session.person_name = "n".repeat(128);
        let rest = session.packed_policy_len().unwrap() - session.inline_policy.len();
        session.inline_policy = "x".repeat(MAX_PACKED_POLICY_BYTES - rest);
        assert_eq!(session.packed_policy_len(), Some(MAX_PACKED_POLICY_BYTES));
        let made = issue_credentials(&keyring(), &session).unwrap();
        assert!(made.token.len() <= MAX_TOKEN_LEN);
    }
}
