//! Checks that the table of key specs in `docs/cryptography.md` matches the code.
//!
//! After a change, `cargo test -p keystead-crypto -- --ignored write_table` writes it.

use std::fmt::Write as _;
use std::fs;

use keystead_crypto::spec::{self, SigningEntry, Spec, UsageAlgorithms};
use keystead_types::KeySpec;

const DOCUMENT: &str = "../../docs/cryptography.md";
const BEGIN_MARKER: &str =
    "<!-- The table of crates/crypto/src/spec.rs; do not edit by hand. -->\n";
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
    let mut table = String::from(
        "| spec | usage | algorithm | input | longest output | public key | data key pairs |\n\
         |---|---|---|---|---|---|---|\n",
    );
    for &key_spec in KeySpec::ALL {
        let spec = spec::lookup(key_spec);
        if !spec.is_supported() {
            writeln!(table, "| `{key_spec}` | – | not supported | – | – | – | – |").unwrap();
        }
        for (usage, algorithm, input, output) in spec.usages.iter().flat_map(rows_for_usage) {
            let (public_key, pairs) =
                (yes_or_no(spec.has_public_key), yes_or_no(spec.allows_data_key_pair));
            let Spec { key_spec, .. } = spec;
            writeln!(
                table,
                "| `{key_spec}` | `{usage}` | `{algorithm}` | {input} | {output} | {public_key} | \
                 {pairs} |"
            )
            .unwrap();
        }
    }
    table
}

type Row = (&'static str, &'static str, String, String);

fn rows_for_usage(of: &UsageAlgorithms) -> Vec<Row> {
    let usage = of.key_usage().as_str();
    let row = |algorithm, input, output| (usage, algorithm, input, output);
    match of {
        UsageAlgorithms::EncryptDecrypt(all) => {
            let each = all.iter().map(|one| {
                let input = format!("plaintext to {}", one.max_plaintext_len);
                row(one.algorithm.as_str(), input, format!("ciphertext {}", one.max_ciphertext_len))
            });
            each.collect()
        }
        UsageAlgorithms::SignVerify(all) => {
            let each = all.iter().map(|one| {
                let output = format!("signature {}", one.max_signature_len);
                row(one.algorithm.as_str(), message_types(one), output)
            });
            each.collect()
        }
        UsageAlgorithms::GenerateVerifyMac(all) => {
            let each = all.iter().map(|one| {
                let input = format!("message; key {}", one.key_len);
                row(one.algorithm.as_str(), input, format!("MAC {}", one.mac_len))
            });
            each.collect()
        }
        UsageAlgorithms::KeyAgreement(all) => {
            let each = all.iter().map(|one| {
                let output = format!("shared secret {}", one.shared_secret_len);
                row(one.algorithm.as_str(), "public key of the other".to_owned(), output)
            });
            each.collect()
        }
        UsageAlgorithms::EncapsulateDecapsulate(all) => {
            let each = all.iter().map(|one| {
                let input = format!("ciphertext {}", one.ciphertext_len);
                row(
                    one.algorithm.as_str(),
                    input,
                    format!("shared secret {}", one.shared_secret_len),
                )
            });
            each.collect()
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

fn yes_or_no(value: bool) -> &'static str {
    if value { "yes" } else { "no" }
}
