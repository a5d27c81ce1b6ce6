//! The address of the team's console.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, ensure};
use http::Uri;

pub const CALLBACK_PATH: &str = "/callback";
const HTTPS_PORT: u16 = 443;

/// The address that visitors open, spelt as browsers send it in `Origin`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicUrl {
    host: String,
    port: u16,
}

impl PublicUrl {
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn redirect_uri(&self) -> String {
        format!("{self}{CALLBACK_PATH}")
    }
}

impl FromStr for PublicUrl {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let expected = "expected https:// and a host, such as https://keys.example";
        let uri: Uri = text.parse().context(expected)?;
        let authority = uri.authority().filter(|_| uri.scheme_str() == Some("https"));
        let authority = authority.context(expected)?;
        let (host, port) = (authority.host(), authority.port_u16());
        let rebuilt = port.map_or(host.to_owned(), |port| format!("{host}:{port}"));
        let is_of_host = |letter: char| letter.is_ascii_alphanumeric() || "-._[:]".contains(letter);
        ensure!(
            !host.is_empty() && host.chars().all(is_of_host) && rebuilt == authority.as_str(),
            expected
        );
        ensure!(
            uri.path() == "/" && uri.query().is_none() && !text.contains('#'),
            "the console needs a host name of its own, so its address has no path"
        );
        Ok(Self { host: host.to_ascii_lowercase(), port: port.unwrap_or(HTTPS_PORT) })
    }
}

impl fmt::Display for PublicUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            HTTPS_PORT => write!(f, "https://{}", self.host),
            port => write!(f, "https://{}:{port}", self.host),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_is_an_origin_with_tls() {
        let spelt = |text: &str| text.parse::<PublicUrl>().map(|url| url.to_string()).ok();
        assert_eq!(spelt("https://Keys.Example:443/").as_deref(), Some("https://keys.example"));
        assert_eq!(spelt("https://[::1]:9478").as_deref(), Some("https://[::1]:9478"));
        for text in [
            "keys.example",
            "http://keys.example",
            "https://keys.example/console",
            "https://keys.example?a",
            "https://keys.example#a",
            "https://ada@keys.example",
            "https://keys.example:99999",
            "https://keys.$example",
        ] {
            assert_eq!(spelt(text), None, "{text}");
        }
    }
}
