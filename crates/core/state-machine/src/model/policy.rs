//! Policy documents, deduplicated across keys and IAM entities.

use std::collections::BTreeMap;

use keystead_policy::{Document, Kind, PolicyError};

/// A policy document. Keys and entities with equal documents share one instance.
#[derive(Debug, PartialEq, Eq)]
pub struct Policy {
    /// A hash of `text` and `principal_ids`. The document is stored under this id.
    pub id: [u8; 32],
    /// The document as it was given.
    pub text: String,
    /// Maps each principal's ARN in a key or trust policy to its unique id when the policy was set.
    pub principal_ids: BTreeMap<String, String>,
    /// The parsed document. If the text is invalid, this document denies everything.
    pub document: Document,
    pub parse_error: Option<PolicyError>,
}

impl Policy {
    /// Parses `text` as a key policy or, if that fails, as an identity policy (no `Principal`).
    pub(crate) fn new(text: &str, principals: BTreeMap<String, String>) -> Self {
        let parsed = Document::parse(Kind::Key, text);
        let parsed =
            parsed.or_else(|error| Document::parse(Kind::Identity, text).map_err(|_| error));
        Self::from_parsed(Kind::Key, parsed, text, principals)
    }

    /// Parses a role's trust policy, which gets a different id from a key policy with equal text.
    pub(crate) fn new_trust_policy(text: &str, principals: BTreeMap<String, String>) -> Self {
        let parsed = Document::parse(Kind::Trust, text);
        Self::from_parsed(Kind::Trust, parsed, text, principals)
    }

    fn from_parsed(
        kind: Kind,
        parsed: Result<Document, PolicyError>,
        text: &str,
        principal_ids: BTreeMap<String, String>,
    ) -> Self {
        // Zero bytes separate the parts to hash. That is unambiguous, as no policy contains one.
        let bound = principal_ids.iter().flat_map(|(arn, id)| [arn.as_str(), id.as_str()]);
        let mut identity = text.as_bytes().to_vec();
        for part in bound.chain((kind == Kind::Trust).then_some("trust")) {
            identity.push(0);
            identity.extend_from_slice(part.as_bytes());
        }
        let (document, error) = match parsed {
            Ok(document) => {
                (document.bind_to_unique_ids(|arn| principal_ids.get(arn).cloned()), None)
            }
            Err(error) => (Document::deny_all(kind), Some(error)),
        };
        let id = keystead_crypto::digest::sha256(&identity);
        Self { id, text: text.to_owned(), principal_ids, document, parse_error: error }
    }

    pub(crate) fn is_trust_policy(&self) -> bool {
        self.document.kind() == Kind::Trust
    }
}

/// Returns the size of a policy document as IAM counts it: characters other than white space.
pub fn policy_size(document: &str) -> usize {
    document.chars().filter(|c| !c.is_ascii_whitespace()).count()
}
