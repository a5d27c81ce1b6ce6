//! Finds the paths of a KV mount, and says what will become of each. It fetches no key.

use std::collections::BTreeSet;

use anyhow::{Result, anyhow};
use serde_json::{Value, json};

use super::source::{PathMetadata, Source, VersionMetadata};
use crate::vault_api::is_outage;

pub(super) struct Step {
    /// A path, or a folder that cannot be listed.
    pub path: String,
    pub metadata: Result<PathMetadata>,
}

/// `chosen` has paths, and folders that end with a slash. If it is empty, the plan covers the mount.
pub(super) async fn make(source: &Source, chosen: &[String]) -> Result<Vec<Step>> {
    let first = if chosen.is_empty() { source.list("").await? } else { chosen.to_vec() };
    let (mut waiting, mut steps) = (BTreeSet::from_iter(first), Vec::new());
    while let Some(path) = waiting.pop_first() {
        let metadata = if path.ends_with('/') {
            match source.list(&path).await {
                Ok(inner) if inner.is_empty() => Err(anyhow!("there is no such folder")),
                Ok(inner) => {
                    waiting.extend(inner);
                    continue;
                }
                Err(error) => Err(error),
            }
        } else {
            source.metadata(&path).await
        };
        match metadata {
            Err(error) if is_outage(&error) => return Err(error),
            metadata => steps.push(Step { path, metadata }),
        }
    }
    Ok(steps)
}

impl Step {
    /// Returns the numbers of the versions to copy, lowest first.
    pub fn numbers(&self) -> Vec<u32> {
        self.metadata.iter().flat_map(|metadata| metadata.versions.keys()).copied().collect()
    }

    pub fn row(&self) -> Value {
        let (action, versions) = match self.numbers()[..] {
            [] if self.metadata.is_err() => ("fail", String::new()),
            [] => ("skip", "none".to_owned()),
            [only] => ("copy", only.to_string()),
            [first, .., last] => ("copy", format!("{first} to {last}")),
        };
        let notes = match &self.metadata {
            Ok(metadata) => notes(metadata).join("; "),
            Err(error) => format!("{error:#}"),
        };
        json!({ "Action": action, "Path": self.path, "Versions": versions, "Notes": notes })
    }
}

fn notes(metadata: &PathMetadata) -> Vec<String> {
    let numbers = |applies: fn(&VersionMetadata) -> bool| {
        let versions = metadata.versions.iter().filter(|(_, version)| applies(version));
        Vec::from_iter(versions.map(|(number, _)| number.to_string()))
    };
    let oldest = metadata.versions.keys().next().filter(|oldest| **oldest > 1);
    let lists = [
        ("pruned below", Vec::from_iter(oldest.map(u32::to_string))),
        ("destroyed:", numbers(|version| version.is_destroyed)),
        (
            "deleted or expiring:",
            numbers(|version| !version.is_destroyed && !version.deletion_time.is_empty()),
        ),
        ("loses", Vec::from_iter(metadata.lost.iter().cloned())),
    ];
    let lists = lists.iter().filter(|(_, items)| !items.is_empty());
    lists.map(|(label, items)| format!("{label} {}", items.join(", "))).collect()
}

#[cfg(test)]
mod tests;
