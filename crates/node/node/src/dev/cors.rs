//! Lets the web pages of certain origins call a development node (CORS, in the Fetch standard).

use http::{HeaderMap, HeaderValue, Method, Request, header};

/// The headers of responses that SDKs read.
const EXPOSED_HEADERS: &str = "date, x-amzn-requestid, x-keystead-index, x-keystead-leader";

/// Parses an origin as browsers send it, such as `http://localhost:3000`.
pub fn parse_origin(text: &str) -> Result<String, &'static str> {
    let wrong = "expected an origin such as http://localhost:3000, without a path or a wildcard";
    let text = text.strip_suffix('/').unwrap_or(text).to_ascii_lowercase();
    let (scheme, host) = text.split_once("://").ok_or(wrong)?;
    let default_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return Err(wrong),
    };
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:[]".contains(c);
    if host.is_empty() || !host.chars().all(is_plain) {
        return Err(wrong);
    }
    Ok(format!("{scheme}://{}", host.strip_suffix(default_port).unwrap_or(host)))
}

/// If the request has an allowed origin, removes the signs of a web page from it, and returns the
/// headers for its response.
pub(super) fn admit<B>(request: &mut Request<B>, allowed: &[String]) -> Option<HeaderMap> {
    let is_preflight = request.method() == Method::OPTIONS;
    let given = request.headers_mut();
    let origin =
        given.get(header::ORIGIN).filter(|origin| allowed.iter().any(|it| *origin == it))?;
    let mut headers = HeaderMap::new();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
    headers.insert(header::VARY, header::ORIGIN.into());
    headers
        .insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
    if is_preflight {
        headers.insert(
            header::ACCESS_CONTROL_ALLOW_METHODS,
            HeaderValue::from_static("GET, POST, DELETE"),
        );
        if let Some(names) = given.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
        }
    }
    given.remove(header::ORIGIN);
    given.insert("sec-fetch-site", HeaderValue::from_static("none"));
    Some(headers)
}
