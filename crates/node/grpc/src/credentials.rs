//! Reads the credentials of a call from its metadata.

use http::{HeaderMap, HeaderName, header};
use keystead_auth::credentials::{AuthenticationError, Credentials, ROLE_ARN_METADATA, TimedToken};
use keystead_auth::token_proof;
use keystead_crypto::bearer_token;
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
    read_token(headers).is_ok_and(|token| !token.contains(':'))
}

/// Reads the credentials in `authorization`.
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
    let token = read_token(headers)?;
    if let Some((id, secret)) = token.split_once(':') {
        if !accepts_access_keys {
            return Err(wrong_kind("Only `keystead dev` accepts ACCESS_KEY_ID:SECRET."));
        }
        return Ok(Credentials::AccessKey { id: id.into(), secret: secret.to_owned().into() });
    }
    if bearer_token::split_access_key(token).is_some() {
        return Err(wrong_kind("A non-expiring token works only in Vault's API."));
    }
    if bearer_token::is_timed(token) {
        return read_timed_token(token).map(Credentials::TimedToken);
    }
    let proof = header_text(headers, token_proof::GRPC_METADATA_KEY);
    Ok(Credentials::from_token(token, proof, header_text(headers, ROLE_ARN_METADATA)))
}

/// Reads `authorization: Bearer TOKEN`. The scheme is case-insensitive (RFC 9110, section 11.1).
fn read_token(headers: &HeaderMap) -> Result<&str, AuthenticationError> {
    let value = header_text(headers, "authorization").ok_or(Rejection::MissingAuthentication)?;
    let bearer = value.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let token = bearer.map(|(_, token)| token.trim()).filter(|token| !token.is_empty());
    let malformed = "The metadata 'authorization' must be 'Bearer TOKEN'.";
    token.ok_or_else(|| AuthenticationError::unrecognised_client(malformed))
}

fn read_timed_token(token: &str) -> Result<TimedToken, AuthenticationError> {
    let malformed = "A timed token must be kt.ACCESS_KEY_ID.TIME.PROOF, with TIME in whole seconds \
                     since 1970.";
    let parts = bearer_token::split_timed(token);
    let parts = parts.ok_or_else(|| AuthenticationError::unrecognised_client(malformed))?;
    Ok(TimedToken {
        access_key_id: parts.access_key_id.to_owned(),
        time: parts.time,
        proof: parts.proof.to_owned().into(),
    })
}

/// Returns the error for a long-term credential, which gRPC does not accept.
fn wrong_kind(cause: &str) -> AuthenticationError {
    AuthenticationError::unrecognised_client(format!(
        "{cause} For gRPC, compute a timed token from the access key, as the manual's page on gRPC \
         shows."
    ))
}
