//! The list of keys, and the form for a new one.

use askama::Template;
use keystead_review_api::{KeyPage, SearchKeys};

use super::visit::{Outcome, Visit};
use crate::form::key_link;
use crate::text::{Described, KeyName, Name, STATES, Time, USAGES};

/// The key spec and the key usage of the usual kinds of keys, and their names.
const KINDS: [(&str, &str); 10] = [
    ("SYMMETRIC_DEFAULT ENCRYPT_DECRYPT", "Encryption: symmetric, for data and files"),
    ("RSA_4096 ENCRYPT_DECRYPT", "Encryption: RSA 4096"),
    ("ECC_NIST_P256 SIGN_VERIFY", "Signatures: ECDSA with P-256"),
    ("ECC_NIST_P384 SIGN_VERIFY", "Signatures: ECDSA with P-384"),
    ("ECC_NIST_EDWARDS25519 SIGN_VERIFY", "Signatures: Ed25519"),
    ("RSA_3072 SIGN_VERIFY", "Signatures: RSA 3072"),
    ("ML_DSA_65 SIGN_VERIFY", "Signatures: ML-DSA-65"),
    ("HMAC_256 GENERATE_VERIFY_MAC", "MACs: HMAC with SHA-256"),
    ("ECC_NIST_P256 KEY_AGREEMENT", "Key agreement: ECDH with P-256"),
    ("ML_KEM_768 ENCAPSULATE_DECAPSULATE", "Encapsulation: ML-KEM-768"),
];

#[derive(Template)]
#[template(path = "keys.html")]
struct Keys {
    search: SearchKeys,
    /// `None` if the user may not list keys.
    page: Option<KeyPage>,
    next: Option<String>,
    may_create: bool,
}

impl Keys {
    fn is_filtered(&self) -> bool {
        self.search != SearchKeys::default()
    }
}

#[derive(Template)]
#[template(path = "new_key.html")]
struct NewKey;

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let [text, state, usage, marker] =
        ["q", "state", "usage", "after"].map(|name| visit.form.trimmed(name));
    let search = SearchKeys { text, state, usage, marker };
    let page = match visit.may("kms:ListKeys") {
        true => Some(visit.backend.review(&search).await?),
        false => None,
    };
    let next = page
        .iter()
        .flat_map(|page| &page.next_marker)
        .map(|marker| visit.form.link_with("keys", "after", marker))
        .next();
    visit.show("Keys", &Keys { search, page, next, may_create: visit.may("kms:CreateKey") })
}

pub(super) fn new_key(visit: &Visit<'_>) -> Outcome {
    visit.require("create a key", "kms:CreateKey")?;
    visit.show("Create a key", &NewKey)
}
