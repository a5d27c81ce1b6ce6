//! Every condition key that Keystead knows, declared once. See design decision 20.

mod declaration;
mod table;

use std::sync::LazyLock;

use self::table::{POST_VERSION8_KEYS, UNCHECKED_KEYS, VERSION8_KEYS};
use crate::actions::starts_with;
use crate::error::Reason;
use crate::kind::Kind;
use crate::rules::{ParseOptions, RulesVersion};

pub use self::declaration::{
    Choice, ConditionKey, ConditionValueType, PossibleValues, STORED_KEY_CONTEXT, Source,
    StoredKeyUse,
};

const TABLES: &[&[ConditionKey]] = &[VERSION8_KEYS, POST_VERSION8_KEYS, UNCHECKED_KEYS];

/// Names a condition key that is declared with a source. Any other name does not compile.
#[macro_export]
macro_rules! condition {
    ($name:expr) => {{
        const DECLARED: $crate::ConditionName = $crate::ConditionName::declared($name);
        DECLARED
    }};
}

/// The name of a condition key that requests may set.
#[derive(Debug, Clone, Copy)]
pub struct ConditionName(&'static str);

impl ConditionName {
    /// Only `condition!` calls this, so that the panic is an error of the compiler.
    #[doc(hidden)]
    pub const fn declared(name: &'static str) -> Self {
        let mut tables = TABLES;
        while let [table, later_tables @ ..] = tables {
            let mut keys = *table;
            while let [key, later_keys @ ..] = keys {
                if (key.name.len() == name.len() || key.is_family())
                    && starts_with(name, key.name)
                    && !matches!(key.source, Source::Never)
                {
                    return Self(name);
                }
                keys = later_keys;
            }
            tables = later_tables;
        }
        panic!("this key has no source in crates/core/policy/src/condition_keys/table.rs")
    }

    #[inline]
    pub const fn name(self) -> &'static str {
        self.0
    }
}

/// Looks up any declared key, in lower case. A family is also found by its bare prefix.
pub fn declaration_of(name: &str) -> Option<&'static ConditionKey> {
    static SORTED: LazyLock<Vec<(String, &'static ConditionKey)>> = LazyLock::new(|| {
        let keys = TABLES.iter().copied().flatten();
        let mut sorted = Vec::from_iter(keys.map(|key| (key.name.to_ascii_lowercase(), key)));
        sorted.sort_by_cached_key(|(name, _)| name.clone());
        sorted
    });
    // The prefix of a family is the last name before each of its members.
    let end = SORTED.partition_point(|(declared, _)| declared.as_str() <= name);
    let (declared, key) = SORTED[..end].last()?;
    (declared == name || (key.is_family() && name.starts_with(declared.as_str()))).then_some(*key)
}

/// Looks up a known KMS, STS or global condition key.
pub fn condition_key(name: &str) -> Option<&'static ConditionKey> {
    VERSION8_KEYS.iter().chain(POST_VERSION8_KEYS).find(|key| key.matches_name(name))
}

impl ConditionKey {
    const fn is_family(&self) -> bool {
        matches!(self.name.as_bytes(), [.., b':' | b'/'])
    }

    fn matches_name(&self, name: &str) -> bool {
        let Self { name: known, .. } = self;
        let family = self.is_family();
        let start = name.get(..known.len());
        start.is_some_and(|start| start.eq_ignore_ascii_case(known))
            && (name.len() > known.len()) == family
    }
}

/// Validates the name of a condition key. Keys of other services are accepted, but are never set.
/// Unknown KMS and global keys (and STS keys in a trust policy) are rejected, because a typo would
/// make a negated condition always true. The part before `:` may be an OIDC issuer with a path.
pub(crate) fn check_name(language: ParseOptions, name: &str) -> Result<(), Reason> {
    let ParseOptions { kind, rules, .. } = language;
    let bad = || Reason::invalid_text("a condition key", name);
    let (service, rest) = name.split_once(':').ok_or_else(bad)?;
    let well_formed = !service.is_empty()
        && !rest.is_empty()
        && service.bytes().all(|b| {
            let issuer = (kind == Kind::Trust || rules == RulesVersion::Current) && b == b'/';
            b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_') || issuer
        });
    let services = ["kms", "aws", "sts"];
    let services = if kind == Kind::Trust { &services[..] } else { &services[..2] };
    let ours = services.iter().any(|ours| service.eq_ignore_ascii_case(ours));
    let known = || match rules {
        RulesVersion::Current => condition_key(name).is_some(),
        RulesVersion::Version8 => VERSION8_KEYS.iter().any(|key| key.matches_name(name)),
    };
    if well_formed && (!ours || known()) { Ok(()) } else { Err(bad()) }
}

/// Whether the `Null` operator treats this key as absent if the request left it to its default.
pub(crate) fn default_counts_as_null(name: &str) -> bool {
    ["kms:BypassPolicyLockoutSafetyCheck", "kms:ExpirationModel"]
        .iter()
        .any(|key| key.eq_ignore_ascii_case(name))
}

/// Whether a key policy must not use `ForAllValues` with this key, as that is overly permissive.
pub(crate) fn rejects_for_all_values(name: &str) -> bool {
    ["kms:EncryptionContext:", "aws:RequestTag/"].iter().any(|family| {
        name.get(..family.len()).is_some_and(|start| start.eq_ignore_ascii_case(family))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With one more, members of different releases would disagree on whether a policy is valid.
    #[test]
    fn the_parser_knows_as_many_keys_as_the_releases() {
        assert_eq!((VERSION8_KEYS.len(), POST_VERSION8_KEYS.len()), (88, 17));
    }

    #[test]
    fn each_key_is_found_by_its_own_names_only() {
        for key in TABLES.iter().copied().flatten() {
            let found = |end: &str| {
                declaration_of(&(key.name.to_lowercase() + end)).map(|found| found.name)
            };
            assert_eq!(found(""), Some(key.name));
            assert_eq!(found("zone"), key.is_family().then_some(key.name));
        }
    }
}
