//! Reads the credentials of a call from its metadata.

use http::{HeaderMap, HeaderName, header};
use keystead_auth::credentials::{AuthenticationError, Credentials, ROLE_ARN_METADATA};
use keystead_auth::token_proof;
use keystead_sigv4::{Rejection, header_text};

/// Describes metadata that contradicts the call's credentials. To ignore it could give the call more rights
/// than its sender meant it to have.
pub fn conflict(credentials: &Credentials, headers: &HeaderMap) -> Option<&'static str> {
    const ROLE_HEADER: HeaderName = HeaderName::from_static(ROLE_ARN_METADATA);
    match credentials {
        Credentials::OidcToken { .. } | Credentials::Invalid(_) => None,
        Credentials::Certificate(_) if has_token(headers) => {
            Some("Send either a client certificate or a token in 'authorization', not both.")
        }
        _ if headers.get(ROLE_HEADER).is_some_and(|role| !role.is_empty()) => {
            Some("The metadata 'keystead-role-arn' needs the token of an OIDC provider.")
        }
        _ => None,
    }
}

/// Whether `authorization` has something that a node with client certificates would take as credentials.
fn has_token(headers: &HeaderMap) -> bool {
    let found = bearer_credentials(headers, true, true);
    matches!(found, Ok(Credentials::SessionToken { .. } | Credentials::OidcToken { .. }))
}

/// Reads `authorization: Bearer TOKEN`. The scheme is case-insensitive (RFC 9110, section 11.1).
pub fn bearer_credentials(
    headers: &HeaderMap,
    is_secure: bool,
    accepts_access_keys: bool,
) -> Result<Credentials, AuthenticationError> {
    // Accept tokens only over TLS: an eavesdropper could reuse them.
    let has_token = is_secure && headers.contains_key(header::AUTHORIZATION);
    if !has_token && !accepts_access_keys {
        return Err(AuthenticationError::unrecognised_client(if is_secure {
            "The call has no credentials. Send the metadata 'authorization: Bearer TOKEN' (`keystead \
            token` prints a token), or use a client certificate."
        } else {
            "gRPC calls need TLS here, with a token or a client certificate."
        }));
    }
    let text = |name| header_text(headers, name);
    let value = text("authorization").ok_or(Rejection::MissingAuthentication)?;
    let bearer = value.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let token = bearer.map(|(_, token)| token.trim()).filter(|token| !token.is_empty());
    let malformed = "The metadata 'authorization' must be 'Bearer TOKEN'.";
    let token = token.ok_or_else(|| AuthenticationError::unrecognised_client(malformed))?;
    Ok(match token.split_once(':').filter(|_| accepts_access_keys) {
        Some((id, secret)) => {
            Credentials::AccessKey { id: id.into(), secret: secret.to_owned().into() }
        }
        None => Credentials::from_token(
            token,
            text(token_proof::GRPC_METADATA_KEY),
            text(ROLE_ARN_METADATA),
        ),
    })
}
