//! Which versions of a key are still in use, as `keystead key usage` and the console show it.

use std::collections::{BTreeMap, BTreeSet};

use keystead_audit_api::Usage;
use keystead_audit_store::Caller;
use keystead_review_api::KeyVersion;

#[derive(Default, Clone)]
pub struct VersionUse {
    /// `None` stands for the calls whose counts name no version.
    pub number: Option<usize>,
    pub is_retired: bool,
    pub uses: u64,
    /// In Unix milliseconds.
    pub last_use: Option<u64>,
    /// The sessions of a role count as that role.
    pub principals: BTreeSet<String>,
}

/// Returns a row for each version, the newest first. Encryption always takes the latest version, so
/// only the calls that can use an old one count.
pub fn of_versions(versions: &[KeyVersion], usage: &Usage) -> Vec<VersionUse> {
    let mut by_material: BTreeMap<&str, VersionUse> = BTreeMap::new();
    for (caller, count) in &usage.callers {
        // The counts put callers together under `*`, without their operation.
        let may_count = Caller::can_use_old_versions(&caller.operation) || caller.operation == "*";
        if may_count && caller.error.is_empty() {
            let row = by_material.entry(&caller.material).or_default();
            row.uses += count.calls;
            row.last_use = row.last_use.max(Some(count.last * 1000));
            let name =
                if caller.session_of.is_empty() { &caller.principal } else { &caller.session_of };
            row.principals.insert(name.clone());
        }
    }
    let unnamed = by_material.remove("");
    // What remains afterwards belongs to the source of a ReEncrypt from another key.
    let rows = versions.iter().rev().map(|version| {
        let nearest = by_material.range(..=version.material_id.as_str()).next_back();
        let own = nearest.filter(|(prefix, _)| version.material_id.starts_with(**prefix));
        let row = own.map(|(_, row)| row.clone()).unwrap_or_default();
        VersionUse { number: Some(version.number), is_retired: version.is_retired, ..row }
    });
    rows.chain(unnamed.filter(|_| !versions.is_empty())).collect()
}
