//! SPIFFE ids of workloads, and their mapping to roles.

use std::fmt;
use std::str::FromStr;

use keystead_types::IamArn;

const SCHEME: &str = "spiffe://";
/// The suffix of a pattern that matches all ids below a path.
const WILDCARD_SUFFIX: &str = "/*";
/// The maximum lengths of a SPIFFE id and of its trust domain, in bytes.
const MAX_ID_LEN: usize = 2048;
const MAX_TRUST_DOMAIN_LEN: usize = 255;

/// A SPIFFE id such as `spiffe://example.org/ns/shop/sa/web`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpiffeId(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a SPIFFE id such as spiffe://example.org/ns/shop/sa/web")]
pub struct InvalidSpiffeId(String);

impl SpiffeId {
    /// Returns the trust domain, such as `example.org`.
    pub fn trust_domain(&self) -> &str {
        let rest = self.0.strip_prefix(SCHEME).unwrap_or_default();
        rest.split_once('/').map_or(rest, |(domain, _)| domain)
    }
}

impl fmt::Display for SpiffeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for SpiffeId {
    type Err = InvalidSpiffeId;

    fn from_str(text: &str) -> Result<Self, InvalidSpiffeId> {
        let domain = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || b".-_".contains(&c);
        let letter = |c: u8| c.is_ascii_alphanumeric() || b".-_".contains(&c);
        let segment =
            |segment: &str| !matches!(segment, "" | "." | "..") && segment.bytes().all(letter);
        let well_formed = text.strip_prefix(SCHEME).is_some_and(|rest| {
            let mut parts = rest.split('/');
            let named = parts.next().unwrap_or_default();
            (1..=MAX_TRUST_DOMAIN_LEN).contains(&named.len())
                && named.bytes().all(domain)
                && parts.all(segment)
        });
        if well_formed && text.len() <= MAX_ID_LEN {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidSpiffeId(text.to_owned()))
        }
    }
}

/// Maps one SPIFFE id, or with a wildcard all ids under that path, to a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadMapping {
    id: SpiffeId,
    is_wildcard: bool,
    role: IamArn,
}

impl WorkloadMapping {
    /// Creates a mapping for `id` or, if `id` ends in `/*`, for all ids under that path.
    pub fn new(id: &str, role: IamArn) -> Result<Self, InvalidSpiffeId> {
        let invalid = || InvalidSpiffeId(id.to_owned());
        let (plain, is_wildcard) = match id.strip_suffix(WILDCARD_SUFFIX) {
            Some(above) => (above, true),
            None => (id, false),
        };
        Ok(Self { id: plain.parse().map_err(|_| invalid())?, is_wildcard, role })
    }

    pub fn trust_domain(&self) -> &str {
        self.id.trust_domain()
    }

    pub fn role(&self) -> &IamArn {
        &self.role
    }

    fn matches_id(&self, id: &SpiffeId) -> bool {
        match id.0.strip_prefix(&self.id.0) {
            Some("") => !self.is_wildcard,
            Some(rest) => self.is_wildcard && rest.starts_with('/'),
            None => false,
        }
    }
}

/// Returns the role for a SPIFFE id: from an exact match, or else from the longest wildcard match.
pub fn find_role<'w>(
    workloads: impl IntoIterator<Item = &'w WorkloadMapping>,
    id: &SpiffeId,
) -> Option<&'w IamArn> {
    let having = workloads.into_iter().filter(|workload| workload.matches_id(id));
    having
        .max_by_key(|workload| (!workload.is_wildcard, workload.id.0.len()))
        .map(WorkloadMapping::role)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(id: &str, role: &str) -> WorkloadMapping {
        let role = format!("arn:aws:iam::111122223333:role/{role}").parse().unwrap();
        WorkloadMapping::new(id, role).unwrap()
    }

    #[test]
    fn parses_valid_spiffe_ids_and_rejects_malformed_ones() {
        for text in ["spiffe://example.org", "spiffe://a/b", "spiffe://a-b.c_1/ns/Shop/sa/web.1"] {
            assert_eq!(text.parse::<SpiffeId>().unwrap().to_string(), text);
        }
        let id: SpiffeId = "spiffe://example.org/a/b".parse().unwrap();
        assert_eq!(id.trust_domain(), "example.org");
        for text in [
            "",
            "spiffe://",
            "spiffe:///a",
            "spiffe://Example.org/a",
            "spiffe://a/",
            "spiffe://a//b",
            "spiffe://a/./b",
            "spiffe://a/../b",
            "spiffe://a/b*",
            "spiffe://a:1/b",
            "http://a/b",
            "SPIFFE://a/b",
            "spiffe://a/b?c",
            "spiffe://a/%62",
        ] {
            assert!(text.parse::<SpiffeId>().is_err(), "{text}");
        }
        assert!(format!("spiffe://a/{}", "b".repeat(MAX_ID_LEN)).parse::<SpiffeId>().is_err());
    }

    #[test]
    fn most_specific_workload_pattern_wins() {
        let workloads = [
            workload("spiffe://a/ns/*", "all"),
            workload("spiffe://a/ns/shop/*", "shop"),
            workload("spiffe://a/ns/shop/web", "web"),
        ];
        let role = |id: &str| {
            let role = find_role(&workloads, &id.parse().unwrap())?;
            role.role_name().map(ToString::to_string)
        };
        assert_eq!(role("spiffe://a/ns/other").as_deref(), Some("all"));
        assert_eq!(role("spiffe://a/ns/shop/db").as_deref(), Some("shop"));
        assert_eq!(role("spiffe://a/ns/shop/web").as_deref(), Some("web"));
        // A wildcard matches neither its own prefix nor a name that only starts with the prefix.
        for other in ["spiffe://a/ns", "spiffe://a/nsx/y", "spiffe://b/ns/shop/web", "spiffe://a"] {
            assert_eq!(role(other), None, "{other}");
        }
    }
}
