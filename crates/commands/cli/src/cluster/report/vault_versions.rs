//! The part of `keystead cluster report` about versions from Vault.

use anyhow::Result;
use keystead_admin_api::proto::{KeyWithVaultVersions, VaultImporter, VaultVersionsReport};
use keystead_terminal::output::{print_escaped, print_section};
use serde_json::{Value, json};

const KEYS_HEADING: &str = "Versions from Vault, with which their holders can forge ciphertexts";
const IMPORTERS_HEADING: &str =
    "Policies that allow imports; a version from Vault also needs kms:AddVaultVersions";

pub(super) fn as_json(report: &VaultVersionsReport) -> Value {
    let row = |found: &KeyWithVaultVersions| json!({ "KeyArn": found.key, "Decrypting": found.decrypting, "Retired": found.retired });
    json!({
        "Keys": Vec::from_iter(report.keys.iter().map(row)),
        "Importers": Vec::from_iter(report.importers.iter().map(importer_row)),
    })
}

pub(super) fn print(report: &VaultVersionsReport) -> Result<()> {
    if !report.keys.is_empty() {
        let rows = Vec::from_iter(report.keys.iter().map(key_row));
        print_escaped("")?;
        print_section(KEYS_HEADING, &["KeyArn", "Decrypting", "Retired"], &rows)?;
    }
    if !report.importers.is_empty() {
        let rows = Vec::from_iter(report.importers.iter().map(importer_row));
        print_escaped("")?;
        print_section(IMPORTERS_HEADING, &["PolicyOf", "AllowsAddVaultVersions"], &rows)?;
    }
    Ok(())
}

fn key_row(found: &KeyWithVaultVersions) -> Value {
    json!({
        "KeyArn": found.key,
        "Decrypting": ranges(&found.decrypting),
        "Retired": ranges(&found.retired),
    })
}

fn importer_row(found: &VaultImporter) -> Value {
    json!({ "PolicyOf": found.policy_of, "AllowsAddVaultVersions": found.allows_adding })
}

/// Writes consecutive numbers as a range, because a key can have a thousand versions.
fn ranges(numbers: &[u32]) -> String {
    let runs = numbers.chunk_by(|number, next| number.checked_add(1) == Some(*next));
    let texts = runs.map(|run| match run {
        [first, .., last] => format!("{first} to {last}"),
        single => single.iter().map(u32::to_string).collect(),
    });
    Vec::from_iter(texts).join(", ")
}
