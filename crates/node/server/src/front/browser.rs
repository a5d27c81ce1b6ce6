//! Detects requests that a browser sends on behalf of a web page. A development node rejects them:
//! its credentials are well known, so any page could sign a request.

use http::{HeaderMap, header};

const FETCH_SITE: &str = "sec-fetch-site";
/// The value of `Sec-Fetch-Site` if the user opened the URL, for example in the address bar.
const USER_INITIATED: &str = "none";

/// Returns whether the browser reports that a page caused the request. `Origin` is not enough,
/// because browsers omit it for images, scripts and links.
pub fn is_from_web_page(headers: &HeaderMap) -> bool {
    headers.contains_key(header::ORIGIN)
        || headers.get_all(FETCH_SITE).iter().any(|site| site != USER_INITIATED)
}

/// Like [`is_from_web_page`], but also true for a browser that omits `Sec-Fetch-Site`. Over plain
/// HTTP, browsers send that header only to loopback addresses and `localhost`. A page could thus
/// hide by using another DNS name for a loopback address.
pub(super) fn may_be_from_web_page(headers: &HeaderMap) -> bool {
    is_from_web_page(headers) || (is_browser(headers) && !headers.contains_key(FETCH_SITE))
}

/// Also requires `Accept-Language`, to exclude PowerShell, whose user agent says Mozilla too.
fn is_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT);
    agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
        && headers.contains_key(header::ACCEPT_LANGUAGE)
}
