//! Checks that the table of key specs in `docs/guarantees/cryptography.md` matches the code.
//!
//! After a change, `cargo test -p keystead-crypto -- --ignored write_table` writes it.

use std::fmt::{Display, Write as _};
use std::fs;

use keystead_crypto::spec::{self, SigningEntry, UsageAlgorithms};
use keystead_types::KeySpec;

const DOCUMENT: &str = "../../../docs/guarantees/cryptography.md";
const BEGIN_MARKER: &str =
    "<!-- The table of crates/core/crypto/src/spec.rs; do not edit by hand. -->\n";
const END_MARKER: &str = "<!-- End of the table. -->\n";

#[test]
fn documented_key_spec_table_matches_the_code() {
    let (_, table, _) = split_document();
    assert_eq!(table, render_table(), "write_table brings them together");
}

#[test]
#[ignore = "writes files"]
fn write_table() {
    let (before, _, after) = split_document();
    fs::write(DOCUMENT, [&before, BEGIN_MARKER, &render_table(), END_MARKER, &after].concat())
        .unwrap();
}

/// Splits the document into the text before the table, the table, and the text after it.
fn split_document() -> (String, String, String) {
    let document = fs::read_to_string(DOCUMENT).unwrap();
    let (before, rest) = document.split_once(BEGIN_MARKER).unwrap();
    let (table, after) = rest.split_once(END_MARKER).unwrap();
    (before.to_owned(), table.to_owned(), after.to_owned())
}

fn render_table() -> String {
    let mut table = String::from("| spec | usage | algorithms |\n|---|---|---|\n");
    for &key_spec in KeySpec::ALL {
        for usage in spec::lookup(key_spec).usages {
            let (name, algorithms) = (usage.key_usage(), algorithms(usage).join("; "));
            writeln!(table, "| `{key_spec}` | `{name}` | {algorithms} |").unwrap();
        }
    }
    table
}

/// Each algorithm with its input and its longest output.
fn algorithms(of: &UsageAlgorithms) -> Vec<String> {
    let entry = |name: &str, input: &dyn Display, output: &dyn Display| {
        format!("`{name}`: {input} → {output}")
    };
    match of {
        UsageAlgorithms::EncryptDecrypt(all) => Vec::from_iter(all.iter().map(|one| {
            entry(one.algorithm.as_str(), &one.max_plaintext_len, &one.max_ciphertext_len)
        })),
        UsageAlgorithms::SignVerify(all) => {
            Vec::from_iter(all.iter().map(|one| {
                entry(one.algorithm.as_str(), &message_types(one), &one.max_signature_len)
            }))
        }
        UsageAlgorithms::GenerateVerifyMac(all) => Vec::from_iter(
            all.iter().map(|one| entry(one.algorithm.as_str(), &"message", &one.mac_len)),
        ),
        UsageAlgorithms::KeyAgreement(all) => Vec::from_iter(
            all.iter()
                .map(|one| entry(one.algorithm.as_str(), &"public key", &one.shared_secret_len)),
        ),
        UsageAlgorithms::EncapsulateDecapsulate(all) => {
            Vec::from_iter(all.iter().map(|one| {
                entry(one.algorithm.as_str(), &one.ciphertext_len, &one.shared_secret_len)
            }))
        }
    }
}

fn message_types(of: &SigningEntry) -> String {
    let each = of.message_rules.iter().map(|message| match message.length {
        Some(length) => format!("`{}` {length}", message.message_type),
        None => format!("`{}`", message.message_type),
    });
    each.collect::<Vec<_>>().join(", ")
}
