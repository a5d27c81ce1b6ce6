//! Lets in only the browser that opened the link.
//!
//! The link's token works once, and gives a cookie. A browser sends its cookies to every port of a
//! host, so the cookie is bound to a path that other programs on this machine do not know.

use std::net::SocketAddr;

use anyhow::Result;
use http::header::{self, HeaderMap};
use http::{Method, request};
use keystead_crypto::{constant_time_eq, random};
use keystead_types::lower_hex;
use parking_lot::Mutex;

use crate::form::cookies;

const COOKIE: &str = "keystead-console";

pub(super) struct Guard {
    address: SocketAddr,
    base: String,
    token: Mutex<Option<String>>,
    session: String,
}

impl Guard {
    /// Returns the guard and its link.
    pub fn new(address: SocketAddr) -> Result<(Self, String)> {
        let (base, token) = (
            format!("/{}/", lower_hex(&random::bytes::<12>()?)),
            lower_hex(&random::bytes::<16>()?),
        );
        let (link, session) = (
            format!("http://{address}{base}login?token={token}"),
            lower_hex(&random::bytes::<32>()?),
        );
        Ok((Self { address, base, token: Mutex::new(Some(token)), session }, link))
    }

    /// Returns the page that a request names, unless it is for another host or from another site.
    pub fn page<'a>(&self, request: &'a request::Parts) -> Option<&'a str> {
        let text = |name| request.headers.get(name).and_then(|value| value.to_str().ok());
        let host = text(header::HOST)?;
        let is_own_host = host == self.address.to_string()
            || host == format!("localhost:{}", self.address.port());
        let is_own_origin = match text(header::ORIGIN) {
            Some(origin) => origin.strip_prefix("http://") == Some(host),
            None => request.method == Method::GET,
        };
        let (base, page) = request.uri.path().split_at_checked(self.base.len())?;
        (is_own_host && is_own_origin && constant_time_eq(base.as_bytes(), self.base.as_bytes()))
            .then_some(page)
    }

    /// Uses up the token, and returns the value of `Set-Cookie`.
    pub fn redeem(&self, given: &str) -> Option<String> {
        let mut token = self.token.lock();
        token.take_if(|token| constant_time_eq(token.as_bytes(), given.as_bytes()))?;
        Some(format!("{COOKIE}={}; Path={}; HttpOnly; SameSite=Lax", self.session, self.base))
    }

    pub fn has_session(&self, headers: &HeaderMap) -> bool {
        cookies(headers).any(|(name, value)| {
            name == COOKIE && constant_time_eq(value.as_bytes(), self.session.as_bytes())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "127.0.0.1:9480";
    const ORIGIN: &str = "http://127.0.0.1:9480";

    /// Returns a guard, and the token of its link.
    fn new_guard() -> (Guard, String) {
        let (guard, link) = Guard::new(HOST.parse().unwrap()).unwrap();
        let token = link.strip_prefix(&format!("{ORIGIN}{}login?token=", guard.base)).unwrap();
        (guard, token.to_owned())
    }

    fn head(method: &str, path: &str, headers: &[(&str, &str)]) -> request::Parts {
        let mut builder = request::Builder::new().method(method).uri(path);
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        builder.body(()).unwrap().into_parts().0
    }

    fn admits(method: &str, headers: &[(&str, &str)]) -> bool {
        let (guard, _) = new_guard();
        let request = head(method, &format!("{}keys?search=a", guard.base), headers);
        guard.page(&request) == Some("keys")
    }

    #[test]
    fn a_request_must_name_the_host_and_port_of_the_console() {
        assert!(admits("GET", &[("host", HOST)]));
        assert!(admits("GET", &[("host", "localhost:9480")]));
        assert!(!admits("GET", &[]));
        for host in ["other.example:9480", "localhost.example:9480", "localhost:9481", "127.0.0.1"]
        {
            assert!(!admits("GET", &[("host", host)]), "{host}");
        }
    }

    #[test]
    fn a_form_must_come_from_the_console() {
        assert!(admits("POST", &[("host", HOST), ("origin", ORIGIN)]));
        assert!(!admits("POST", &[("host", HOST)]));
        for origin in [
            "null",
            "http://127.0.0.1:9481",
            "https://127.0.0.1:9480",
            "http://127.0.0.1:9480.example",
        ] {
            for method in ["GET", "POST"] {
                assert!(!admits(method, &[("host", HOST), ("origin", origin)]), "{origin}");
            }
        }
    }

    #[test]
    fn pages_exist_only_below_the_secret_path() {
        let ((guard, _), (other, _)) = (new_guard(), new_guard());
        for base in ["/", other.base.as_str()] {
            let request = head("GET", &format!("{base}keys"), &[("host", HOST)]);
            assert_eq!(guard.page(&request), None);
        }
    }

    #[test]
    fn the_link_works_once_and_a_wrong_token_does_not_use_it_up() {
        let ((guard, token), (_, other_token)) = (new_guard(), new_guard());
        for wrong in ["", &token[..8], other_token.as_str()] {
            assert_eq!(guard.redeem(wrong), None);
        }
        assert!(guard.redeem(&token).is_some());
        assert_eq!(guard.redeem(&token), None);
        assert_eq!(guard.redeem(""), None);
    }

    #[test]
    fn only_the_cookie_from_the_link_is_a_session() {
        let (guard, token) = new_guard();
        let set_cookie = guard.redeem(&token).unwrap();
        let (cookie, attributes) = set_cookie.split_once("; ").unwrap();
        assert_eq!(attributes, format!("Path={}; HttpOnly; SameSite=Lax", guard.base));
        let accepts =
            |line: &str| guard.has_session(&head("GET", "/", &[("cookie", line)]).headers);
        assert!(accepts(cookie));
        assert!(accepts(&format!("{COOKIE}=stale; {cookie}; theme=dark")));
        assert!(!accepts(&cookie[..cookie.len() - 1]));
        assert!(!accepts(&format!("other-{cookie}")));
        assert!(!accepts(&format!("{COOKIE}={token}")));
        assert!(!guard.has_session(&HeaderMap::new()));
    }
}
