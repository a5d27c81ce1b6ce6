//! Recognises requests that a web page makes a browser send. A development node refuses them: its
//! credentials are well known, so any page could sign a request.

use http::{HeaderMap, header};

const FETCH_SITE: &str = "sec-fetch-site";
/// The value of that header if the user opened the URL, for example in the address bar.
const BY_USER: &str = "none";

/// Whether the browser says that a page caused the request. It sends no `Origin` for images,
/// scripts and links.
pub fn is_from_page(headers: &HeaderMap) -> bool {
    headers.contains_key(header::ORIGIN)
        || headers.get_all(FETCH_SITE).iter().any(|site| site != BY_USER)
}

/// Whether a page caused the request, or may have. Over plain HTTP, browsers send `Sec-Fetch-Site`
/// only to loopback addresses and `localhost`, and not to other names that resolve to them.
pub(super) fn may_be_from_page(headers: &HeaderMap) -> bool {
    is_from_page(headers) || (is_browser(headers) && !headers.contains_key(FETCH_SITE))
}

/// PowerShell also calls itself Mozilla, but it names no language.
fn is_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT);
    agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
        && headers.contains_key(header::ACCEPT_LANGUAGE)
}
