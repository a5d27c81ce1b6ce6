//! The paths of the Tang protocol.

use http::Method;
use keystead_types::tang::MachineName;

use super::jose::is_thumbprint;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Route {
    pub machine: MachineName,
    pub action: Action,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// A client may ask for the signature of a key that it trusts, by its thumbprint.
    Advertise {
        trusted: Option<String>,
    },
    Recover {
        thumbprint: String,
    },
}

impl Route {
    /// Parses `[PREFIX][/NAME]/adv[/THUMBPRINT]` or `[PREFIX][/NAME]/rec/THUMBPRINT`. Disks may have
    /// been bound before there was a prefix. Slashes may be repeated, because Clevis appends to a URL
    /// that may end with one.
    pub fn parse(path: &str, prefix: &str) -> Option<Self> {
        let (segments, prefix) = (segments_of(path), segments_of(prefix));
        let (machine, rest) = match segments.strip_prefix(&prefix[..]).unwrap_or(&segments) {
            all @ ["adv" | "rec", ..] => (MachineName::DEFAULT, all),
            [name, rest @ ..] => (*name, rest),
            [] => return None,
        };
        let action = match *rest {
            ["adv"] => Action::Advertise { trusted: None },
            ["adv", key] if is_thumbprint(key) => Action::Advertise { trusted: Some(key.into()) },
            ["rec", key] if is_thumbprint(key) => Action::Recover { thumbprint: key.into() },
            _ => return None,
        };
        Some(Self { machine: machine.parse().ok()?, action })
    }
}

impl Action {
    pub fn method(&self) -> Method {
        match self {
            Self::Advertise { .. } => Method::GET,
            Self::Recover { .. } => Method::POST,
        }
    }
}

fn segments_of(path: &str) -> Vec<&str> {
    path.split('/').filter(|segment| !segment.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const THUMBPRINT: &str = "abcdefghijklmnopqrstuvwxy-_";

    #[test]
    fn paths_name_a_machine_and_an_action() {
        let advertise = || Action::Advertise { trusted: None };
        let recover = || Action::Recover { thumbprint: THUMBPRINT.into() };
        for (path, prefix, machine, action) in [
            ("/adv".to_owned(), "", "default", advertise()),
            ("//web1//adv/".to_owned(), "", "web1", advertise()),
            ("/a/b/adv".to_owned(), "/a/b/", "default", advertise()),
            ("/ab/adv".to_owned(), "/a", "ab", advertise()),
            (format!("/rec/{THUMBPRINT}"), "/", "default", recover()),
            (format!("/a/web1/rec/{THUMBPRINT}"), "/a", "web1", recover()),
        ] {
            let expected = Route { machine: machine.parse().unwrap(), action };
            assert_eq!(Route::parse(&path, prefix), Some(expected), "{path}");
        }
    }

    #[test]
    fn no_path_reaches_another_alias() {
        for path in ["/", "/web1", "/web1/rec/signing", "/a/b/adv", "/../adv", "/a%2Fb/adv"] {
            assert_eq!(Route::parse(path, ""), None, "{path}");
        }
    }
}
