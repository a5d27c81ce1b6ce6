//! Vault's headers: the token, and those that ask for something that Keystead cannot do.

use http::{HeaderMap, HeaderValue, header};

use crate::fault::Fault;

const TOKEN: &str = "x-vault-token";
/// OpenBao logs in with such a request, and runs it with the identity from that login.
const INLINE_LOGIN: &str = "x-vault-inline-auth-path";

/// Returns an empty text if the request has no token. The server has already refused a header that
/// is repeated with different values.
pub(crate) fn token(headers: &HeaderMap) -> &str {
    if let Some(token) = headers.get(TOKEN).filter(|token| !token.is_empty()) {
        return token.to_str().unwrap_or_default();
    }
    let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    authorization.and_then(|text| text.strip_prefix("Bearer ")).unwrap_or_default()
}

pub(crate) fn has_inline_login(headers: &HeaderMap) -> bool {
    headers.get_all(INLINE_LOGIN).iter().any(|value| !value.is_empty())
}

/// Vault also reads a body that is a form.
pub(crate) fn is_form(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    content_type.is_some_and(|text| text.starts_with(b"application/x-www-form-urlencoded"))
}

pub(crate) fn check(headers: &HeaderMap) -> Result<(), Fault> {
    for (name, value) in headers.iter().filter(|(_, value)| !value.is_empty()) {
        let reason = match name.as_str() {
            "x-vault-wrap-ttl" => "the reply would not be wrapped",
            "x-vault-namespace" if is_root_namespace(value) => continue,
            "x-vault-namespace" => "Keystead has no namespace but root",
            INLINE_LOGIN => "log in first, and send the token",
            _ => continue,
        };
        return Err(Fault::invalid(format!("the header {name} is not supported: {reason}")));
    }
    Ok(())
}

fn is_root_namespace(value: &HeaderValue) -> bool {
    value.to_str().is_ok_and(|name| matches!(name.trim_matches('/'), "" | "root"))
}
