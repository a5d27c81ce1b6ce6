//! Parses the inline policies of sessions. Many requests, and often many sessions, have the same one.

use std::sync::{Arc, LazyLock};

use keystead_policy::{Document, Kind};
use quick_cache::Weighter;
use quick_cache::sync::Cache;

const CACHE_BYTES: u64 = 8 << 20;
/// A parsed policy takes up to about this many bytes for each of its text, if that is all wildcards.
const BYTES_PER_CHARACTER: u64 = 64;
/// The cache takes its number of shards from this. Each shard must have room for the largest policy.
const USUAL_ENTRIES: usize = 256;

/// By the text, which alone decides the result.
static PARSED: LazyLock<Cache<Box<str>, Arc<Document>, ByText>> =
    LazyLock::new(|| Cache::with_weighter(USUAL_ENTRIES, CACHE_BYTES, ByText));

#[derive(Clone)]
struct ByText;

impl Weighter<Box<str>, Arc<Document>> for ByText {
    fn weight(&self, text: &Box<str>, _: &Arc<Document>) -> u64 {
        text.len() as u64 * BYTES_PER_CHARACTER
    }
}

/// A text that cannot be parsed gives a policy that denies everything.
pub(super) fn parse_cached(text: &str) -> Arc<Document> {
    PARSED.get(text).unwrap_or_else(|| {
        let parsed = Document::parse(Kind::Identity, text);
        let document = Arc::new(parsed.unwrap_or_else(|_| Document::deny_all(Kind::Identity)));
        PARSED.insert(text.into(), document.clone());
        document
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(resource: &str) -> String {
        let statement = format!(r#"{{"Effect":"Allow","Action":"kms:*","Resource":"{resource}"}}"#);
        format!(r#"{{"Version":"2012-10-17","Statement":[{statement}]}}"#)
    }

    #[test]
    fn each_text_is_parsed_once_and_large_ones_do_not_pile_up() {
        let large = |number| policy(&format!("arn:aws:kms:*:*:key/{number:?<1900}"));
        let first = parse_cached(&large(0));
        assert_eq!(*first, Document::parse(Kind::Identity, &large(0)).unwrap());
        assert!(Arc::ptr_eq(&first, &parse_cached(&large(0))));
        assert_ne!(first, parse_cached(&large(1)));
        assert_eq!(*parse_cached("{"), Document::deny_all(Kind::Identity));

        (0..300).for_each(|number| drop(parse_cached(&large(number))));
        assert!(PARSED.len() < 100);
    }
}
