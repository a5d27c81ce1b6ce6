//! The HTTP responses that both consoles send.

use bytes::Bytes;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::{Response, StatusCode};
use http_body_util::Full;

pub(crate) type FullResponse = Response<Full<Bytes>>;

const HTML: &str = "text/html; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";
const SECURITY_HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    // With `no-referrer`, a browser would send `Origin: null` with a form.
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

pub(crate) enum Answer {
    Page(StatusCode, String),
    Redirect(String),
    /// A file that the browser saves.
    Download {
        name: String,
        content: String,
    },
}

impl Answer {
    pub fn into_response(self) -> FullResponse {
        match self {
            Self::Page(status, html) => response(status, HTML, html),
            Self::Redirect(location) => redirect(&location),
            Self::Download { name, content } => with_header(
                response(StatusCode::OK, "application/octet-stream", content),
                header::CONTENT_DISPOSITION,
                &format!("attachment; filename=\"{name}\""),
            ),
        }
    }
}

/// Returns the style sheet or the icon.
pub(crate) fn asset(name: &str) -> Option<FullResponse> {
    let (kind, content) = match name {
        "console.css" => ("text/css", include_str!("../assets/console.css")),
        "icon.svg" => ("image/svg+xml", include_str!("../assets/icon.svg")),
        _ => return None,
    };
    Some(response(StatusCode::OK, kind, content))
}

pub(crate) fn text(status: StatusCode, text: &'static str) -> FullResponse {
    response(status, TEXT, text)
}

pub(crate) fn form_too_large() -> FullResponse {
    text(StatusCode::PAYLOAD_TOO_LARGE, "The form is larger than 1 MiB.\n")
}

pub(crate) fn wrong_method() -> FullResponse {
    text(StatusCode::METHOD_NOT_ALLOWED, "Use GET or POST.\n")
}

pub(crate) fn redirect(location: &str) -> FullResponse {
    with_header(text(StatusCode::SEE_OTHER, ""), header::LOCATION, location)
}

fn response(status: StatusCode, kind: &str, body: impl Into<Bytes>) -> FullResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    with_header(response, header::CONTENT_TYPE, kind)
}

pub(crate) fn with_header(
    mut response: FullResponse,
    name: HeaderName,
    value: &str,
) -> FullResponse {
    if let Ok(value) = HeaderValue::from_str(value) {
        response.headers_mut().append(name, value);
    }
    response
}

pub(crate) fn add_security_headers(headers: &mut HeaderMap) {
    for (name, value) in SECURITY_HEADERS {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
}
