//! Grants, which allow one principal to use one key independently of policies.

use crate::caller::PrincipalMatch;
use crate::document::Effect;
use crate::query::{DecidedBy, ExplanationEntry, Grant, Mismatch, Query};

/// These operations take no encryption context, so a grant's constraints on it do not apply.
pub const OPERATIONS_WITHOUT_CONTEXT: [&str; 2] = ["DescribeKey", "RetireGrant"];

impl<'a> Grant<'a> {
    pub(crate) fn match_query(&self, query: &Query<'_>) -> Result<PrincipalMatch, Mismatch<'a>> {
        let named = self.grantee.match_caller(query.caller).ok_or(Mismatch::Principal)?;
        let (service, operation) = query.action.split_once(':').unwrap_or(("", query.action));
        let granted = self.operations.contains(&operation);
        if service != "kms" || !granted {
            return Err(Mismatch::Action);
        }
        let context_free = OPERATIONS_WITHOUT_CONTEXT.contains(&operation);
        if !context_free && !self.context_matches(query.encryption_context) {
            return Err(Mismatch::EncryptionContext);
        }
        let source = self.source_arn.is_none_or(|arn| {
            query.context.values("aws:SourceArn") == [arn] || operation == "RetireGrant"
        });
        if source { Ok(named) } else { Err(Mismatch::SourceArn) }
    }

    /// Explains whether this grant allows a request and, if not, which part does not match.
    pub fn explanation_entry(&self, query: &Query<'_>) -> ExplanationEntry<'a> {
        let miss = self.match_query(query).err();
        ExplanationEntry {
            source: DecidedBy::Grant(self.id),
            effect: Effect::Allow,
            mismatch: miss,
        }
    }

    /// Whether `other`, a grant on the same key, allows no more than `self`. It must have no extra
    /// operations, and its constraints must be at least as strict. Unlike in requests, the keys of
    /// encryption contexts are compared case-sensitively here.
    pub fn includes(&self, other: &Grant<'_>) -> bool {
        let operations = other.operations.iter().all(|op| self.operations.contains(op));
        let equals = self.encryption_context_equals.is_none_or(|wanted| {
            other.encryption_context_equals.is_some_and(|given| same_pairs(wanted, given))
        });
        let subset = self.encryption_context_subset.is_none_or(|wanted| {
            [other.encryption_context_equals, other.encryption_context_subset]
                .into_iter()
                .flatten()
                .any(|given| wanted.iter().all(|pair| given.contains(pair)))
        });
        let source = self.source_arn.is_none_or(|arn| other.source_arn == Some(arn));
        operations && equals && subset && source
    }

    fn context_matches(&self, given: &[(&str, &str)]) -> bool {
        // Keys ignore case, so two pairs may match the same pair. Check both ways and the length.
        let equals = self.encryption_context_equals.is_none_or(|wanted| {
            contains_all_pairs(given, wanted)
                && contains_all_pairs(wanted, given)
                && given.len() == wanted.len()
        });
        let subset =
            self.encryption_context_subset.is_none_or(|wanted| contains_all_pairs(given, wanted));
        equals && subset
    }
}

fn contains_all_pairs(all: &[(&str, &str)], some: &[(&str, &str)]) -> bool {
    some.iter().all(|(key, value)| {
        all.iter().any(|(k, v)| v == value && (k == key || k.to_lowercase() == key.to_lowercase()))
    })
}

fn same_pairs(one: &[(&str, &str)], other: &[(&str, &str)]) -> bool {
    one.len() == other.len() && one.iter().all(|pair| other.contains(pair))
}
