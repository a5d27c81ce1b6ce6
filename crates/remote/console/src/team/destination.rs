//! The address of a page: `/ROLE@ACCOUNT/PAGE?QUERY`.
//!
//! With the role in the address, two tabs can have two roles, and a form is always sent as the role
//! that has opened it.

use std::fmt;
use std::str::FromStr;

use keystead_types::{AccountId, IamArn, RoleName, SessionArn};

use crate::form::link;

const FIRST_PAGE: &str = "keys";
/// A sign-in keeps its destination in a cookie.
const MAX_REMEMBERED_BYTES: usize = 600;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Role {
    pub name: RoleName,
    pub account: AccountId,
}

impl Role {
    pub fn of_arn(arn: &str) -> Option<Self> {
        let arn: IamArn = arn.parse().ok()?;
        Some(Self { name: arn.role_name()?.clone(), account: arn.account })
    }

    pub fn of_session_arn(arn: &str) -> Option<Self> {
        let arn: SessionArn = arn.parse().ok()?;
        Some(Self { name: arn.role, account: arn.account })
    }
}

impl FromStr for Role {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (name, account) = text.rsplit_once('@').ok_or(())?;
        Ok(Self { name: name.parse().map_err(drop)?, account: account.parse().map_err(drop)? })
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.account)
    }
}

/// Its text is always a path of this console, so a redirect to it cannot lead to another site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Destination {
    pub role: Role,
    /// Empty if the address ends after the role.
    pub page: String,
    query: String,
}

impl Destination {
    pub fn first_page(role: Role) -> Self {
        Self { role, page: FIRST_PAGE.to_owned(), query: String::new() }
    }

    pub fn of_request(path: &str, query: &str) -> Option<Self> {
        // Programs that pass links on may encode the @.
        let path = path.strip_prefix('/')?.replace("%40", "@");
        let (role, page) = path.split_once('/').unwrap_or((&path, ""));
        let is_page = page.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
        let role = role.parse().ok().filter(|_| is_page)?;
        Some(Self { role, page: page.to_owned(), query: query.to_owned() })
    }

    /// Reads the parameter `to`.
    pub fn parse(text: &str) -> Option<Self> {
        let is_plain =
            text.len() <= MAX_REMEMBERED_BYTES && text.bytes().all(|b| b.is_ascii_graphic());
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        Self::of_request(path, query).filter(|_| is_plain)
    }

    pub fn with_role(&self, role: Role) -> Self {
        Self { role, ..self.clone() }
    }

    /// Returns the link that signs in, and then leads here, or else to the role's first page.
    pub fn sign_in_link(&self) -> String {
        let kept = Self::parse(&self.to_string());
        let kept = kept.unwrap_or_else(|| Self::first_page(self.role.clone()));
        link("/sign-in", &[("to", &kept.to_string())])
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.query.is_empty() { "" } else { "?" };
        write!(f, "/{}/{}{separator}{}", self.role, self.page, self.query)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_stays_in_the_console() {
        let own = "/a@b@111122223333/key?id=alias%2Fx";
        assert_eq!(Destination::parse(own).unwrap().to_string(), own);
        for text in [
            "",
            "https://other.example/a@111122223333/keys",
            "//other.example/a@111122223333/keys",
            "//a@111122223333/keys",
            "/\\a@111122223333/keys",
            "/a@111122223333/../../other.example",
            "/a@111122223333//other.example",
            "/a@111122223333/keys?\r\nlocation: x",
            "a@111122223333/keys",
        ] {
            assert_eq!(Destination::parse(text), None, "{text:?}");
        }
    }

    #[test]
    fn a_long_address_leads_to_the_first_page_after_a_sign_in() {
        let long = Destination::of_request("/a@111122223333/audit", &"q".repeat(1000)).unwrap();
        assert_eq!(long.sign_in_link(), "/sign-in?to=%2Fa%40111122223333%2Fkeys");
    }
}
